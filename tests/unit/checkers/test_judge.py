"""Tests the verdict of a run: merging, the order of links, doubts, and the stored form."""

import json
from pathlib import Path

import jsonschema
import pytest

from lab.checkers.judge import judge
from lab.checkers.links.table import LINKS
from lab.checkers.order import fired_in_number_order, out_of_order_reasons, with_causes_and_lags
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict, schema_text
from lab.core.nodes import KUBELET, PODS
from tests.support.histories import (
    APP_NODES,
    END,
    FLOOD,
    OUTAGE,
    RECOVERY,
    STEADY,
    Story,
    baseline,
    cascade,
    constant,
    contained,
    header,
    killed,
    platform,
    requests,
    unknown,
)

SCHEMA = (Path(__file__).parents[3] / "lab/checkers/verdict.schema.json").read_text()


def prepared(cap_multiple=2.5, pods_weight=96.0, core_throttled_share=0.19):
    settings = {
        "caps": {"app_cap_cores": 0.09 * cap_multiple},
        "cpu_weights": {PODS: 100 * pods_weight, KUBELET: 100},
    }
    settings["sizing"] = {
        "achieved_multiple": cap_multiple,
        "core_throttled_share": core_throttled_share,
    }
    return baseline().add(0.1, "phase", phase="prepare", state="end", settings=settings)


@pytest.mark.parametrize(("cap_multiple", "warned"), [(1.15, False), (1.06, True)])
def test_a_cap_that_leaves_almost_no_headroom_gets_a_warning(cap_multiple, warned):
    assert (
        any(
            "only 1.06 times their use" in warning
            for warning in prepared(cap_multiple).verdict().warnings
        )
        == warned
    )


@pytest.mark.parametrize(("sized_before_s", "range_s"), [(27, 27), (10, 20)])
def test_the_steady_range_begins_at_the_last_change_of_the_caps_and_covers_at_least_steady_s(
    sized_before_s, range_s
):
    history = baseline().add(OUTAGE - sized_before_s, "sizing").history()
    history.header["experiment"]["steady_s"] = 20.0
    assert RunTimes.from_history(history).settled_s == OUTAGE - range_s


def early_churn():
    return cascade().members(range(20), OUTAGE + 1, "left")


@pytest.mark.parametrize(
    ("story", "answer"),
    [
        (prepared, "held"),
        (
            lambda: prepared(pods_weight=37.5).asking(
                shape={"pods_weight": 37.5, "cap_multiple": 2.5}
            ),
            "held",
        ),
        (lambda: baseline().series("host_stolen_ratio", "host", constant(0.06)), "held"),
        (cascade, "deviated"),
        (contained, "deviated"),
        (
            lambda: early_churn().add(
                OUTAGE, "fault", fault="churn-pods", target="workload", change="injected"
            ),
            "deviated",
        ),
    ],
)
def test_a_run_is_as_expected_without_a_warning(story, answer: str) -> None:
    verdict = story().verdict()
    assert (verdict.verdict, verdict.as_expected, verdict.warnings) == (answer, True, [])


