"""Loses each source of a run after its steady phase, and requires that nothing takes the silence for calm."""

import pytest

from lab.checkers.judge import check_link
from lab.checkers.links.table import LINKS
from lab.checkers.recovery import measure_recovery
from lab.checkers.run_times import RunTimes
from lab.runner.link_judge import judge_so_far
from tests.support import neighbours
from tests.support.histories import (
    APP_NODES,
    END,
    NODES,
    OUTAGE,
    baseline,
    between,
    cascade,
    constant,
    contained,
    platform,
)

SOURCES = {
    "kafka_answer_ms": 0,
    "log_backlog_bytes": 1,
    "shipped_lines_per_s": 1,
    "lease_gap_s": 2,
    "node_throttled_ratio": 2,
    "cri_latency_ms": 2,
    "nodes_not_ready": 3,
    "evictions_total": 4,
    "members_alive": 5,
    "members_failed": 5,
    "agent_read_ms": 6,
    "consul_read_ms": 6,
    "vault_health_code": 7,
    "vault_login_ms": 7,
    "lb_config_age_s": 8,
    "lb_backends_live": 8,
    "lb_answer_ms": 8,
    "deploy_ms": 9,
}
NEVER_SKIPPED = ("kafka_answer_ms", "vault_health_code", "lb_answer_ms")
"""Their probes always ask, so any sample without a value is a request that got no answer."""
KUBERNETES = (
    "lease_gap_s",
    "nodes_not_ready",
    "evictions_total",
    "pods_running",
    "pods_pending",
    "pods_terminating",
)


def blanked(story, *series, from_s=OUTAGE, to_s=END, reason=None):
    """Remove the samples of a period, or with a `reason` only their values."""
    for key, samples in story.samples.items():
        if key[0] in series:
            kept = [sample for sample in samples if not from_s <= sample[0] < to_s]
            failed = [
                (at_s, kind, own | {"value": None, "reason": reason})
                for at_s, kind, own in samples
                if from_s <= at_s < to_s
            ]
            story.samples[key] = sorted(
                [*kept, *(failed if reason else ())], key=lambda sample: sample[0]
            )
    return story


def without_kubernetes(story, from_s):
    story.events = [
        event
        for event in story.events
        if event[0] < from_s or event[1] not in {"node", "pod", "kube_event"}
    ]
    return blanked(story, *KUBERNETES, from_s=from_s, reason="connection refused")


def status_of(story, link):
    """Judge one link, without the series of the others, which take time to build."""
    story.samples = {
        key: samples for key, samples in story.samples.items() if SOURCES.get(key[0]) == link
    }
    history = story.history()
    return check_link(LINKS[link], history, RunTimes.from_history(history)).status


def test_the_table_has_every_link_and_all_are_quiet_while_they_are_seen():
    assert set(SOURCES.values()) == {number for number, link in LINKS.items() if link.check}
    assert {status_of(platform(), link) for link in set(SOURCES.values())} == {"quiet"}


@pytest.mark.parametrize(("series", "link"), SOURCES.items())
@pytest.mark.parametrize(
    "loss",
    [{}, {"from_s": END - 60}, {"from_s": 100, "to_s": 160}, {"reason": "not asked"}],
    ids=["all", "end", "gap", "empty"],
)
def test_a_link_whose_source_is_lost_is_never_quiet(series, link, loss):
    is_unanswered = "reason" in loss and series in NEVER_SKIPPED
    assert status_of(blanked(platform(), series, **loss), link) == (
        "fired" if is_unanswered else "unknown"
    )


def test_a_short_gap_is_tolerated():
    assert blanked(platform(), *SOURCES, from_s=100, to_s=118).verdict().verdict == "held"


def test_a_run_that_loses_kubernetes_is_unknown_even_if_its_hypothesis_has_only_nodes_and_pods():
    verdict = without_kubernetes(baseline().asking(hypothesis_links=[3, 4]), OUTAGE).verdict()
    assert (verdict.verdict, verdict.as_expected) == ("unknown", False)
    assert (
        verdict.link(3).reason == "nodes_not_ready was not measured for 240 of 240 s, first at 45 s"
    )


def test_an_api_server_that_hangs_is_not_taken_for_starved_or_ready_nodes():
    story = baseline()
    for node in NODES:
        story.series("lease_gap_s", node, between(100, END, lambda at_s: at_s - 99, constant(1)))
    verdict = story.verdict()
    assert (verdict.verdict, verdict.link(3).status, verdict.link(4).status) == (
        "unknown",
        "unknown",
        "unknown",
    )
    assert "lost sight of Kubernetes: from 94 s on" in verdict.reasons[0]


@pytest.mark.parametrize("series", ["pods_running", "consul_read_ms"])
def test_a_limit_on_a_series_that_ends_early_is_unknown(series):
    story = baseline().asking(limits=[{"name": "mine", "series": series, "max": 100}])
    assert [
        one.verdict().limits[0].status for one in (story.copy(), blanked(story, series, from_s=100))
    ] == ["kept", "unknown"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "series",
    [
        None,
        "nodes_not_ready",
        "pods_running",
        "pods_terminating",
        "consul_read_ms",
        "members_alive",
    ],
)
def test_a_recovery_that_was_not_seen_to_last_is_unknown_and_does_not_end_the_run(series):
    history, verdict = blanked(contained(), series, from_s=240).judged()
    assert measure_recovery(history, verdict.links).status == ("unknown" if series else "recovered")
    assert (judge_so_far(history, [], judge_recovery=True).recovered_at_s is None) == bool(series)
    assert verdict.metastable.verdict is (None if series else False)


def test_nodes_that_were_last_seen_lost_do_not_show_a_lasting_failure():
    assert without_kubernetes(contained(), 130).link(10).status == "unknown"
    assert without_kubernetes(cascade(), 130).link(10).evidence["still_out"] == [5, 6]


@pytest.mark.slow
@pytest.mark.parametrize(
    "series", ["lease_gap_s", "nodes_not_ready", "members_alive", "agent_read_ms"]
)
def test_a_neighbour_that_is_out_of_sight_is_not_calm(series):
    assert (
        blanked(neighbours.story(), f"neighbour_{series}", from_s=100)
        .verdict()
        .evidence.neighbour.condition
        == "unknown"
    )


@pytest.mark.parametrize(
    ("changes", "answer"),
    [
        (["changed"], "unknown"),
        (["restored", "restored"], "held"),
        (["restored", "not restored"], "unknown"),
    ],
    ids=["today", "restored by an older version", "not restored by an older version"],
)
def test_the_verdict_tells_of_a_cpu_weight_that_changed(changes, answer):
    story = baseline()
    for number, change in enumerate(changes):
        story.add(100 + number, "cpu_weight", node=APP_NODES[0], group="pods", change=change)
    verdict = story.verdict()
    assert verdict.verdict == answer
    assert (f"a CPU weight changed on {APP_NODES[0]}" in " ".join(verdict.reasons)) == (
        answer == "unknown"
    )


def test_a_changed_cap_or_priority_is_a_warning():
    story = baseline()
    story.add(100, "cpu_setting", message="the lab's CPU weight changed from 3200 to 100")
    verdict = story.verdict()
    assert verdict.verdict == "held"
    assert "the lab's CPU weight changed from 3200 to 100" in verdict.warnings
