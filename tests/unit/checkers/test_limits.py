"""A broken limit fails the run by its name, and a missing value does not count as a good one."""

import csv
import io
import json
from typing import Any

import pytest

from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.history.history import History
from lab.report.exports.junit import build_test_cases
from lab.report.exports.stored import StoredRun
from lab.report.run.page import render_report
from lab.report.sweep.repeats import summarize_repeats
from lab.report.sweep.tables import render_csv
from tests.support.attempts import one_per_round
from tests.support.disturbances import lose_node
from tests.support.histories import (
    APP_NODES,
    FLOOD,
    RECOVERY,
    Story,
    baseline,
    between,
    constant,
    platform,
)

P95 = {"name": "users' p95", "series": "request_latency_ms_p95", "max": 8.0, "during": "recovery"}


def judged(story: Story, *limits: dict[str, Any]) -> tuple[History, Verdict]:
    return story.asking(limits=list(limits)).judged()


def slow_reads() -> Story:
    """Consul's reads take a second in the flood, and time out for five seconds at its end. The balancer refuses requests in the flood."""
    refused = between(FLOOD, RECOVERY, constant(None), constant(5))
    late = between(RECOVERY - 5, RECOVERY, constant(None), constant(1000))
    story = baseline().series("lb_answer_ms", "balancer", refused, reason="connection refused")
    return story.series("consul_read_ms", "servers", between(FLOOD, RECOVERY, late, constant(2)))


@pytest.mark.parametrize(
    ("limit", "status", "value", "said"),
    [
        ({"series": "request_latency_ms_p95", "max": 11}, "kept", 11,
         "request_latency_ms_p95 was 11 ms after the steady phase; allowed is at most 11 ms"),
        ({"series": "request_latency_ms_p50", "max": 7}, "broken", 8, "allowed is at most 7"),
        ({"series": "request_latency_ms_p90", "max": 11}, "kept", 11, "was 11"),
        ({"series": "request_latency_ms_p99", "max": 9999}, "broken", 10_000, "was 10 s (no answer)"),
        ({"series": "request_latency_ms_max", "max": 500, "from_s": 1, "to_s": 40}, "kept", 11, "was 11"),
        ({"series": "lb_answer_ms_p90", "max": 500}, "broken", 10_000, "was 10 s (no answer)"),
        ({"series": "requests_failed_ratio", "max": 0.01, "during": "recovery"}, "broken", 2 / 110, "in the recovery phase"),
        ({"series": "requests_failed_ratio", "max": 0.01, "from_s": 1, "to_s": 40}, "kept", 0, "from 1 s to 40 s after the steady phase"),
        ({"series": "consul_read_ms", "max": 500}, "broken", 10_000, "first at 0 s from the start of the flood phase"),
        ({"series": "consul_read_ms_p50", "max": 500, "during": "recovery"}, "kept", 2, "was 2"),
        ({"series": "consul_read_ms_mean", "max": 500, "during": "steady"}, "kept", 2, "was 2"),
        ({"series": "pods_running", "min": 51}, "broken", 50, "allowed is at least 51"),
        ({"series": "pods_running", "min": 50, "max": 50}, "kept", 50, "at least 50 and at most 50"),
        ({"series": "vault_login_ms", "max": 500}, "unknown", None, "there is no value of vault_login_ms"),
    ],
)  # fmt: skip
def test_a_limit_is_kept_broken_or_unknown(
    limit: dict[str, Any], status: str, value: float | None, said: str
) -> None:
    _, verdict = judged(slow_reads(), {"name": "mine", **limit})
    (found,) = verdict.limits
    assert (found.status, found.value) == (
        status,
        pytest.approx(value) if value is not None else None,
    )
    assert said in found.reason.replace("\u00a0", " ")


def test_half_of_the_values_missing_is_not_kept() -> None:
    story = baseline().series(
        "pods_running", "lab", lambda at_s: 50 if at_s % 3 < 1 else None, reason="no answer"
    )
    _, verdict = judged(story, {"name": "pods", "series": "pods_running", "min": 50})
    assert (verdict.limits[0].status, verdict.verdict, verdict.as_expected) == (
        "unknown",
        "unknown",
        False,
    )
    assert "of 240 samples of pods_running are missing" in verdict.reasons[0]


def test_a_broken_limit_fails_a_run_whose_hypothesis_held_by_its_name_everywhere() -> None:
    history, verdict = judged(
        baseline(), P95, {"name": "pods", "series": "pods_running", "min": 50}
    )
    assert (verdict.verdict, verdict.as_expected) == ("held", False)
    assert verdict.reasons[0].startswith(
        "the limit users' p95 was broken: request_latency_ms_p95 was 11\u00a0ms in the recovery phase"
    )
    page = render_report(history, verdict)
    assert "limit users&#39; p95: broken" in page
    cases = {case.name: case.outcome for case in build_test_cases(StoredRun("x", history, verdict))}
    assert (cases["limit users' p95"], cases["limit pods"], cases["the run is as expected"]) == (
        "failure",
        "passed",
        "failure",
    )