@pytest.mark.parametrize(
    ("story", "answer", "reason"),
    [
        (unknown, "unknown", "the run was aborted: the disk is full"),
        (lambda: baseline().drop_kind("end"), "unknown", "the run was interrupted"),
        (
            lambda: baseline().add(296, "end", status="exploded"),
            "unknown",
            "the run was interrupted",
        ),
        (
            lambda: baseline().stop(1),
            "unknown",
            "the steady phase never ended, so there is nothing to compare with; no samples were taken",
        ),
        (lambda: baseline().drop("agent_read_ms"), "unknown", "link 6 (Consul slow) is unknown"),
        (lambda: cascade().drop("agent_read_ms"), "deviated", "link 6 (Consul slow) is unknown"),
        (
            lambda: contained().asking(hypothesis_links=[7]),
            "unknown",
            "link 7 (Vault down) is part of the hypothesis, but was not measured",
        ),
        (
            lambda: contained().asking(expected={"verdict": "deviated", "links": [10]}),
            "deviated",
            "10 was expected to fire and did not",
        ),
        (
            lambda: cascade().asking(expected={"verdict": "deviated", "links": [7]}),
            "deviated",
            "expected to fire and was not measured",
        ),
        (early_churn, "deviated", " s before any of its causes"),
        (
            lambda: cascade().add(295, "accounting", written=10, delivered=8, unaccounted=2),
            "deviated",
            "2 log lines are unaccounted for",
        ),
        (
            lambda: baseline().add(295, "accounting", written=10, delivered=9),
            "unknown",
            "the log accounting does not add up by 1",
        ),
        (
            lambda: cascade().drop_kind("fault", change="witnessed"),
            "deviated",
            "fault pause-broker had no visible effect",
        ),
        (
            lambda: cascade().asking(faults=[{"fault": "pause-broker"}] * 2),
            "deviated",
            "fault pause-broker had no visible effect",
        ),
        (
            lambda: cascade().asking(runbook=[{"action": "new-gossip-key"}]),
            "deviated",
            "the runbook never started",
        ),
        (
            lambda: cascade().add(295, "lab", samples=1553, samples_late=1280),
            "deviated",
            "the probes did not get enough CPU: 82.4 %",
        ),
        (
            lambda: baseline().stop(1).add(1, "sample", series="x", target="", value=1, late=True),
            "unknown",
            "were late (1 of 1)",
        ),
        (
            lambda: prepared(pods_weight=37.5),
            "unknown",
            "37.5 times that of its kubelet instead of 96 times",
        ),
    ],
)
def test_a_run_that_is_not_as_expected_says_why(story, answer: str, reason: str) -> None:
    verdict = story().verdict()
    assert (verdict.verdict, verdict.as_expected) == (answer, False)
    assert reason in "; ".join(verdict.reasons)


@pytest.mark.parametrize(("late", "warned"), [(0, False), (30, True)])
def test_the_labs_own_cpu_use_is_a_warning_only_if_samples_were_late(
    late: int, warned: bool
) -> None:
    story = baseline().drop_kind("lab").during("lab_cpu_cores", "lab", (0, END / 2), 0.05, 0.09)
    verdict = story.add(295, "lab", samples=1000, samples_late=late).verdict()
    assert ("the lab itself used 7.0 % of one core" in verdict.warnings) == warned


@pytest.mark.parametrize(
    ("story", "warning"),
    [
        (
            lambda: baseline().add(295, "lab", samples=1000, samples_late=30),
            "3.0 % of the samples were late",
        ),
        (
            lambda: baseline().series("host_stolen_ratio", "host", constant(0.29)),
            "29% of this machine's CPU",
        ),
        (lambda: prepared(core_throttled_share=0.24), "CPU-throttled before the fault, in 24%"),
    ],
)
def test_a_warning_does_not_change_the_verdict(story, warning: str) -> None:
    verdict = story().verdict()
    assert (verdict.verdict, [warning in text for text in verdict.warnings]) == ("held", [True])


def test_verdict_is_unknown_with_zero_requests_but_not_with_a_missing_requests_file() -> None:
    assert [judge(baseline().history(), requests).verdict for requests in ([], None)] == [
        "unknown",
        "held",
    ]


def fired(*moments: tuple[int, float]) -> list[LinkResult]:
    return [LINKS[link].result("fired", "", fired_at_s=at_s) for link, at_s in moments]


def test_a_link_is_in_order_after_any_of_its_causes_or_just_before() -> None:
    assert [len(out_of_order_reasons(fired((0, 50), (1, at_s)))) for at_s in (46, 44)] == [0, 1]
    chain = fired((2, 60), (3, 80), (4, 90), (6, 65))
    assert (out_of_order_reasons(chain), fired_in_number_order(chain)) == ([], False)
    assert [(link.after, link.lag_s) for link in with_causes_and_lags(chain)] == [
        (None, None),
        (2, 20),
        (3, 10),
        (2, 5),
    ]
    assert [link.after for link in with_causes_and_lags(fired((2, 60), (6, 58), (7, 59)))] == [
        None,
        None,
        6,
    ]


