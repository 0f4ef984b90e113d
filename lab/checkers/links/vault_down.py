"""Checks link 7 of the cascade: Vault is down.

One of Vault's instances is active, and the others stand by. The link *fires* if no instance is
active, if an instance becomes sealed, or if several logins in a row fail. Otherwise it is *quiet*.

The *silence* is the time since a health check last found an active instance. A *streak* is the
number of logins that have failed in a row.
"""

from collections.abc import Iterator
from functools import partial
from http import HTTPStatus
from itertools import pairwise
from typing import Any

from lab.checkers.conditions import (
    Condition,
    consecutive_failures,
    is_unanswered,
    judge_conditions,
    passed_age_at_s,
)
from lab.checkers.links.link_numbers import CONSUL_LINK, GOSSIP_LINK, STARVATION_LINK, VAULT_LINK
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.periods import Period, merge_periods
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
    steady_values,
    timed_values,
)
from lab.checkers.sight import UNSEEN_S_MAX
from lab.core.formatting import NBSP
from lab.core.reasons import ReasonCode
from lab.experiments.vault import ACTIVE_STATUS
from lab.history.history import Event, History, Sample

NO_ACTIVE_INSTANCE_S = 6
"""This silence fires the link. It is longer than a missed sample, and shorter than a failover,
which waits for Consul's lock delay of 15 s."""
RECOVERED_SILENCE_S_MAX = NO_ACTIVE_INSTANCE_S * 2 / 3
SEALED_S_MIN = 2
"""An instance must be sealed for two samples. Only a restart or Vault itself seals it."""
FAILED_LOGINS_MIN = 3
"""Logins go to all instances in turn, so one bad instance cannot fail this many in a row."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if no instance is active, an instance becomes sealed, or logins keep failing."""
    health_checks = history.samples("vault_health_code")
    silence = _seconds_without_active_instance(health_checks)
    steady_silence = steady_range(silence, times)
    later_silence = samples_after_steady(silence, times)
    was_active = ACTIVE_STATUS in steady_values(health_checks, times)
    if steady_silence is None or not was_active or not present_values(later_silence):
        reason = "no instance was active in the steady phase, or there are no samples after it"
        return LINK.result("unknown", reason)

    evidence = _collect_evidence(history, times, last_check_s=later_silence[-1].at_s)
    result = judge_conditions(
        LINK,
        _failure_conditions(history, times, later_silence),
        times,
        quiet_reason="an instance was active the whole time, and logins worked",
        steady=steady_silence,
        peak=peak_value(later_silence),
        evidence=evidence,
    )

    if result.status == "fired" and evidence["outage_s"]:
        reason = f"{_describe_outage(result, times)}; {result.reason}"
        return result.model_copy(update={"reason": reason})
    return result


def _seconds_without_active_instance(health_checks: Series) -> list[Sample]:
    """Return the silence at each check. It restarts after a gap, in which nothing is known."""
    silence = []
    for stretch in _split_at_gaps(health_checks):
        silence += seconds_since_good_value(stretch, lambda code: code == ACTIVE_STATUS)
    return silence


def _split_at_gaps(health_checks: Series) -> Iterator[Series]:
    stretch: list[Sample] = []
    for health in health_checks:
        if health.reason_code == ReasonCode.PROBE_FAILED:
            continue

        # A time-out delays its sample, so a longer pause before it is still no gap.
        gap_s_min = 2 * NO_ACTIVE_INSTANCE_S if health.value is None else NO_ACTIVE_INSTANCE_S
        if stretch and health.at_s - stretch[-1].at_s >= gap_s_min:
            yield stretch
            stretch = []
        stretch.append(health)
    yield stretch


def _failure_conditions(history: History, times: RunTimes, silence: Series) -> list[Condition]:
    # Vault talks to Consul's servers, and not to the pods' agents. On Raft, it needs neither.
    causes = () if history.experiment.vault.storage == "raft" else (CONSUL_LINK,)

    no_active_instance = Condition(
        silence,
        threshold=NO_ACTIVE_INSTANCE_S,
        recovery_threshold=RECOVERED_SILENCE_S_MAX,
        description="no instance was active for up to {peak} s",
        summary="no Vault instance was active for up to {peak} s",
        began_at_s=partial(_active_instance_lost_at_s, history.samples("vault_health_code")),
        explained_by=causes,
    )
    sealed_instance = Condition(
        _later_seal_states(history, times),
        threshold=1,
        recovery_threshold=0,
        sustained_s=SEALED_S_MIN,
        description="an instance was sealed",
        summary="a Vault instance was sealed",
        explained_by=causes,
    )
    failed_logins = Condition(
        _later_login_streaks(history, times),
        threshold=FAILED_LOGINS_MIN,
        recovery_threshold=0,
        description="up to {peak} logins in a row failed",
        summary="up to {peak} logins to Vault failed in a row",
        began_at_s=partial(_first_failed_login_at_s, attempted_samples(history, "vault_login_ms")),
        explained_by=causes,
    )
    return [no_active_instance, sealed_instance, failed_logins]


def _later_seal_states(history: History, times: RunTimes) -> list[Sample]:
    """Return the later samples of the instances that were unsealed in the steady phase."""
    states = history.samples("vault_sealed")
    sealed_before = {state.target for state in steady_samples(states, times) if state.value}
    later_states = samples_after_steady(states, times)
    return [state for state in later_states if state.target not in sealed_before]


def _later_login_streaks(history: History, times: RunTimes) -> list[Sample]:
    return samples_after_steady(consecutive_failures(history.samples("vault_login_ms")), times)


