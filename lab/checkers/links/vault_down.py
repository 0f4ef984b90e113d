"""Checks link 7 of the cascade: Vault is down.

One of Vault's instances is active, and the others stand by. The link *fires* if no instance is
active, if an instance becomes sealed, or if several logins in a row fail. Otherwise it is *quiet*.
The first and the last are an *outage*, since a sealed standby alone does not affect the users.

The *silence* is the time since a health check last found an active instance. A *streak* is the
number of logins that have failed in a row.
"""

from collections.abc import Iterator
from functools import partial
from http import HTTPStatus
from itertools import groupby, pairwise
from typing import Any, NamedTuple

from lab.checkers.conditions import (
    Condition,
    consecutive_failures,
    describe_first_condition,
    is_unanswered,
    judge_conditions,
    passed_age_at_s,
)
from lab.checkers.links.link_numbers import CONSUL_LINK, GOSSIP_LINK, STARVATION_LINK, VAULT_LINK
from lab.checkers.onset import turned_bad_at_s
from lab.checkers.periods import Period, length_s, merge_periods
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
"""A recovery needs a silence that is clearly below the one that fires."""
CHECK_GAP_S = NO_ACTIVE_INSTANCE_S
"""A pause of this length between two checks would fire the link by itself, so it is a gap."""
FAILED_CHECK_GAP_S = 2 * CHECK_GAP_S
"""A time-out delays its sample, so a failed check may follow a longer pause."""
SEALED_S_MIN = 2
"""An instance must be sealed for two samples. Only a restart or Vault itself seals it."""
FAILED_LOGINS_MIN = 3
"""Logins go to all instances in turn, so one bad instance cannot fail this many in a row."""


class _Login(NamedTuple):
    failures_in_a_row: float
    period_s: Period  # It lasts until the next login.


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

        gap_s_min = FAILED_CHECK_GAP_S if health.value is None else CHECK_GAP_S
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
        find_onset_s=partial(_active_instance_lost_at_s, history.samples("vault_health_code")),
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
        find_onset_s=partial(
            _first_failed_login_at_s, attempted_samples(history, "vault_login_ms")
        ),
        explained_by=causes,
    )
    return [no_active_instance, sealed_instance, failed_logins]


def _later_seal_states(history: History, times: RunTimes) -> list[Sample]:
    states = history.samples("vault_sealed")
    sealed_before = {state.target for state in steady_samples(states, times) if state.value}
    later_states = samples_after_steady(states, times)
    return [state for state in later_states if state.target not in sealed_before]


def _later_login_streaks(history: History, times: RunTimes) -> list[Sample]:
    return samples_after_steady(consecutive_failures(history.samples("vault_login_ms")), times)


def _active_instance_lost_at_s(health_checks: Series, firing_sample: Sample) -> float:
    """Return when the silence passed its threshold or, if earlier, the active instance failed."""
    onsets_s = [passed_age_at_s(firing_sample, NO_ACTIVE_INSTANCE_S)]

    until_s = firing_sample.at_s
    earlier = [health for health in health_checks if health.at_s < until_s]
    active = [health for health in earlier if health.value == ACTIVE_STATUS]
    if active:
        last_active = active[-1]
        for health in health_checks:
            has_failed = health.target == last_active.target and health.value != ACTIVE_STATUS
            if has_failed and last_active.at_s < health.at_s <= until_s:
                onsets_s.append(_check_ended_at_s(health))
    return min(onsets_s)


def _check_ended_at_s(health: Sample) -> float:
    """Return the end of a check. Only one that outlasted a call of the probe has its own times."""
    if health.started_s is not None and health.ended_s is not None:
        return health.ended_s
    return health.at_s


def _first_failed_login_at_s(logins: Series, firing_sample: Sample) -> float:
    earlier = [login for login in logins if login.at_s <= firing_sample.at_s]
    failed = [login for login in earlier if login.value is None]

    # One call of the probe can collect many logins, which have the same time and all count.
    simultaneous = sum(login.at_s == firing_sample.at_s for login in failed)
    last_failed = failed[-max(FAILED_LOGINS_MIN, simultaneous) :]
    return min(turned_bad_at_s(login) for login in last_failed)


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
    counts = timed_values(_later_login_streaks(history, times))
    logins = [
        _Login(failures, period_s=(at_s, next_s))
        for (at_s, failures), (next_s, _) in pairwise([*counts, (times.end_s, 0)])
    ]

    periods_s = []
    for _, group in groupby(logins, key=lambda login: login.failures_in_a_row > 0):
        streak = list(group)
        if streak[-1].failures_in_a_row >= FAILED_LOGINS_MIN:
            periods_s += [login.period_s for login in streak]

    # Nothing is known about a long time without logins.
    return [period_s for period_s in periods_s if length_s(period_s) <= UNSEEN_S_MAX]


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


def _describe_outage(result: LinkResult, times: RunTimes) -> str:
    outage_s = result.evidence.get("outage_s")
    if not outage_s:
        return describe_first_condition(result, times)

    length = f"{outage_s:.0f}{NBSP}s"
    if result.evidence.get("down_at_end"):
        length = f"at least {length}"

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
    # These causes set the allowed order of the links. The conditions name the one to report.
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
