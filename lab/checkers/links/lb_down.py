"""Checks link 8: the load balancer has an old configuration, has lost its backends, or does not answer."""

import itertools

from lab.checkers.conditions import Condition, is_unanswered, judge_conditions, passed_age_at_s
from lab.checkers.onset import failures_onset_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    failing_share,
    latencies_ms,
    peak_value,
    present_values,
    samples_after_steady,
    series_percentile,
    steady_range,
    steady_samples,
    timed_values,
)
from lab.history.history import History, Sample

STALE_CONFIG_AGE_S = 15
"""A configuration is stale after this many seconds, which is five times the normal delay of a change."""
LOST_SHARE_MIN = 0.5
"""The link fires if this share of the backends is lost. One lost node in five is 0.2; half is an outage for the users."""
BACKENDS_DOWN_S = 4
"""The loss must last this many seconds (three samples). A reload alone loses no backends."""
WINDOW_S, WINDOW_REQUESTS_MIN, FAILURES_MIN, FAILED_SHARE_MIN = 20, 10, 3, 0.2
"""The link fires if a fifth of the requests in a window fail, and at least three, as for Consul's reads (link 6)."""
LOST_BACKENDS_CAUSES = (4, 5, 2)
"""Backends are lost when their pods are evicted, when gossip removes them from the catalog, or when their nodes starve."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when the configuration is stale, when too many backends do not answer, or when requests through the balancer fail."""
    age = history.samples("lb_config_age_s")
    later = samples_after_steady(age, times)
    usual = steady_range(age, times)
    if usual is None or not present_values(later):
        if present_values(steady_samples(age, times)):
            return LINK.result("unknown", f"too few lb_config_age_s samples{'; raise steady_s' if usual is None else ''}")
        return LINK.result("unknown", "the balancer never matched Consul's catalog in the steady phase")
    lost = _percent_after_steady(_lost_backend_share(history, times), times)
    common = {"steady": usual, "peak": peak_value(later), "evidence": _collect_evidence(history, times)}
    answers = history.samples("lb_answer_ms")
    failing = _percent_after_steady(failing_share(answers, WINDOW_S, WINDOW_REQUESTS_MIN, FAILURES_MIN), times)
    stale_s, fresh_s = max(STALE_CONFIG_AGE_S, 3 * usual.high), max(STALE_CONFIG_AGE_S / 2, usual.high)
    conditions = [
        Condition(
            later,
            stale_s,
            fresh_s,
            "its configuration was up to {peak} s old",
            summary="the load balancer's configuration was up to {peak} s old",
            began_at_s=lambda age: passed_age_at_s(age, stale_s),
            explained_by=(6,),
        ),
        Condition(
            lost,
            100 * LOST_SHARE_MIN,
            50 * LOST_SHARE_MIN,
            "up to {peak} % of its backends did not answer",
            BACKENDS_DOWN_S,
            summary="up to {peak} % of the load balancer's backends did not answer",
            explained_by=LOST_BACKENDS_CAUSES,
        ),
        Condition(
            failing,
            100 * FAILED_SHARE_MIN,
            0,
            "up to {peak} % of the requests through it failed",
            summary="up to {peak} % of the requests through the load balancer failed",
            began_at_s=lambda share: failures_onset_s(answers, WINDOW_S, share.at_s),
            explained_by=LOST_BACKENDS_CAUSES,
        ),
    ]
    return judge_conditions(LINK, conditions, times, "it matched Consul's catalog, and its backends answered", **common)


def _lost_backend_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the share of the steady backends that is missing at each sample, never below 0."""
    live = history.samples("lb_backends_live")
    backends = series_percentile(steady_samples(live, times), 0.5)
    if not backends:
        return []
    return [Sample(p.at_s, None if p.value is None else max(0.0, 1 - p.value / backends), p.reason) for p in live]


def _percent_after_steady(shares: Series, times: RunTimes) -> list[Sample]:
    return [Sample(point.at_s, None if point.value is None else 100 * point.value) for point in samples_after_steady(shares, times)]


def _collect_evidence(history: History, times: RunTimes) -> dict[str, object]:
    live, renders = history.samples("lb_backends_live"), history.samples("lb_rerenders")
    return {
        "backends_steady": series_percentile(steady_samples(live, times), 0.5),
        "backends_least_after": min(present_values(samples_after_steady(live, times)), default=None),
        "answer_ms_p99_steady": series_percentile(steady_samples(history.samples("lb_answer_ms"), times), 0.99),
        "answer_ms_p99_after": series_percentile(samples_after_steady(latencies_ms(history, "lb_answer_ms"), times), 0.99),
        "rerenders_per_min_steady": _renders_per_min(steady_samples(renders, times)),
        "rerenders_per_min_after": _renders_per_min(samples_after_steady(renders, times)),
    }


def _renders_per_min(counted: Series) -> float | None:
    """Return the renderings per minute between the first and last sample. A restart, which resets the counter, counts as 0."""
    counts = timed_values(counted)
    if len(counts) < 2 or counts[-1][0] <= counts[0][0]:
        return None
    grown = sum(max(0.0, late - early) for (_, early), (_, late) in itertools.pairwise(counts))
    return round(60 * grown / (counts[-1][0] - counts[0][0]), 2)


LINK = Link(
    number=8,
    title="Load balancer fails",
    short="balancer",
    measure="seconds since the balancer last had the same backends as Consul's healthy instances",
    unit="s",
    causes=(2, 4, 5, 6),
    series="lb_config_age_s",
    sources=("lb_config_age_s", "lb_backends_live", "lb_answer_ms"),
    shown_if={
        "lb_config_age_s": lambda sample, _: (sample["value"] or 0) >= STALE_CONFIG_AGE_S,
        "lb_backends_live": lambda sample, result: (
            sample["value"] is not None and sample["value"] <= (1 - LOST_SHARE_MIN) * (result.evidence["backends_steady"] or 0)
        ),
        "lb_answer_ms": is_unanswered,
    },
    check=check,
    describe=lambda result, _: result.evidence.get("first_condition", result.reason),
)
