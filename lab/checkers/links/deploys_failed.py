"""Checks link 9: deploys fail."""

from collections import Counter
from dataclasses import replace

from lab.checkers.conditions import consecutive_failures
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.result import Link, LinkResult, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    peak_value,
    present_values,
    recovery_time_s,
    samples_after_steady,
    series_percentile,
    steady_samples,
)
from lab.core.formatting import pluralize
from lab.core.reasons import ReasonCode
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample

CONSECUTIVE_FAILURES = 2
"""This many consecutive failures fire the link, because users retry once and two failures in a row are not chance."""
STEADY_DEPLOYS_MIN = 3
"""The steady phase must have this many deploys; the shortest one has six."""
NOT_STARTED = (ReasonCode.NOT_ASKED, ReasonCode.PROBE_FAILED)
CAUSES_BY_STEP = {"token": (7, 6), "register": (6,), "serve": (8, 6), "deregister": (6,), "revoke": (7, 6)}
"""Each step of a deploy depends on these links. Vault and the load balancer in turn depend on Consul."""


def check(history: History, times: RunTimes) -> LinkResult:
    """The link fires when `CONSECUTIVE_FAILURES` deploys in a row fail at any step."""
    started = started_deploys(history)
    before, later = steady_samples(started, times), samples_after_steady(started, times)
    if len(before) < STEADY_DEPLOYS_MIN or not later or not present_values(before):
        return LINK.result("unknown", f"only {pluralize(len(before), 'deploy')} in the steady phase and {len(later)} after it")
    usual = SteadyRange(low=0, high=max(present_values(consecutive_failures(before))), n=len(before))
    failed, steps = consecutive_failures(later), _failures_by_step(later)
    evidence = _collect_evidence(before, later)
    common = {"steady": usual, "peak": peak_value(failed), "evidence": evidence}
    reached = next((place for place, point in enumerate(failed) if point.value == CONSECUTIVE_FAILURES), None)
    if reached is None:
        some = f"{steps.total()} of {len(later)} deploys failed, but never {CONSECUTIVE_FAILURES} in a row"
        return LINK.result("quiet", some if steps else f"none of {len(later)} deploys failed", **common)
    where = ", ".join(f"{count} at {step}" for step, count in steps.most_common())
    reason = f"up to {peak_value(failed):,.0f} deploys in a row failed; failures of {len(later)} deploys: {where}"
    first = later[reached - CONSECUTIVE_FAILURES + 1]
    first_s = max(turned_bad_at_s(first), times.steady_end_s)
    evidence["explained_by"] = list(CAUSES_BY_STEP.get(first.failed_step, ()))
    return LINK.result("fired", reason, fired_at_s=first_s, recovered_at_s=recovery_time_s(failed, 0, first_s), **common)


def started_deploys(history: History) -> list[Sample]:
    """Return the deploys that succeeded or failed, without those that the probe could not start."""
    return [point for point in history.samples("deploy_ms") if point.reason_code not in NOT_STARTED]


def _failures_by_step(deploys: Series) -> Counter[str]:
    return Counter(point.failed_step for point in deploys if point.value is None)


def _collect_evidence(before: Series, later: Series) -> dict[str, object]:
    waited = [replace(point, value=TIMED_OUT_MS["deploy_ms"]) if point.value is None else point for point in later]
    return {
        "deploys": len(later),
        "failed": sum(_failures_by_step(later).values()),
        "failed_at": dict(_failures_by_step(later)),
        "failed_in_steady": sum(_failures_by_step(before).values()),
        "deploy_ms_p50_steady": series_percentile(before, 0.5),
        "deploy_ms_max_steady": peak_value(before),
        "deploy_ms_p50_after": series_percentile(waited, 0.5),
        "deploy_ms_max_after": peak_value(waited),
    }


LINK = Link(
    number=9,
    title="Deploys fail",
    short="deploys",
    measure="consecutive failed canary deploys",
    unit="deploys",
    causes=(2, 6, 7, 8),
    series="deploy_ms",
    sources=("deploy_ms",),
    shown_if={"deploy_ms": lambda sample, _: sample["value"] is None and sample.reason_code not in NOT_STARTED},
    check=check,
    describe=lambda result, _: f"{result.evidence['failed']} of {result.evidence['deploys']} deploys failed",
)