def test_several_runs_say_how_often_each_limit_was_broken() -> None:
    _, bad = judged(baseline(), P95)
    _, good = judged(baseline(), {**P95, "max": 11})
    assert "  limit users' p95: broken in 2 of 3 (9 to 100 %), kept in 1 of 3 (0 to 91 %)" in list(
        summarize_repeats([bad, good, bad])
    )
    row = next(csv.DictReader(io.StringIO(render_csv(["arm"], one_per_round({("old",): [bad]})))))
    assert row["limit users' p95"] == "broken"


@pytest.mark.parametrize(
    ("limit", "said"),
    [
        (
            "{name: a, series: consul_reed_ms, max: 5}",
            "there is no series consul_reed_ms, did you mean consul_read_ms",
        ),
        ("{name: a, series: consul_read_ms}", "a needs max or min"),
        (
            "{name: a, series: consul_read_ms, max: 5, during: flod}",
            "limits.0.during is flod; allowed: steady, outage, flood or recovery, or null",
        ),
        ("{name: a, series: consul_read_ms, max: 5, during: flood, to_s: 5s}", "use one of them"),
        (
            "{name: a, series: consul_read_ms, max: 5, from_s: 2m, to_s: 1m}",
            "is not after its from_s (120)",
        ),
        (
            "{name: a, series: consul_read_ms, max: 5, from_s: 1h}",
            "must be before the end of the recovery phase",
        ),
        (
            "{name: a, series: lease_gap_s, max: 5}, {name: a, series: lease_gap_s, max: 6}",
            "is used twice",
        ),
        (
            "{name: a, series: requests_failed_ratio, max: 5}",
            "requests_failed_ratio is from 0 to 1, so 5 % is 0.05",
        ),
        (
            "{name: a, series: request_latency_ms_p99, max: 20s}",
            "request_latency_ms without an answer counts as 10000",
        ),
        (
            "{name: a, series: requests_failed_ratio, max: 1}",
            "can never be broken: requests_failed_ratio is from 0 to 1, so 1 % is 0.01",
        ),
        ("{name: a, series: nodes_not_ready, min: 0}", "can never be broken"),
        ("{name: a, series: nodes_not_ready, max: -1}", "nodes_not_ready is never below 0"),
        (
            "{name: a, series: request_latency_ms_p98, max: 5}",
            "request_latency_ms can end with _p50, _p90, _p95, _p99, _p99.9, _max, _mean",
        ),
        (
            "{name: a, series: lease_gap_s, max: 5 %}",
            "5 % does not fit lease_gap_s; allowed: a number, also with ms or s or min",
        ),
        (
            "{name: a, series: shipped_lines_per_s, min: 5 s}",
            "5 s does not fit shipped_lines_per_s; allowed: a number",
        ),
        (
            "{name: a, series: kubelet_list_age_s, max: 5}",
            "is not measured in this experiment: it needs shape.runtime dockerd",
        ),
    ],
)
def test_a_limit_that_cannot_be_checked_is_refused_before_the_run(limit: str, said: str) -> None:
    with pytest.raises(Refused) as caught:
        load_experiment("cascade", [f"limits=[{limit}]"])
    assert said in str(caught.value)


def test_a_limit_on_the_logs_of_an_experiment_without_kafka_is_refused() -> None:
    with pytest.raises(Refused, match="it needs workload"):
        load_experiment(
            "gossip-poison", ["limits=[{name: a, series: log_backlog_bytes_max, max: 5 MB}]"]
        )


@pytest.mark.parametrize(
    ("series", "written", "value"),
    [
        ("request_latency_ms_p99.9", "500ms", 500),
        ("consul_read_ms_max", "2 s", 2000),
        ("lease_gap_s", "500 ms", 0.5),
        ("requests_failed_ratio", "7 %", 0.07),
        ("pod_log_backlog_bytes_p90", "5 MB", 5e6),
        ("lease_gap_s", "3", 3),
    ],
)
def test_a_limit_may_be_written_with_a_unit(series: str, written: str, value: float) -> None:
    (limit,) = load_experiment(
        "cascade", [f"limits=[{{name: a, series: {series}, max: {written}}}]"]
    ).limits
    assert limit.max == value


def test_a_stored_run_keeps_a_limit_that_is_refused_today() -> None:
    _, verdict = judged(baseline(), {"name": "five", "series": "requests_failed_ratio", "max": 5.0})
    assert verdict.limits[0].status == "kept"


@pytest.mark.parametrize("statistic", ["p50", "mean"])
def test_a_counter_is_judged_by_its_increase_whatever_its_statistic(statistic):
    limit = {"name": "nodes", "series": f"nodes_lost_{statistic}", "max": 2}
    with pytest.raises(Refused, match="nodes_lost is a counter"):
        load_experiment("cascade", [f"limits={json.dumps([limit])}"])

    story = platform().asking(limits=[limit])
    for place, node in enumerate(APP_NODES):
        lose_node(story, 100 + place, 150, node)
    (stored,) = story.verdict().limits
    assert (stored.status, stored.value) == ("broken", 5)
