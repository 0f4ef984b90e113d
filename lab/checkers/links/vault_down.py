"""Checks link 7: Vault is down: no instance is active, one is sealed, or logins fail."""

from functools import partial
from itertools import pairwise

from lab.checkers.conditions import Condition, consecutive_failures, is_unanswered, judge_conditions, passed_age_at_s
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    latencies_ms,
    peak_value,
    present_values,
    samples_after_steady,
    seconds_since_good_value,
    series_percentile,
    steady_range,
    steady_samples,
)
from lab.checkers.sight import UNSEEN_S_MAX
from lab.core.formatting import NBSP
from lab.core.reasons import ReasonCode
from lab.experiments.vault import ACTIVE_STATUS
from lab.history.history import History, Sample

NO_ACTIVE_INSTANCE_S = 6
"""The link fires after this many seconds without an active instance. That is longer than a missed sample, and shorter than a failover,
which waits for Consul's lock delay of 15 s."""
SEALED_S_MIN = 2
"""An instance must be sealed for this many seconds (two samples). Only a restart or Vault itself seals it."""
FAILED_LOGINS_MIN = 3
"""This many consecutive failed logins fire the link. Logins go to all instances in turn, so one bad instance is not enough."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire when no instance is active for `NO_ACTIVE_INSTANCE_S`, an unsealed instance becomes sealed, or several logins in a row fail."""
    health = history.samples("vault_health_code")
    silence = _seconds_without_active_instance(health)
    later = samples_after_steady(silence, times)
    usual = steady_range(silence, times)
    led = any(point.value == ACTIVE_STATUS for point in steady_samples(health, times))
    if usual is None or not led or not present_values(later):
        return LINK.result("unknown", "no instance was active in the steady phase, or there are no samples after it")
    periods = outage_periods_s(history, times)
    outage_s = round(sum(end_s - begin_s for begin_s, end_s in periods), 1)
    evidence = {**_collect_evidence(history, times), "outage_s": float(outage_s)}
    if periods and periods[-1][1] >= later[-1].at_s:
        evidence["down_at_end"] = True
    common = {"steady": usual, "peak": peak_value(later), "evidence": evidence}
    calm = "an instance was active the whole time, and logins worked"
    result = judge_conditions(LINK, _failure_conditions(history, times, later), times, calm, **common)
    if result.status == "fired" and outage_s:
        return result.model_copy(update={"reason": f"{_describe_outage(result, times)}; {result.reason}"})
    return result


def _seconds_without_active_instance(health: Series) -> list[Sample]:
    """Return the time since an instance was active, at each check. It starts again after a gap, in which nothing is known."""
    stretches: list[list[Sample]] = []
    for point in (point for point in health if point.reason_code != ReasonCode.PROBE_FAILED):
        gap_s_min = NO_ACTIVE_INSTANCE_S if point.value is not None else 2 * NO_ACTIVE_INSTANCE_S  # A time-out delays its sample.
        if not stretches or point.at_s - stretches[-1][-1].at_s >= gap_s_min:
            stretches.append([])
        stretches[-1].append(point)
    return [age for stretch in stretches for age in seconds_since_good_value(stretch, lambda code: code == ACTIVE_STATUS)]


def _failure_conditions(history: History, times: RunTimes, silence: Series) -> list[Condition]:
    sealed = history.samples("vault_sealed")
    always = {point.target for point in steady_samples(sealed, times) if point.value}
    unsealed_before = [point for point in sealed if point.target not in always]
    sealed_later = samples_after_steady(unsealed_before, times)
    failed = consecutive_failures(history.samples("vault_login_ms"))
    leader_lost = partial(_active_instance_lost_at_s, history.samples("vault_health_code"))
    first_failure = partial(_first_failed_login_at_s, attempted_samples(history, "vault_login_ms"))
    is_on_raft = history.experiment.vault.storage == "raft"
    causes = () if is_on_raft else (6,)  # Vault talks to Consul's servers, and not to the agents of the pods.
    return [
        Condition(
            silence,
            NO_ACTIVE_INSTANCE_S,
            NO_ACTIVE_INSTANCE_S * 2 / 3,
            "no instance was active for up to {peak} s",
            summary="no Vault instance was active for up to {peak} s",
            began_at_s=leader_lost,
            explained_by=causes,
        ),
        Condition(sealed_later, 1, 0, "an instance was sealed", SEALED_S_MIN, summary="a Vault instance was sealed", explained_by=causes),
        Condition(
            samples_after_steady(failed, times),
            FAILED_LOGINS_MIN,
            0,
            "up to {peak} logins in a row failed",
            summary="up to {peak} logins to Vault failed in a row",
            began_at_s=first_failure,
            explained_by=causes,
        ),
    ]