@pytest.mark.parametrize(("backlog_s", "cause"), [(49, (0, 0)), (40, (None, None))])
def test_a_backlog_that_is_measured_just_before_kafkas_outage_follows_from_it(backlog_s, cause):
    backlog = with_causes_and_lags(fired((0, 50), (1, backlog_s)))[1]
    assert (backlog.after, backlog.lag_s) == cause


def test_run_times_come_from_phases_or_fall_back_to_other_events() -> None:
    assert RunTimes.from_history(cascade().history()) == RunTimes(
        STEADY, STEADY + 15, OUTAGE, FLOOD, RECOVERY, END
    )
    bare = (
        cascade()
        .drop_kind("step")
        .drop_kind("phase", phase="flood")
        .drop_kind("phase", phase="heal")
    )
    assert RunTimes.from_history(bare.history()) == RunTimes(
        STEADY, STEADY + 15, OUTAGE, FLOOD + 0.3, RECOVERY, END
    )
    short = (
        Story()
        .add(0, "run", **header("short", "held", [], []))
        .add(0, "phase", phase="steady", state="begin")
        .add(12, "phase", phase="steady", state="end")
    )
    assert RunTimes.from_history(
        short.add(20, "action", action="new-gossip-key", change="ended").history()
    ) == RunTimes(0, 4, 12, None, None, 20)


def test_claims_match_the_events_of_the_history() -> None:
    verdict = (
        cascade()
        .add(80, "node", node=APP_NODES[4], ready="Unknown")
        .add(99, "node", node=APP_NODES[4], ready="True")
        .verdict()
    )
    claims = verdict.evidence.claims
    assert (
        claims.nodes_not_ready_after_release,
        claims.pods_evicted_share,
        claims.met,
        verdict.logs.lost,
    ) == (5, 0.8, True, 15_000)
    assert (verdict.metastable.verdict, verdict.metastable.recovered_at_s) == (True, None)
    claims = cascade().drop("agent_read_ms").drop("members_alive").verdict().evidence.claims
    assert (claims.agent_read_p99_ratio, claims.members_gone_share, claims.met) == (
        None,
        None,
        False,
    )


def test_evicted_replacements_repeated_failures_and_reads_before_the_release_do_not_count() -> None:
    story = (
        contained()
        .add(160, "pod", pod="new", change="evicting")
        .members(["app-00"] * 9, 200, "failed", 2)
    )
    verdict = story.during("agent_read_ms", "agents", (60, 70), 900.0, 2.0).verdict()
    claims = verdict.evidence.claims
    assert (
        claims.pods_evicted_share,
        claims.members_gone_share,
        claims.agent_read_p99_ratio,
        claims.met,
    ) == (0.2, 10 / 53, 1, False)
    assert (
        verdict.metastable.verdict,
        verdict.metastable.judged_at_s,
        verdict.metastable.recovered_at_s,
    ) == (False, 272, 163)


@pytest.mark.slow
@pytest.mark.parametrize(
    "story",
    [
        platform,
        cascade,
        unknown,
        lambda: killed().asking(limits=[{"name": "a", "series": "joins_per_s", "max": 1}]),
    ],
)
def test_the_verdict_follows_its_published_schema_and_can_be_read_again(story) -> None:
    history, verdict = story().judged()
    text = verdict.to_json()
    assert schema_text() == SCHEMA
    jsonschema.validate(json.loads(text), json.loads(SCHEMA))
    assert Verdict.from_json(text).to_json() == text == judge(history, requests()).to_json()
    assert ("limits" in json.loads(text)) == bool(verdict.limits), "older readers refuse the field"