def _active_instance_lost_at_s(health_checks: Series, silence: Sample) -> float:
    """Return when the active instance first failed a check, or the silence passed its threshold."""
    lost_at_s = passed_age_at_s(silence, NO_ACTIVE_INSTANCE_S)

    earlier = [health for health in health_checks if health.at_s < silence.at_s]
    active = [health for health in earlier if health.value == ACTIVE_STATUS]
    if not active:
        return lost_at_s

    last_active = active[-1]
    for health in health_checks:
        has_failed = health.target == last_active.target and health.value != ACTIVE_STATUS
        if has_failed and last_active.at_s < health.at_s <= silence.at_s:
            lost_at_s = min(lost_at_s, _check_ended_at_s(health))
    return lost_at_s


def _check_ended_at_s(health: Sample) -> float:
    """Return the end of a check. Only one that outlasted a call of the probe has its own times."""
    if health.started_s is not None and health.ended_s is not None:
        return health.ended_s
    return health.at_s


def _first_failed_login_at_s(logins: Series, streak: Sample) -> float:
    """Return when the first of the failed logins that make up the `streak` ended."""
    earlier = [login for login in logins if login.at_s <= streak.at_s]
    failed = [login for login in earlier if login.value is None]

    # Several logins can have the same time, so the streak may already be longer than needed.
    at_same_time = sum(login.at_s == streak.at_s for login in failed)
    streak_length = max(FAILED_LOGINS_MIN, at_same_time)
    return min(turned_bad_at_s(login) for login in failed[-streak_length:])


def outage_periods_s(history: History, times: RunTimes) -> list[Period]:
    """Return the periods in which no instance was active, or logins kept failing.

    Interruptions below the link's thresholds do not count.
    """
    silence = _seconds_without_active_instance(history.samples("vault_health_code"))
    periods = [
        (at_s - silence_s, at_s)
        for at_s, silence_s in timed_values(samples_after_steady(silence, times))
        if silence_s >= NO_ACTIVE_INSTANCE_S
    ]
    periods += _failed_login_periods(history, times)

    # A silence can reach back into the steady phase, which is not judged.
    return [
        (max(begin_s, times.steady_end_s), end_s)
        for begin_s, end_s in merge_periods(periods)
        if end_s > times.steady_end_s
    ]


def _failed_login_periods(history: History, times: RunTimes) -> list[Period]:
    """Return the time from each login of a long enough streak until the next login."""
    end_of_run = Sample(times.end_s, None)

    periods_s = []
    unconfirmed_s: list[Period] = []  # The periods of a streak that is still too short.
    for streak, following in pairwise([*_later_login_streaks(history, times), end_of_run]):
        if not streak.value:
            unconfirmed_s = []
            continue

        if following.at_s - streak.at_s <= UNSEEN_S_MAX:  # Nothing is known about a longer gap.
            unconfirmed_s.append((streak.at_s, following.at_s))
        if streak.value >= FAILED_LOGINS_MIN:
            periods_s += unconfirmed_s
            unconfirmed_s = []
    return periods_s


def _collect_evidence(history: History, times: RunTimes, last_check_s: float) -> dict[str, Any]:
    leaders = samples_after_steady(history.samples("vault_leader"), times)
    logins = attempted_samples(history, "vault_login_ms")
    later_logins = samples_after_steady(logins, times)
    later_latencies = samples_after_steady(latencies_ms(history, "vault_login_ms"), times)
    outages = outage_periods_s(history, times)

    evidence = {
        "led_after": sorted({leader.target for leader in leaders if leader.value == 1}),
        "login_ms_p99_steady": series_percentile(steady_samples(logins, times), 0.99),
        "login_ms_p99_after": series_percentile(later_latencies, 0.99),
        "logins_after": len(later_logins),
        "logins_failed_after": sum(login.value is None for login in later_logins),
        "outage_s": float(round(sum(end_s - begin_s for begin_s, end_s in outages), 1)),
    }
    if any(end_s >= last_check_s for _, end_s in outages):
        evidence["down_at_end"] = True
    return evidence


def _describe_outage(result: LinkResult, _: RunTimes) -> str:
    outage_s = result.evidence.get("outage_s")
    if not outage_s:
        return str(result.evidence.get("first_condition", result.reason))

    length = f"{outage_s:.0f}{NBSP}s"
    if result.evidence.get("down_at_end"):
        length = f"at least {length}"

    # Vault only counts as down if a login failed.
    if result.evidence["logins_failed_after"]:
        return f"Vault was down for {length}"
    return f"Vault had no active instance for {length}"


def _is_failed_check(health: Event, result: LinkResult) -> bool:
    status = health["value"] or 0
    return is_unanswered(health, result) or status >= HTTPStatus.INTERNAL_SERVER_ERROR


LINK = Link(
    number=VAULT_LINK,
    title="Vault down",
    short="Vault",
    measure="seconds since a Vault instance was last active",
    unit="s",
    # Vault loses its lock if Consul is slow, or marks the member with Vault's session as failed.
    causes=(STARVATION_LINK, GOSSIP_LINK, CONSUL_LINK),
    needs_probe_for="vault_health_code",
    sources=("vault_health_code", "vault_login_ms"),
    shown_if={
        "vault_health_code": _is_failed_check,
        "vault_sealed": lambda state, _: state["value"] == 1,
        "vault_login_ms": is_unanswered,
    },
    check=check,
    describe=_describe_outage,
)
