"""A time-lapse counts only if all lines were written, and the nodes were at rest under their caps when Kafka returned."""

import re

import pytest

from lab.experiments.real_time import with_real_time_command
from lab.report.run.extra_sentences import extra_sentences
from lab.report.run.sentence import summarize_run
from tests.support import histories
from tests.support.histories import APP_NODES, FLOOD, OUTAGE

WORKLOAD = {
    "pods": 50,
    "requests_per_s": 25.0,
    "lines_per_request": 20,
    "flood_lines_per_s": 0.0,
    "through": "pods",
    "backlog_s": 480.0,
}


def time_lapse(written=240_000, rest_s=18.0):
    story = (
        histories.cascade()
        .asking(workload=WORKLOAD, hypothesis_links=[3, 4, 6])
        .drop_kind("locust")
    )
    story.add(OUTAGE, "backlog", state="pause").add(FLOOD - rest_s, "backlog", state="rest")
    return story.add(FLOOD, "backlog", state="end", written=written)


def test_the_verdict_gives_the_pause_and_the_counted_logs():
    history, verdict = time_lapse().judged()
    assert (verdict.verdict, verdict.backlog.written_lines, verdict.backlog.written_s) == (
        "deviated",
        240_000,
        480,
    )
    assert summarize_run(history, verdict).startswith(
        "When Kafka returned after 45 s, with the logs of 8 minutes waiting, "
    )


@pytest.mark.parametrize(
    ("until_s", "said"),
    [(FLOOD + 130, r"and lasted 13[0-2] s\."), (9000, "and had not ended when the run did")],
)
def test_the_result_gives_the_planned_and_the_real_length_of_the_flood(until_s, said):
    settings = {"caps": {"app_cap_cores": 0.2}, "sizing": {"planned_flood_s": 110}}
    story = (
        time_lapse()
        .drop_kind("phase", phase="steady", state="end")
        .add(OUTAGE, "phase", phase="steady", state="end", settings=settings)
    )
    story.during("log_backlog_bytes", APP_NODES[0], (OUTAGE + 5, until_s), 5e6, 100)
    assert re.match(f"The flood was planned for 110 s, {said}", extra_sentences(story.verdict())[0])


def test_work_during_the_writing_is_no_harm():
    story = time_lapse().during(
        "node_cpu_cores", APP_NODES[0], (OUTAGE, FLOOD - 15), 0.9, 0.09, every_s=2
    )
    assert story.verdict().verdict == "deviated"


@pytest.mark.parametrize(
    ("story", "reason"),
    [
        (lambda: time_lapse(rest_s=4), "caps back for less than 10 s"),
        (
            lambda: time_lapse().during(
                "node_cpu_cores", APP_NODES[1], (OUTAGE, FLOOD), 0.21, 0.09, every_s=2
            ),
            "worker3 still used",
        ),
        (
            lambda: time_lapse().add(FLOOD - 20, "node", node=APP_NODES[4], ready="Unknown"),
            "worker6 before Kafka returned",
        ),
    ],
    ids=["caps late", "busy node", "lost node"],
)
def test_a_writing_that_does_harm_makes_the_verdict_unknown(story, reason):
    history, verdict = story().judged()
    assert (verdict.verdict, verdict.as_expected) == ("unknown", False)
    assert reason in verdict.reasons[0]
    assert summarize_run(history, verdict).startswith("This run cannot be judged")


def test_a_collapse_after_too_few_lines_stands_but_is_not_as_expected():
    verdict = time_lapse(written=200_000).verdict()
    assert (verdict.verdict, verdict.is_inconclusive) == ("deviated", True)
    assert "the logs of only 400 s instead of 480 s" in verdict.reasons[0]


def test_a_shipper_that_drops_by_age_gets_the_command_for_real_time():
    story = time_lapse().opened(
        real_time_differences=["it gives a line up"],
        command="lab run cascade --set workload.shipper=syslog-ng",
    )
    assert story.verdict().warnings[-2:] == [
        "it gives a line up",
        "for an outage in real time, run: lab run cascade --set workload.shipper=syslog-ng --set outage_s=480",
    ]


def test_the_command_for_real_time_drops_the_folder_and_the_time_lapse():
    command = "lab run cascade --out=a --set outage_s=110 --set=workload.backlog_s=30m --stop-early --out b --set 'title=a b'"
    assert with_real_time_command(["x"], command, 1800)[-1].endswith(
        "lab run cascade --stop-early --set 'title=a b' --set outage_s=1800"
    )
