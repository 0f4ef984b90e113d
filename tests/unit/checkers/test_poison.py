"""Tests links 5 and 10 in runs with a stand-in for the rest of the gossip pool."""

import pytest

from lab.report.run.sentence import summarize_run
from lab.report.run.why import explain_link, explanation_lines
from tests.support.histories import END, baseline, cascade

ARRIVALS = (140, 160)


def with_stand_in(story, *, phantoms=(0, 0), dropping=(0, 0), phantom_count=3000):
    """Let 200 members a second come for a while. The server's counts include them."""
    first_s, last_s = ARRIVALS

    def count_within(period, per_s):
        return lambda at_s: per_s * max(0, min(at_s, period[1]) - period[0])

    story.drop_kind("member_change")
    story.series("stand_in_members_total", "pool", count_within(ARRIVALS, 200))
    story.during("stand_in_members_alive", "pool", (first_s + 1, last_s + 10), 2000, 0)
    story.series("members_failed", "pool", count_within((first_s + 10, last_s + 10), 200))
    story.series("gossip_deaths_dropped", "servers", count_within(dropping, 100))
    return story.during("gossip_phantoms", "pool", phantoms, phantom_count, 0)


def too_slow_from(story, begin_s):
    for at_s, _, fields in story.samples["gossip_phantoms", "pool"]:
        if at_s >= begin_s:
            fields.update(value=None, reason="timed out after 10 s", reason_code="too_slow")
    return story


@pytest.mark.parametrize(
    "harmless",
    [{}, {"phantoms": (150, 155)}, {"phantoms": (150, END), "phantom_count": 20}],
    ids=["no phantoms", "a server catches up", "a few phantoms"],
)
def test_members_that_come_and_go_are_no_failure_by_themselves(harmless):
    result = with_stand_in(baseline(), **harmless).link(5)
    assert result.status == "quiet"
    assert result.reason.startswith("the pool was not poisoned")
    assert "4,000 simulated members came and went" in result.reason


def test_a_pool_that_stays_poisoned_fires_links_5_and_10():
    history, verdict = with_stand_in(cascade(), phantoms=(155, END)).judged()
    gossip = verdict.link(5)

    assert (gossip.status, gossip.fired_at_s, gossip.after) == ("fired", 155, 4)
    assert (gossip.peak, gossip.unit, gossip.recovered_at_s) == (3000, "members", None)
    assert "listed up to 3,000 stale members as alive" in gossip.reason
    assert "Consul's gossip pool was poisoned" in summarize_run(history, verdict)
    assert verdict.link(10).after == 5
    assert "the gossip pool was still poisoned" in verdict.link(10).reason


def test_dropped_deaths_alone_are_no_poison():
    result = with_stand_in(baseline(), dropping=(150, 180)).link(5)
    assert (result.status, result.evidence["deaths_dropped"]) == ("quiet", 3000)


def test_poison_dates_from_the_dropped_deaths_that_came_before_it():
    result = with_stand_in(cascade(), dropping=(150, 190), phantoms=(165, 180)).link(5)
    assert (result.fired_at_s, result.recovered_at_s) == (151, 190)


def test_a_pool_is_not_clean_while_members_of_the_stand_in_live():
    story = with_stand_in(cascade(), phantoms=(150, 200))
    assert (
        story.during("stand_in_members_alive", "pool", (141, 230), 9, 0).link(5).recovered_at_s
        == 230
    )
    assert (
        story.during("stand_in_members_alive", "pool", (141, END), 9, 0).link(5).recovered_at_s
        is None
    )


def test_deaths_that_were_dropped_before_the_run_do_not_count():
    story = with_stand_in(baseline()).series("gossip_deaths_dropped", "servers", lambda _: 900)
    assert story.link(5).status == "quiet"


@pytest.mark.parametrize(
    ("series", "target"), [("stand_in_members_total", "pool"), ("gossip_deaths_dropped", "servers")]
)
def test_a_pool_is_not_called_clean_without_its_measurements(series, target):
    story = with_stand_in(baseline())
    del story.samples[series, target][150:]
    assert story.link(5).status == "unknown"


def test_the_pool_has_recovered_once_the_phantoms_are_gone():
    assert with_stand_in(cascade(), phantoms=(150, 200)).link(5).recovered_at_s == 200


def test_a_server_that_is_too_slow_to_count_has_not_recovered_and_leaves_no_gap():
    story = too_slow_from(with_stand_in(cascade(), phantoms=(150, 200)), begin_s=200)
    result = story.link(5)

    assert (result.status, result.recovered_at_s) == ("fired", None)
    assert "too slow to answer 90 requests" in result.reason
    assert story.link(10).status == "fired"


def test_slow_answers_are_no_gap():
    story = with_stand_in(cascade(), phantoms=(150, END)).add(1, "probes", names=["gossip_counts"])
    story.series("members_alive", "pool", lambda _: 53, every_s=2)
    samples = story.samples["members_alive", "pool"]
    samples[:] = [sample for sample in samples if sample[0] < 150 or sample[0] % 18 == 1]
    assert 5 in story.link(10).evidence["still_out"]


def test_a_server_that_is_too_slow_to_count_proves_no_clean_pool():
    assert too_slow_from(with_stand_in(baseline()), begin_s=150).link(5).status == "unknown"


def test_lab_why_quotes_the_phantoms():
    history, verdict = with_stand_in(cascade(), phantoms=(155, END)).judged()
    lines = explanation_lines(explain_link(history, verdict, 5), history.origin_s)
    assert "stale members that a Consul server lists as alive" in " ".join(lines)
