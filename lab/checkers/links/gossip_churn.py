"""Checks link 5 of the cascade (`LINK`): many members of Consul's gossip pool fail, leave or join.

The link *fires* if too large a share of the pool changes within a sliding window (the *churn*), or
is lost at the same time. Otherwise it is *quiet*. A member is *gone* if it has failed or left, and
*lost* if it is gone without an orderly departure.

A change is *planned* if a fault replaced the member's pod on purpose. Planned changes are no churn,
but the figures that describe Consul's own view of the pool include them.

Once members of a stand-in come and go, the churn is an input of the run. From then on, the link
fires only if the pool is poisoned (`lab.checkers.poison`), and recovers when it is clean.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from lab.checkers.links.link_numbers import EVICTION_LINK, GOSSIP_LINK, STARVATION_LINK
from lab.checkers.members import (
    CHURN_WINDOW_S,
    FALSE_POSITIVES_ALLOWED,
    GONE_STATES,
    SAMPLE_TIME_TOLERANCE_S,
    count_changed_members,
    gone_members,
    gone_share,
    lost_share,
    member_changes,
    samples_of_real_pool,
    steady_pool_size,
    unplanned_member_changes,
)
from lab.checkers.poison import (
    Poison,
    describe_poison,
    shows_dropped_deaths,
    shows_phantoms,
    was_poisoned,
)
from lab.checkers.result import Link, LinkResult, Measurement, SteadyRange
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    has_enough_samples,
    latest_time_s,
    peak_after_steady,
    peak_value,
    periods_above,
    present_values,
    recovery_time_s,
    samples_after_steady,
    steady_peak,
    steady_range,
)
from lab.core.formatting import pluralize
from lab.faults.effects import Effect
from lab.history.history import Event, History, Sample

CHURN_SHARE_MIN = 0.10
"""This share of the pool is above normal flapping, and below the loss of one node in five."""
CHANGED_MEMBERS_MIN = 4
"""This many members must change, because two flapping ones are already a tenth of a small pool."""
CHURN_DURATION_S_MIN = 2
"""The churn must last for more than one sample."""


@dataclass(frozen=True, slots=True)
class _Churn:
    """Holds the churn after the steady phase, and what it is compared with."""

    later_shares: Series
    steady_share_max: float
    pool_size: int

    @property
    def margin(self) -> float:
        """Return how far a share must rise above its steady state to fire the link."""
        return max(CHURN_SHARE_MIN, CHANGED_MEMBERS_MIN / self.pool_size)


def check(history: History, times: RunTimes) -> LinkResult:
    """Fire if the churn, or the share of lost members, is clearly above its steady state."""
    shares = churn_share(history, times)
    steady = steady_range(shares, times)
    later_shares = samples_after_steady(shares, times)
    pool_size = steady_pool_size(history, times)
    if steady is None or not present_values(later_shares) or not pool_size:
        return LINK.result("unknown", "too few member samples")

    churn = _Churn(later_shares, steady.high, pool_size)
    fired_at_s = _fired_at_s(history, times, churn)

    evidence = _collect_evidence(history, times, pool_size)
    if fired_at_s is not None:
        evidence |= _explain_firing(history, times, pool_size, fired_at_s)
    if poison := Poison.from_history(history, times):
        return _judge_poison(poison, fired_at_s, evidence, steady.n)
    measurement = Measurement(LINK, steady, peak_value(later_shares), evidence)

    if fired_at_s is not None:
        recovered_at_s = _recovered_at_s(history, times, churn, fired_at_s)
        return measurement.fired(_fired_reason(measurement), fired_at_s, recovered_at_s)
    if not has_enough_samples(later_shares):
        return measurement.unknown("more than half of the member samples are missing")
    return measurement.quiet(
        f"fewer than {100 * churn.margin:.0f} % of a pool of {pool_size} "
        f"changed within {CHURN_WINDOW_S} s"
    )


def _judge_poison(
    poison: Poison, churned_at_s: float | None, evidence: dict[str, Any], steady_samples: int
) -> LinkResult:
    """Judge a pool with members of the stand-in. It may have churned before the first one came."""
    evidence |= poison.as_evidence()
    no_phantoms = SteadyRange(low=0, high=0, n=steady_samples)
    measurement = Measurement(_POISON_LINK, no_phantoms, evidence["phantoms_peak"], evidence)
    figures = describe_poison(evidence)

    poisoned_at_s = poison.began_at_s()
    if poisoned_at_s is None and churned_at_s is None:
        if evidence["counts_too_slow"]:
            return measurement.unknown(figures)
        return measurement.quiet(f"the pool was not poisoned: {figures}")

    if churned_at_s is None:
        measurement.rank_causes([EVICTION_LINK])  # Only evictions bring the stand-in's members.
    fired_at_s = min(at_s for at_s in (churned_at_s, poisoned_at_s) if at_s is not None)
    if poisoned_at_s is None:
        reason = f"{_describe_departures(evidence)}, but the pool was not poisoned: {figures}"
    else:
        reason = f"the pool was poisoned: {figures}"
    return measurement.fired(reason, fired_at_s, poison.ended_at_s(fired_at_s))


def churn_share(history: History, times: RunTimes) -> list[Sample]:
    """Return the share of the steady pool that changed state in the window before each sample."""
    pool_size = max(1, steady_pool_size(history, times))
    events = unplanned_member_changes(history)
    changes = sorted((event.at_s, str(event["member"])) for event in events)

    shares = []
    for alive in samples_of_real_pool(history, "members_alive"):
        if alive.value is None:
            shares.append(Sample(alive.at_s, None))
        else:
            changed = count_changed_members(changes, alive.at_s)
            shares.append(Sample(alive.at_s, changed / pool_size))
    return shares


def _fired_at_s(history: History, times: RunTimes, churn: _Churn) -> float | None:
    churn_threshold = churn.steady_share_max + churn.margin
    periods = periods_above(churn.later_shares, churn_threshold, CHURN_DURATION_S_MIN)

    lost = lost_share(history, times)
    lost_threshold = steady_peak(lost, times) + churn.margin
    later_lost = samples_after_steady(lost, times)
    periods += periods_above(later_lost, lost_threshold, CHURN_DURATION_S_MIN)
    return min((begin_s for begin_s, _ in periods), default=None)


def _recovered_at_s(
    history: History, times: RunTimes, churn: _Churn, fired_at_s: float
) -> float | None:
    """Return the time from which the churn and the false positives are back to normal.

    The lost share cannot show a recovery, because Consul lists a failed member for 72 h.
    """
    calm_share = churn.steady_share_max + churn.margin / 2
    recoveries_s = [recovery_time_s(churn.later_shares, calm_share, fired_at_s)]

    false_positives = history.samples("gossip_false_positives")
    later = samples_after_steady(false_positives, times)
    if present_values(later):
        allowed = steady_peak(false_positives, times) + FALSE_POSITIVES_ALLOWED
        recoveries_s.append(recovery_time_s(later, allowed, fired_at_s))
    return latest_time_s(recoveries_s)


def _fired_reason(measurement: Measurement) -> str:
    evidence = measurement.evidence
    members = pluralize(evidence["members_gone"], "member")
    if evidence["includes_replacements"]:
        members += " and replacements"
    return (
        f"{members} {_departure_verb(evidence)}, in a pool of {evidence['pool']:,}; "
        f"up to {100 * (measurement.peak or 0):.0f} % of it changed within {CHURN_WINDOW_S} s"
    )


def _explain_firing(
    history: History, times: RunTimes, pool_size: int, fired_at_s: float
) -> dict[str, Any]:
    """Return the evidence that only a fired link has: its causes, and which members were gone."""
    evidence: dict[str, Any] = {}
    faults = history.faults_with(Effect.AGENTS_LOST)
    names = {fault.name for fault in faults if fault.injected_s <= fired_at_s}
    if names:
        evidence["faults"] = sorted(names)
    evidence["explained_by"] = _causes_of_departures(history, times, fired_at_s)
    evidence["includes_replacements"] = _gone_includes_replacements(history, times, pool_size)
    return evidence


def _causes_of_departures(history: History, times: RunTimes, fired_at_s: float) -> list[int]:
    """Return the links that explain the departures up to the firing, the most frequent first."""
    until_s = fired_at_s + SAMPLE_TIME_TOLERANCE_S
    departures_by_link: Counter[int] = Counter()
    for change in member_changes(history):
        event = change.event
        if event["state"] not in GONE_STATES or not times.steady_end_s <= event.at_s <= until_s:
            continue
        if change.pod_change and change.pod_change.cause == "eviction":
            departures_by_link[EVICTION_LINK] += 1
        elif event["state"] == "failed" and event.get("living", True):
            # As far as is known, the agent's process was alive, but did not answer in time.
            departures_by_link[STARVATION_LINK] += 1
    return [link for link, _ in departures_by_link.most_common()]


def _gone_includes_replacements(history: History, times: RunTimes, pool_size: int) -> bool:
    """Return whether some of the gone members had only joined after the steady phase.

    That is so if more are gone than the pool had, or if the first change of one was to join.
    """
    first_states: dict[str, str] = {}
    for event in times.judged_events(history, "member_change"):
        first_states.setdefault(event["member"], event["state"])
    joined_later = {member for member, state in first_states.items() if state not in GONE_STATES}

    gone = gone_members(history, times)
    return len(gone) > pool_size or not gone.isdisjoint(joined_later)


def _collect_evidence(history: History, times: RunTimes, pool_size: int) -> dict[str, Any]:
    """Return the figures for the report. None of them decides the status."""

    def peak_of(series: str) -> float | None:
        return peak_after_steady(history.samples(series), times)

    changes = unplanned_member_changes(history)
    states = {event["state"] for event in changes if times.is_judged(event.at_s)}
    return {
        "pool": pool_size,
        "members_gone": len(gone_members(history, times)),
        "gone_states": sorted(states.intersection(GONE_STATES)),
        "gone_share_at_once_peak": peak_after_steady(gone_share(history, times), times),
        "joins_per_s_peak": peak_of("joins_per_s"),
        "false_positives_peak": peak_of("gossip_false_positives"),
        "queue_intent_peak": peak_of("serf_queue_intent"),
        "health_score_peak": peak_of("memberlist_health_score"),
        **_count_gossip_errors(history, times),
        # These are the false positives that any agent (FP), or only a healthy one (FP-), reports.
        "fp_any_peak": peak_of("gossip_fp"),
        "fp_minus_peak": peak_of("gossip_fp_minus"),
    }


def _count_gossip_errors(history: History, times: RunTimes) -> dict[str, int | None]:
    """Count the pool's errors after the steady phase, as one server sees them.

    A member is *dead* if it has no running process, and a *false positive* is a running member that
    is declared failed. `waves` is the most returns of a single member.
    """
    returns = [event for event in _rejoin_events(history) if times.is_judged(event.at_s)]
    returns_by_member = Counter(str(event["member"]) for event in returns)

    changes = times.judged_events(history, "member_change")
    failures = [event for event in changes if event["state"] == "failed"]

    # `living` says whether the member's process ran. If a run lacks it, these figures are unknown.
    returns_of_dead = [event for event in returns if event.get("living") is False]
    falsely_failed = [event["member"] for event in failures if event.get("living")]
    is_recorded = any("living" in event.fields for event in history.events_of("member_change"))
    return {
        "returns": len(returns),
        "members_returned": len(returns_by_member),
        "waves": max(returns_by_member.values(), default=0),
        "returns_of_dead_members": len(returns_of_dead) if is_recorded else None,
        "false_positive_events": len(falsely_failed) if is_recorded else None,
        "members_falsely_failed": len(set(falsely_failed)) if is_recorded else None,
    }


def _rejoin_events(history: History) -> Iterator[Event]:
    once_gone: set[str] = set()
    for event in history.events_of("member_change"):
        if event["state"] in GONE_STATES:
            once_gone.add(event["member"])
        elif event["state"] == "alive" and event["member"] in once_gone:
            yield event


def _describe_churn(result: LinkResult, _: RunTimes) -> str:
    if not was_poisoned(result):
        return _describe_departures(result.evidence)

    phantoms = pluralize(result.evidence["phantoms_peak"], "stale member")
    return f"Consul's gossip pool was poisoned with up to {phantoms}"


def _describe_departures(evidence: Mapping[str, Any]) -> str:
    gone = evidence["members_gone"]
    verb = _departure_verb(evidence)

    # With their replacements, more members can be gone than the pool had.
    if evidence["includes_replacements"]:
        return f"{gone} gossip members and replacements {verb}"
    return f"{gone} of {evidence['pool']} gossip members {verb}"


def _departure_verb(evidence: Mapping[str, Any]) -> str:
    """Return "failed", "left", or "failed or left"."""
    return " or ".join(evidence.get("gone_states") or GONE_STATES)


LINK = Link(
    number=GOSSIP_LINK,
    title="Gossip churns",
    short="gossip",
    measure=f"members that failed, left or joined in the last {CHURN_WINDOW_S} s, "
    "as a share of the steady pool",
    unit="share",
    causes=(STARVATION_LINK, EVICTION_LINK),
    sources=("members_alive", "members_failed", "stand_in_members_total", "gossip_deaths_dropped"),
    shown_by=("member_change", "members_failed", "members_left", "joins_per_s"),
    shown_if={"gossip_phantoms": shows_phantoms, "gossip_deaths_dropped": shows_dropped_deaths},
    check=check,
    describe=_describe_churn,
)
_POISON_LINK = replace(
    LINK,
    title="Gossip poisoned",
    measure="members that a Consul server lists as alive although they are gone",
    unit="members",
)
