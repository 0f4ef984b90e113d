"""Checks link 9 of the cascade: deploys fail.

A probe keeps deploying a canary service in the steps of `CAUSES_BY_STEP`. Each deploy leaves one
sample, with its duration or with the step that failed. The link *fires* if deploys fail in a row,
and is *quiet* otherwise. The failed step tells which earlier link is the likely cause.
"""

from collections import Counter
from dataclasses import replace
from typing import Any

from lab.checkers.conditions import consecutive_failures
from lab.checkers.links.link_numbers import (
    BALANCER_LINK,
    CONSUL_LINK,
    DEPLOY_LINK,
    STARVATION_LINK,
    VAULT_LINK,
)
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    failure_streaks,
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
from lab.history.history import Event, History, Sample

FAILURES_TO_FIRE = 2
"""Users retry once, and two failures in a row are not chance."""
STEADY_DEPLOYS_MIN = 3
"""The steady phase must have this many deploys. The shortest steady phase has six."""
NOT_STARTED = (ReasonCode.NOT_ASKED, ReasonCode.PROBE_FAILED)
"""A sample with one of these reasons is no failed deploy, because the probe never began it."""

CAUSES_BY_STEP = {
    "token": (VAULT_LINK, CONSUL_LINK),
    "register": (CONSUL_LINK,),
    "serve": (BALANCER_LINK, CONSUL_LINK),
    "deregister": (CONSUL_LINK,),
    "revoke": (VAULT_LINK, CONSUL_LINK),
}
"""The links that each step depends on. Vault and the balancer in turn need Consul."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if `FAILURES_TO_FIRE` deploys in a row fail, at any step."""
    deploys = started_deploys(history)
    baseline = steady_samples(deploys, times)
    later = samples_after_steady(deploys, times)
    has_working_baseline = len(baseline) >= STEADY_DEPLOYS_MIN and present_values(baseline)
    if not has_working_baseline or not later:
        count = pluralize(len(baseline), "deploy")
        return LINK.result("unknown", f"only {count} in the steady phase and {len(later)} after it")

    most_in_a_row = max(present_values(consecutive_failures(baseline)))
    steady = SteadyRange(low=0, high=most_in_a_row, n=len(baseline))
    failures_in_a_row = consecutive_failures(later)
    evidence = _collect_evidence(baseline, later)
    measurement = Measurement(LINK, steady, peak_value(failures_in_a_row), evidence)

    failures = _failures_by_step(later)
    if not failures:
        return measurement.quiet(f"none of {len(later)} deploys failed")

    streaks = [streak for streak in failure_streaks(later) if len(streak) >= FAILURES_TO_FIRE]
    if not streaks:
        return measurement.quiet(
            f"{failures.total()} of {len(later)} deploys failed, "
            f"but never {FAILURES_TO_FIRE} in a row"
        )

    first_failure, *_ = streaks[0]
    fired_at_s = max(turned_bad_at_s(first_failure), times.steady_end_s)
    measurement.rank_causes(CAUSES_BY_STEP.get(first_failure.failed_step, ()))
    recovered_at_s = recovery_time_s(failures_in_a_row, threshold=0, fired_at_s=fired_at_s)
    return measurement.fired(_fired_reason(later, measurement.peak), fired_at_s, recovered_at_s)


def _fired_reason(deploys: Series, longest_streak: float | None) -> str:
    failures = _failures_by_step(deploys).most_common()
    steps = ", ".join(f"{count} at {step}" for step, count in failures)
    return (
        f"up to {longest_streak:,.0f} deploys in a row failed; "
        f"failures of {len(deploys)} deploys: {steps}"
    )


def started_deploys(history: History) -> list[Sample]:
    """Return the deploys that succeeded or failed, without those that the probe could not start."""
    deploys = history.samples("deploy_ms")
    return [deploy for deploy in deploys if deploy.reason_code not in NOT_STARTED]


def _failures_by_step(deploys: Series) -> Counter[str]:
    return Counter(deploy.failed_step for deploy in deploys if deploy.value is None)


def _collect_evidence(baseline: Series, later: Series) -> dict[str, Any]:
    failures = _failures_by_step(later)

    # A failed deploy counts with the time-out, so that failures cannot improve the durations.
    durations = [
        replace(deploy, value=TIMED_OUT_MS["deploy_ms"]) if deploy.value is None else deploy
        for deploy in later
    ]
    return {
        "deploys": len(later),
        "failed": failures.total(),
        "failed_at": dict(failures),
        "failed_in_steady": _failures_by_step(baseline).total(),
        "deploy_ms_p50_steady": series_percentile(baseline, 0.5),
        "deploy_ms_max_steady": peak_value(baseline),
        "deploy_ms_p50_after": series_percentile(durations, 0.5),
        "deploy_ms_max_after": peak_value(durations),
    }


def _is_failed_deploy(deploy: Event, _: LinkResult) -> bool:
    return deploy["value"] is None and deploy.reason_code not in NOT_STARTED


def _describe_failures(result: LinkResult, _: RunTimes) -> str:
    return f"{result.evidence['failed']} of {result.evidence['deploys']} deploys failed"


LINK = Link(
    number=DEPLOY_LINK,
    title="Deploys fail",
    short="deploys",
    measure="consecutive failed canary deploys",
    unit="deploys",
    # Any of these may cause the link. `CAUSES_BY_STEP` ranks them for a particular failure.
    causes=(STARVATION_LINK, CONSUL_LINK, VAULT_LINK, BALANCER_LINK),
    needs_probe_for="deploy_ms",
    sources=("deploy_ms",),
    shown_if={"deploy_ms": _is_failed_deploy},
    check=check,
    describe=_describe_failures,
)