def _active_instance_lost_at_s(health: Series, silence: Sample) -> float:
    """Return when the active instance first failed a health check, or when the silence passed its threshold if that came first."""
    passed_s = passed_age_at_s(silence, NO_ACTIVE_INSTANCE_S)
    last = next((point for point in reversed(health) if point.value == ACTIVE_STATUS and point.at_s < silence.at_s), None)
    later = [point for point in health if last and point.target == last.target and last.at_s < point.at_s <= silence.at_s]
    return min([passed_s, *(_answered_at_s(point) for point in later if point.value != ACTIVE_STATUS)])


def _answered_at_s(check: Sample) -> float:
    return check.ended_s if check.started_s is not None and check.ended_s is not None else check.at_s


def _first_failed_login_at_s(logins: Series, failures: Sample) -> float:
    """Return when the first of the consecutive failures ended."""
    earlier = [login for login in logins if login.at_s <= failures.at_s and login.value is None]
    same_tick = sum(login.at_s == failures.at_s for login in earlier)
    return min(map(turned_bad_at_s, earlier[-max(FAILED_LOGINS_MIN, same_tick) :]))


def outage_periods_s(history: History, times: RunTimes) -> list[tuple[float, float]]:
    """Return the periods in which no instance was active or logins kept failing. Interruptions below the link's thresholds do not count."""
    silence = samples_after_steady(_seconds_without_active_instance(history.samples("vault_health_code")), times)
    periods = [(point.at_s - point.value, point.at_s) for point in silence if point.value and point.value >= NO_ACTIVE_INSTANCE_S]
    failed = samples_after_steady(consecutive_failures(history.samples("vault_login_ms")), times)
    for index, (login, following) in enumerate(pairwise([*failed, Sample(times.end_s, 0.0)])):
        if (login.value or 0) >= FAILED_LOGINS_MIN:
            moments_s = [point.at_s for point in (*failed[max(0, index + 1 - FAILED_LOGINS_MIN) : index + 1], following)]
            periods += [(from_s, to_s) for from_s, to_s in pairwise(moments_s) if to_s - from_s <= UNSEEN_S_MAX]
    merged: list[tuple[float, float]] = []
    for begin_s, end_s in sorted(periods):
        if merged and begin_s <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end_s, merged[-1][1]))
        elif end_s > times.steady_end_s:
            merged.append((max(begin_s, times.steady_end_s), end_s))
    return merged


def _collect_evidence(history: History, times: RunTimes) -> dict[str, object]:
    logins = attempted_samples(history, "vault_login_ms")
    return {
        "led_after": sorted({point.target for point in samples_after_steady(history.samples("vault_leader"), times) if point.value == 1}),
        "login_ms_p99_steady": series_percentile(steady_samples(logins, times), 0.99),
        "login_ms_p99_after": series_percentile(samples_after_steady(latencies_ms(history, "vault_login_ms"), times), 0.99),
        "logins_after": len(samples_after_steady(logins, times)),
        "logins_failed_after": sum(point.value is None for point in samples_after_steady(logins, times)),
    }


def _describe_outage(result: LinkResult, _: RunTimes) -> str:
    """Describe the failure. Vault only counts as down if a login failed."""
    if not (outage_s := result.evidence.get("outage_s")):
        return str(result.evidence.get("first_condition", result.reason))
    length = f"{'at least ' if result.evidence.get('down_at_end') else ''}{outage_s:.0f}{NBSP}s"
    return f"Vault {'was down' if result.evidence['logins_failed_after'] else 'had no active instance'} for {length}"


LINK = Link(
    number=7,
    title="Vault down",
    short="Vault",
    measure="seconds since a Vault instance was last active",
    unit="s",
    causes=(2, 5, 6),  # it loses its lock if Consul is slow, or marks the member with its session as failed
    series="vault_health_code",
    sources=("vault_health_code", "vault_login_ms"),
    shown_if={
        "vault_health_code": lambda sample, result: is_unanswered(sample, result) or (sample["value"] or 0) >= 500,
        "vault_sealed": lambda sample, _: sample["value"] == 1,
        "vault_login_ms": is_unanswered,
    },
    check=check,
    describe=_describe_outage,
)
