"""Judges whether and when the platform recovered, counted from the operator's first action.

The platform has recovered once no `Problem` has been present for `recovery_stable_s`. That means:
the faults are healed, all shed load is back, all nodes are Ready, all pods run, none is
terminating, and Consul's servers answer. Each step of the cascade (*link*) from the loss of nodes
on must also be back in its steady range. The runner applies the same conditions to end a run early.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.actions import ActionResult, action_results
from lab.checkers.links.link_numbers import KAFKA_LINK
from lab.checkers.links.metastable import LINKS_THAT_MUST_RECOVER
from lab.checkers.requests import count_failed, requests_of_users
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import latest_time_s, samples_after_steady, trailing_samples
from lab.checkers.sight import UNSEEN_AT_END, describe_gaps_at_end
from lab.core.formatting import join_with_and
from lab.core.reasons import ReasonCode
from lab.core.requests import LoadRequest
from lab.experiments.links import METASTABLE_LINK
from lab.faults.operator_action import LoadShedding
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import History

RecoveryStatus = Literal["recovered", "not recovered", "unknown"]


class Problem(NamedTuple):
    """Describes what can stand in the way of a recovery, as in "nodes were NotReady".

    A problem that is only a gap in the measurements leaves the recovery unknown.
    """

    clause: str
    is_gap: bool = False


Conditions = Mapping[Problem, float | None]
"""Maps each possible problem to the time since which it has been absent, or to None if it lasts."""


class _Health(NamedTuple):
    """Declares a problem that is absent while the values of one series and target are steady."""

    clause: str
    series: str
    target: str
    is_steady: Callable[[float], bool]


class LinkRecovery(VerdictPart):
    """Says when a fired link was back in its steady range."""

    link: int
    title: str
    after_s: float | None = Field(
        description="seconds after counted_from_s; 0 if it was back before, null if it never was"
    )


class Recovery(VerdictPart):
    """Says whether and when the platform was steady again at full load."""

    status: RecoveryStatus
    reason: str
    counted_from_s: float = Field(
        description="start of the first action on the run clock; "
        "without one, the heal of the last fault"
    )
    after_s: float | None = Field(
        description="seconds from counted_from_s until the platform was steady for good; "
        "null if it was not"
    )
    watched_s: float = Field(description="seconds from counted_from_s until the end of the run")
    stable_s: float = Field(
        description="time for which the platform had to stay steady at full load"
    )
    ended_early: bool
    links: list[LinkRecovery]
    actions: list[ActionResult]
    requests: int | None = Field(
        description="users' requests from counted_from_s until the recovery, "
        "or else the end of the run"
    )
    requests_failed: int | None
    lost_lines: int | None = Field(
        description="log lines lost in the whole run; "
        "the cost of a runbook is the difference to its control"
    )

    @property
    def has_acted(self) -> bool:
        """Return whether any action started."""
        return any(action.started_at_s is not None for action in self.actions)


def judge_recovery(
    history: History,
    links: Sequence[LinkResult],
    requests: Sequence[LoadRequest] | None,
    lost_lines: int | None,
) -> Recovery | None:
    """Return the recovery if the run has a runbook, waited for actions by hand, or ended early."""
    if history.experiment.runbook or history.experiment.hold or _ended_early(history):
        return measure_recovery(history, links, requests, lost_lines)
    return None


def measure_recovery(
    history: History,
    links: Sequence[LinkResult],
    requests: Sequence[LoadRequest] | None = None,
    lost_lines: int | None = None,
) -> Recovery | None:
    """Return the recovery of any run, or None if its steady phase never ended."""
    judged_history = events_until_early_end(history)
    times = RunTimes.from_history(judged_history)
    if times is None:
        return None

    fired = [link for link in links if link.status == "fired"]
    actions = action_results(history, fired_links=[link.link for link in fired])
    starts_s = [action.started_at_s for action in actions if action.started_at_s is not None]
    from_s = min(starts_s, default=times.from_release_s)

    conditions = all_conditions(judged_history, times, links)
    stable_s = history.experiment.recovery_stable_s
    recovered_s = recovered_at_s(conditions, times.end_s, stable_s)
    status, reason = _status_and_reason(conditions, links, times.end_s, stable_s)

    until_s = times.end_s if recovered_s is None else recovered_s
    user_requests = requests_of_users(requests or (), (from_s, until_s))
    link_recoveries = [
        LinkRecovery(link=link.link, title=link.title, after_s=_lag_s(from_s, link.recovered_at_s))
        for link in fired
        if link.link not in (KAFKA_LINK, METASTABLE_LINK)
    ]
    return Recovery(
        status=status,
        reason=reason,
        counted_from_s=from_s,
        after_s=_lag_s(from_s, recovered_s),
        watched_s=round(max(0.0, times.end_s - from_s), 1),
        stable_s=stable_s,
        ended_early=_ended_early(history),
        links=link_recoveries,
        actions=actions,
        requests=None if requests is None else len(user_requests),
        requests_failed=None if requests is None else count_failed(user_requests),
        lost_lines=lost_lines,
    )


def _lag_s(from_s: float, at_s: float | None) -> float | None:
    return None if at_s is None else round(max(0.0, at_s - from_s), 1)


def _status_and_reason(
    conditions: Conditions, links: Sequence[LinkResult], end_s: float, stable_s: float
) -> tuple[RecoveryStatus, str]:
    lasting = [problem for problem, since_s in conditions.items() if since_s is None]
    if lasting:
        clauses = join_with_and([problem.clause for problem in lasting])
        if all(problem.is_gap for problem in lasting):
            return "unknown", f"at the end, {clauses}"
        return "not recovered", f"at the end, {clauses}"

    steady_s = end_s - max(since_s or 0.0 for since_s in conditions.values())
    if steady_s < stable_s:
        reason = f"it was steady at full load only for the last {steady_s:.0f} s"
        return "unknown", f"{reason}, and {stable_s:g} s are needed"

    reason = f"it stayed steady at full load for {steady_s:.0f} s"
    platform = [link for link in links if link.link in LINKS_THAT_MUST_RECOVER]
    unknown = [f"link {link.link}" for link in platform if link.status == "unknown"]
    if unknown:
        reason += f", but {join_with_and(unknown)} could not be judged"
    return "recovered", reason


def recovered_at_s(conditions: Conditions, end_s: float, stable_s: float) -> float | None:
    """Return since when all problems have been absent, if that has lasted for `stable_s`."""
    since_s = latest_time_s(list(conditions.values()))
    return since_s if since_s is not None and end_s - since_s >= stable_s else None


def all_conditions(
    history: History, times: RunTimes, links: Sequence[LinkResult]
) -> dict[Problem, float | None]:
    """Return the conditions of both the platform and the links."""
    return {**platform_conditions(history, times), **link_conditions(links)}


def platform_conditions(history: History, times: RunTimes) -> Conditions:
    """Return the conditions that are quick to check, because they need no results of links."""
    faults_over_s = times.from_release_s if history.phase_span_s("recovery") else None
    conditions = {Problem("the faults were not over"): faults_over_s}

    for check in _health_checks(history.experiment.workload.pods):
        samples = history.samples(check.series, check.target)
        if history.should_have(check.series) and describe_gaps_at_end(history, times, check.series):
            conditions[Problem(f"{check.series} was not measured", is_gap=True)] = None
        elif samples:
            later = samples_after_steady(samples, times)
            steady_tail = trailing_samples(later, times.steady_end_s, check.is_steady)
            conditions[Problem(check.clause)] = steady_tail[0].at_s if steady_tail else None

    for action in action_results(history):
        action_class = OPERATOR_ACTIONS.get(action.action)
        sheds_load = action_class is not None and issubclass(action_class, LoadShedding)
        if sheds_load and action.started_at_s is not None:
            conditions[Problem(f"{action.action} was still in place")] = action.ended_at_s
    return conditions


def _health_checks(pods: int) -> list[_Health]:
    return [
        _Health("nodes were NotReady", "nodes_not_ready", "cluster", lambda count: count == 0),
        _Health("pods were missing", "pods_running", "lab", lambda count: count >= pods),
        _Health("pods were terminating", "pods_terminating", "lab", lambda count: count == 0),
        # Any latency is steady, because a read without an answer has no value.
        _Health("Consul's servers did not answer", "consul_read_ms", "servers", lambda _: True),
    ]


def link_conditions(links: Sequence[LinkResult]) -> Conditions:
    """Return a condition for each platform link that has fired, or was not measured at the end."""
    conditions: dict[Problem, float | None] = {}
    for link in links:
        if link.link not in LINKS_THAT_MUST_RECOVER:
            continue

        name = f"link {link.link} ({link.title})"
        if UNSEEN_AT_END in link.evidence:
            conditions[Problem(f"{name} was not measured", is_gap=True)] = None
        elif link.status == "fired":
            conditions[Problem(f"{name} was out of its steady range")] = link.recovered_at_s
    return conditions


def events_until_early_end(history: History) -> History:
    """Return the history as the runner saw it when it ended the run because of a recovery.

    The links are judged on these events, so that the verdict agrees with the runner. For a run that
    did not end early, this is the whole history.
    """
    ended = history.first_event("recovery", state="ended early")
    last_seq = ended.get("judged_seq") if ended else None
    if not isinstance(last_seq, int):
        return history
    return History([event for event in history.events if event.seq <= last_seq])


def _ended_early(history: History) -> bool:
    return history.first_event("recovery", state="ended early") is not None


def was_stopped_early(history: History) -> bool:
    """Return whether the `stop_early` option ended the run, possibly before any recovery."""
    events = history.events_of("recovery")
    return any(event.reason_code == ReasonCode.STOPPED_EARLY for event in events)
