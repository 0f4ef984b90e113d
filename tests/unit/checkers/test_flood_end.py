"""Link 10 and the flood's band count from the measured end of the flood."""

import pytest

from lab.checkers.links.log_flood import flood_period_s
from lab.checkers.run_times import RunTimes
from tests.support import histories
from tests.support.histories import APP_NODES, END, FLOOD, OUTAGE


def with_backlog(story, shape):
    """Remove the synthetic burst, and give the run this backlog from the outage on."""
    story.drop_kind("locust").drop("log_backlog_bytes")
    return story.series(
        "log_backlog_bytes", APP_NODES[0], lambda at_s: 400 if at_s < OUTAGE else shape(at_s)
    )


def draining_until(end_s):
    return lambda at_s: max(400, 1e5 * (end_s - at_s))


@pytest.mark.parametrize("end_s", [130, 200])
def test_the_flood_ends_when_the_backlog_has_drained_and_a_small_later_one_does_not_count(end_s):
    history, verdict = with_backlog(
        histories.cascade(), lambda at_s: 20_000 if at_s == 250 else draining_until(end_s)(at_s)
    ).judged()
    assert flood_period_s(history, RunTimes.from_history(history)) == (FLOOD, end_s)
    assert (verdict.link(10).fired_at_s, verdict.link(1).evidence["behind_s"]) == (
        end_s + 60,
        end_s - OUTAGE,
    )


@pytest.mark.parametrize(
    ("shape", "status", "words"),
    [
        (draining_until(END + 50), "unknown", "before the backlog of logs had drained"),
        (lambda at_s: 1e6 + 1e4 * abs(at_s - 150), "fired", "had stopped draining"),
        (lambda at_s: 1e6 if at_s < 120 else None, "unknown", "log_backlog_bytes was not measured"),
    ],
)
def test_a_backlog_that_never_drains_decides_link_10_only_if_it_has_stalled(shape, status, words):
    result = with_backlog(histories.cascade(), shape).link(10)
    assert (result.status, words in result.reason) == (status, True)


def test_a_link_that_fires_later_does_not_count():
    story = with_backlog(histories.contained(), draining_until(130)).during(
        "agent_read_ms", "agents", (220, 225), 3000, 2
    )
    result = story.link(10)
    assert (result.status, result.reason.endswith("link 6 fired later")) == ("quiet", True)
