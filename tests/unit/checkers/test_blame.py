"""The verdict blames neither a shipper for evicted pods, nor Consul for a port that Docker no longer serves."""

import pytest

from lab.report.run.extra_sentences import extra_sentences
from lab.report.run.sentence import summarize_run
from tests.support import histories
from tests.support.histories import END

REFUSED = "ConnectionRefusedError: [Errno 111] Connection refused"


def counted(story, **changed):
    lines = {
        "written": 1000,
        "delivered": 900,
        "backlog": 0,
        "gone_with_pod": 0,
        "unaccounted": 0,
        "duplicates": 0,
        "dropped": 0,
    }
    row = {
        "shipper": "filebeat",
        "stuck": False,
        "missing_periods": [[20.0, 8.0, 0.1]],
        **lines,
        **changed,
    }
    return (
        story.drop_kind("accounting")
        .add(END + 4, "accounting", **{name: row[name] for name in lines}, shippers=[row])
        .judged()
    )


@pytest.mark.parametrize(
    "row",
    [{"gone_with_pod": 100, "unsent_at_pod_end": 100}, {"backlog": 100, "stuck": True}],
    ids=["today's count", "stored count"],
)
def test_the_collapse_comes_first_and_lines_of_evicted_pods_are_named(row):
    history, verdict = counted(histories.cascade(), **row)
    summary = summarize_run(history, verdict)
    assert summary.startswith("When Kafka returned")
    assert summary.endswith(
        "The shipper filebeat lost none of 1,000 log lines. 100 lines of evicted pods had not been sent by then."
    )
    assert (verdict.has_missing_lines, verdict.shippers[0].stuck, extra_sentences(verdict)) == (
        False,
        False,
        [],
    )


def test_lines_that_the_shipper_had_dropped_before_the_eviction_stay_its_own():
    history, verdict = counted(histories.cascade(), gone_with_pod=100, unsent_at_pod_end=30)
    assert "filebeat lost 70 of 1,000 log lines. 30 lines of evicted pods" in summarize_run(
        history, verdict
    )
    assert verdict.has_missing_lines


@pytest.mark.parametrize(
    ("story", "row"),
    [
        (histories.baseline, {"gone_with_pod": 100, "unsent_at_pod_end": 100}),
        (histories.cascade, {"backlog": 100, "stuck": True, "unsent_at_pod_end": 0}),
        (
            histories.cascade,
            {"backlog": 100, "stuck": True, "missing_periods": [[240.0, 8.0, 0.1]]},
        ),
    ],
    ids=["no eviction", "stuck in running pods", "stuck before the first eviction"],
)
def test_other_missing_lines_are_the_shippers(story, row):
    _, verdict = counted(story(), **row)
    assert (verdict.shippers[0].evicted, verdict.shippers[0].missing_by_shipper) == (0, 100)


def test_without_a_collapse_the_shipper_comes_first():
    assert summarize_run(*counted(histories.baseline(), dropped=100)).startswith(
        "The shipper filebeat lost 100 of 1,000 log lines. "
    )


def test_a_closed_port_is_not_a_slow_consul():
    history, verdict = (
        histories.baseline()
        .during("consul_read_ms", "servers", (120, END + 9), None, 2.0, reason=REFUSED)
        .judged()
    )
    assert (verdict.verdict, verdict.link(6).as_measured().status) == ("unknown", "quiet")
    assert (
        "its port on this machine was closed at +25\u00a0s from the start of the flood phase"
        in verdict.reasons[0]
    )
    assert summarize_run(history, verdict) == (
        "This run cannot be judged: the lab lost its connection to Consul. "
        "The quiet results (links 5, 6 and 10) are uncertain. Links 3 and 4 stayed quiet."
    )


@pytest.mark.parametrize(
    ("until_s", "reason"),
    [(END + 9, "timed out after 10 s"), (END + 9, "Connection reset by peer"), (160, REFUSED)],
)
def test_servers_that_fail_behind_an_open_port_are_consul(until_s, reason):
    verdict = (
        histories.baseline()
        .during("consul_read_ms", "servers", (120, until_s), None, 2.0, reason=reason)
        .verdict()
    )
    assert (verdict.verdict, verdict.link(6).status) == ("deviated", "fired")
