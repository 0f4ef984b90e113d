"""Checks link 7 of the cascade (`LINK`): Vault is down.

One of Vault's instances is active, and the others stand by. The link *fires* if no instance is
active, if an instance becomes sealed, or if several logins in a row fail. Otherwise it is *quiet*.
The first and the last are an *outage*, since a sealed standby alone does not affect the users.

A probe polls the health of each instance. The *silence* is the time since a poll last found an
active instance. A *gap* is a long time without any poll, after which the silence starts anew:

    poll at   0 s     2 s     4 s     (gap)   20 s    22 s
    answer    active  sealed  sealed          sealed  sealed
    silence   0 s     2 s     4 s             0 s     2 s
"""

from collections.abc import Iterator
from functools import partial
from http import HTTPStatus
from typing import Any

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
GAP_S_MIN = NO_ACTIVE_INSTANCE_S
"""This time between two polls is a gap, because it would fire the link by itself."""
GAP_BEFORE_FAILURE_S_MIN = 2 * GAP_S_MIN
"""Before a failed poll, a gap must be longer, because a time-out delays the poll's sample."""
SEALED_S_MIN = 2
"""An instance must be sealed for two samples. Only a restart or Vault itself seals it."""
FAILED_LOGINS_MIN = 3
"""Logins go to all instances in turn, so one bad instance cannot fail this many in a row."""


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if no instance is active, an instance becomes sealed, or logins keep failing."""
    polls = history.samples("vault_health_code")
    silence = _measure_silence(polls)
    steady_silence = steady_range(silence, times)
    later_silence = samples_after_steady(silence, times)
    was_active = ACTIVE_STATUS in steady_values(polls, times)
    if steady_silence is None or not was_active or not present_values(later_silence):
        reason = "no instance was active in the steady phase, or there are no samples after it"
        return LINK.result("unknown", reason)

    evidence = _collect_evidence(history, times, last_poll_s=later_silence[-1].at_s)
    result = judge_conditions(
        LINK,
        _failure_conditions(history, times, later_silence),
        times,
        quiet_reason="an instance was active the whole time, and logins worked",
        steady=steady_silence,
        peak=peak_value(later_silence),
        evidence=evidence,
    )

    # The length of the outage matters most to a reader, so it goes before the conditions.
    if result.status == "fired" and evidence["outage_s"]:
        reason = f"{_describe_outage(result, times)}; {result.reason}"
        return result.model_copy(update={"reason": reason})
    return result


def _measure_silence(polls: Series) -> list[Sample]:
    silence = []
    for unbroken_polls in _split_at_gaps(polls):
        silence += seconds_since_good_value(unbroken_polls, lambda code: code == ACTIVE_STATUS)
    return silence


def _split_at_gaps(polls: Series) -> Iterator[Series]:
    unbroken: list[Sample] = []
    for poll in polls:
        if poll.reason_code == ReasonCode.PROBE_FAILED:
            continue

        gap_s_min = GAP_BEFORE_FAILURE_S_MIN if poll.value is None else GAP_S_MIN
        if unbroken and poll.at_s - unbroken[-1].at_s >= gap_s_min:
            yield unbroken
            unbroken = []
        unbroken.append(poll)
    yield unbroken


def _failure_conditions(history: History, times: RunTimes, silence: Series) -> list[Condition]:
    # Vault's storage is either Consul or its own Raft, which depends on no earlier link.
    causes = () if history.experiment.vault.storage == "raft" else (CONSUL_LINK,)
    polls = history.samples("vault_health_code")
    logins = attempted_samples(history, "vault_login_ms")

    no_active_instance = Condition(
        silence,
        threshold=NO_ACTIVE_INSTANCE_S,
        recovery_threshold=RECOVERED_SILENCE_S_MAX,
        description="no instance was active for up to {peak} s",
        summary="no Vault instance was active for up to {peak} s",
        find_onset_s=partial(_active_instance_lost_at_s, polls),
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
        _failed_logins_in_a_row(history, times),
        threshold=FAILED_LOGINS_MIN,
        recovery_threshold=0,
        description="up to {peak} logins in a row failed",
        summary="up to {peak} logins to Vault failed in a row",
        find_onset_s=partial(_logins_began_failing_at_s, logins),
        explained_by=causes,
    )
    return [no_active_instance, sealed_instance, failed_logins]


def _later_seal_states(history: History, times: RunTimes) -> list[Sample]:
    """Return the samples of the instances that were never sealed in the steady phase."""
    states = history.samples("vault_sealed")
    sealed_before = {state.target for state in steady_samples(states, times) if state.value}
    later_states = samples_after_steady(states, times)
    return [state for state in later_states if state.target not in sealed_before]


def _failed_logins_in_a_row(history: History, times: RunTimes) -> list[Sample]:
    return samples_after_steady(consecutive_failures(history.samples("vault_login_ms")), times)


def _active_instance_lost_at_s(polls: Series, firing_sample: Sample) -> float:
    """Return when the silence passed its threshold or, if earlier, the active instance failed."""
    silent_too_long_s = passed_age_at_s(firing_sample, NO_ACTIVE_INSTANCE_S)
    failed_polls = _failed_polls_of_last_active_instance(polls, until_s=firing_sample.at_s)
    return min([silent_too_long_s, *map(_poll_ended_at_s, failed_polls)])


def _failed_polls_of_last_active_instance(polls: Series, until_s: float) -> list[Sample]:
    earlier_polls = [poll for poll in polls if poll.at_s < until_s]
    active_polls = [poll for poll in earlier_polls if poll.value == ACTIVE_STATUS]
    if not active_polls:
        return []

    last_active = active_polls[-1]
    since_then = [poll for poll in polls if last_active.at_s < poll.at_s <= until_s]
    of_instance = [poll for poll in since_then if poll.target == last_active.target]
    return [poll for poll in of_instance if poll.value != ACTIVE_STATUS]


def _poll_ended_at_s(poll: Sample) -> float:
    # Only a poll that outlasted a round of the probe records its own start and end.
    if poll.started_s is not None and poll.ended_s is not None:
        return poll.ended_s
    return poll.at_s


def _logins_began_failing_at_s(logins: Series, firing_sample: Sample) -> float:
    """Return the earliest onset among the failed logins that fired the link.

    These are the latest three. If one round of the probe collected more, say five failures with the
    same time, they are all five.
    """
    firing_s = firing_sample.at_s
    earlier = [login for login in logins if login.at_s <= firing_s]
    failures = [login for login in earlier if login.value is None]
    simultaneous = [login for login in failures if login.at_s == firing_s]

    firing_count = max(FAILED_LOGINS_MIN, len(simultaneous))
    return min(turned_bad_at_s(login) for login in failures[-firing_count:])


def outage_periods_s(history: History, times: RunTimes) -> list[Period]:
    """Return the periods in which no instance was active, or logins kept failing.

    The link's conditions only tell when trouble began and ended. This applies the same two
    thresholds to find each single outage, for the total downtime.
    """
    silence = _measure_silence(history.samples("vault_health_code"))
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
    """Return the time from each failed login to the next login, if enough failed in a row."""
    counts = timed_values(_failed_logins_in_a_row(history, times))
    next_logins_s = [at_s for at_s, _ in counts[1:]] + [times.end_s]

    periods_s: list[Period] = []
    unconfirmed_s: list[Period] = []
    for (at_s, failures_in_a_row), next_s in zip(counts, next_logins_s, strict=False):
        if failures_in_a_row == 0:
            unconfirmed_s = []
        elif failures_in_a_row < FAILED_LOGINS_MIN:
            unconfirmed_s.append((at_s, next_s))
        else:
            periods_s += [*unconfirmed_s, (at_s, next_s)]
            unconfirmed_s = []

    # Nothing is known about a long time without logins.
    return [period_s for period_s in periods_s if length_s(period_s) <= UNSEEN_S_MAX]


def _collect_evidence(history: History, times: RunTimes, last_poll_s: float) -> dict[str, Any]:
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
    if any(end_s >= last_poll_s for _, end_s in outages):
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


def _is_failed_poll(poll: Event, result: LinkResult) -> bool:
    status = poll["value"] or 0
    return is_unanswered(poll, result) or status >= HTTPStatus.INTERNAL_SERVER_ERROR


LINK = Link(
    number=VAULT_LINK,
    title="Vault down",
    short="Vault",
    measure="seconds since a Vault instance was last active",
    unit="s",
    # Vault loses its lock if Consul is slow, or marks the member with Vault's session as failed.
    # So all three links may come first, although the report names only Consul as the cause.
    causes=(STARVATION_LINK, GOSSIP_LINK, CONSUL_LINK),
    needs_probe_for="vault_health_code",
    sources=("vault_health_code", "vault_login_ms"),
    shown_if={
        "vault_health_code": _is_failed_poll,
        "vault_sealed": lambda state, _: state["value"] == 1,
        "vault_login_ms": is_unanswered,
    },
    check=check,
    describe=_describe_outage,
)
