"""Judges whether and when the platform recovered, counted from the first action.

The platform has recovered once all of this has been true for `recovery_stable_s`: the faults are healed, all shed load is back, every link
from 3 on is in its steady range, all nodes are Ready, all pods run, none is terminating, and Consul's servers answer.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.actions import ActionResult, action_results
from lab.checkers.links.metastable import LINK_NUMBER, LINKS_THAT_MUST_RECOVER
from lab.checkers.result import LinkResult, VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import samples_after_steady, trailing_samples
from lab.checkers.sight import UNSEEN_AT_END, describe_gaps_at_end
from lab.core.formatting import join_with_and
from lab.core.reasons import ReasonCode
from lab.core.requests import LoadRequest
from lab.faults.operator_action import LoadShedding
from lab.faults.table import OPERATOR_ACTIONS
from lab.history.history import History


class Problem(NamedTuple):
    """Describes what can stand in the way of a recovery. A problem that is a gap in the measurements does not rule one out."""

    clause: str
    is_gap: bool = False


Conditions = Mapping[Problem, float | None]
"""This maps each possible problem to the time since which it has been absent, or to None if it is present at the end."""


class LinkRecovery(VerdictPart):
    """Says when a fired link was back in its steady range."""

    link: int
    title: str
    after_s: float | None = Field(description="seconds after counted_from_s; 0 if it was back before, null if it never was")


class Recovery(VerdictPart):
    """Says whether and when the platform was steady again at full load."""

    status: Literal["recovered", "not recovered", "unknown"]
    reason: str
    counted_from_s: float = Field(description="start of the first action on the run clock; without one, the heal of the last fault")
    after_s: float | None = Field(description="seconds from counted_from_s until the platform was steady for good; null if it was not")
    watched_s: float = Field(description="seconds from counted_from_s until the end of the run")
    stable_s: float = Field(description="time for which the platform had to stay steady at full load")
    ended_early: bool
    links: list[LinkRecovery]
    actions: list[ActionResult]
    requests: int | None = Field(description="users' requests from counted_from_s until the recovery, or else the end of the run")
    requests_failed: int | None
    lost_lines: int | None = Field(description="log lines lost in the whole run; the cost of a runbook is the difference to its control")

    @property
    def has_acted(self) -> bool:
        """Return whether any action started."""
        return any(action.started_at_s is not None for action in self.actions)


def events_until_early_end(history: History) -> History:
    """Return the history as the runner saw it when it ended the run because of a recovery, or else the whole history.

    The links are judged on these events, so that the verdict agrees with the runner.
    """
    ended = history.first_event("recovery", state="ended early")
    if ended is None or not isinstance(last_seq := ended.get("judged_seq"), int):
        return history
    return History([event for event in history.events if event.seq <= last_seq])


def platform_conditions(history: History, times: RunTimes) -> Conditions:
    """Return the conditions that need no judgement of the links, which takes much longer."""
    pods = history.experiment.workload.pods
    checks: tuple[tuple[str, str, str, Callable[[float], bool]], ...] = (
        ("nodes were NotReady", "nodes_not_ready", "cluster", lambda nodes: nodes == 0),
        ("pods were missing", "pods_running", "lab", lambda running: running >= pods),
        ("pods were terminating", "pods_terminating", "lab", lambda terminating: terminating == 0),
        ("Consul's servers did not answer", "consul_read_ms", "servers", lambda _: True),
    )
    conditions = {Problem("the faults were not over"): times.from_release_s if history.phase_span_s("recovery") else None}
    for problem, series, target, is_steady in checks:
        samples = history.samples(series, target)
        if history.should_have(series) and describe_gaps_at_end(history, times, series):
            conditions[Problem(f"{series} was not measured", is_gap=True)] = None
        elif samples:
            later = samples_after_steady(samples, times)
            good = trailing_samples(later, times.steady_end_s, is_steady)
            conditions[Problem(problem)] = good[0].at_s if good else None
    for action in action_results(history, {}):
        if action.started_at_s is not None and issubclass(OPERATOR_ACTIONS.get(action.action, object), LoadShedding):
            conditions[Problem(f"{action.action} was still in place")] = action.ended_at_s
    return conditions


def link_conditions(links: Sequence[LinkResult]) -> Conditions:
    """Return a condition for each link that must recover, if it has fired or was not measured at the end."""
    conditions: dict[Problem, float | None] = {}
    for link in (link for link in links if link.link in LINKS_THAT_MUST_RECOVER):
        if UNSEEN_AT_END in link.evidence:
            conditions[Problem(f"link {link.link} ({link.title}) was not measured", is_gap=True)] = None
        elif link.status == "fired":
            conditions[Problem(f"link {link.link} ({link.title}) was out of its steady range")] = link.recovered_at_s
    return conditions


def recovered_at_s(conditions: Conditions, end_s: float, stable_s: float) -> float | None:
    """Return the time since which all conditions have held, or None if that is less than `stable_s` before `end_s`."""
    since_s = max(math.inf if at_s is None else at_s for at_s in conditions.values())
    return since_s if end_s - since_s >= stable_s else None


def judge_recovery(
    history: History, links: Sequence[LinkResult], requests: Sequence[LoadRequest] | None, lost_lines: int | None
) -> Recovery | None:
    """Return the recovery of a run that has a runbook, was held, or ended early. Return None for any other run."""
    is_reported = history.experiment.runbook or history.experiment.hold or _ended_early(history)
    return measure_recovery(history, links, requests, lost_lines) if is_reported else None


def measure_recovery(
    history: History, links: Sequence[LinkResult], requests: Sequence[LoadRequest] | None = None, lost_lines: int | None = None
) -> Recovery | None:
    """Return the recovery of any run, or None if its steady phase never ended."""
    judged = events_until_early_end(history)
    if (times := RunTimes.from_history(judged)) is None:
        return None
    fired = [link for link in links if link.status == "fired"]
    actions = action_results(history, {link.link: link.fired_at_s or 0.0 for link in fired})
    from_s = min((action.started_at_s for action in actions if action.started_at_s is not None), default=times.from_release_s)
    conditions, stable_s = {**platform_conditions(judged, times), **link_conditions(links)}, history.experiment.recovery_stable_s
    back_s = recovered_at_s(conditions, times.end_s, stable_s)
    status, reason = _status_and_reason(conditions, links, times.end_s, stable_s)
    until_s = times.end_s if back_s is None else back_s
    users = None if requests is None else [request for request in requests if request.by_user and from_s <= request.at_s < until_s]

    def after_s(at_s: float | None) -> float | None:
        return None if at_s is None else round(max(0.0, at_s - from_s), 1)

    return Recovery(
        status=status,
        reason=reason,
        counted_from_s=from_s,
        after_s=after_s(back_s),
        watched_s=after_s(times.end_s) or 0.0,
        stable_s=stable_s,
        ended_early=_ended_early(history),
        links=[
            LinkRecovery(link=link.link, title=link.title, after_s=after_s(link.recovered_at_s))
            for link in fired
            if link.link not in (0, LINK_NUMBER)
        ],
        actions=actions,
        requests=None if users is None else len(users),
        requests_failed=None if users is None else sum(request.failed for request in users),
        lost_lines=lost_lines,
    )


def _ended_early(history: History) -> bool:
    return history.first_event("recovery", state="ended early") is not None


def was_stopped_early(history: History) -> bool:
    """Return whether `stop_early` ended the run. If that was during the failure, the run says nothing about a recovery."""
    return any(event.reason_code == ReasonCode.STOPPED_EARLY for event in history.events_of("recovery"))


def _status_and_reason(
    conditions: Conditions, links: Sequence[LinkResult], end_s: float, stable_s: float
) -> tuple[Literal["recovered", "not recovered", "unknown"], str]:
    if problems := [problem for problem, since_s in conditions.items() if since_s is None]:
        is_unseen = all(problem.is_gap for problem in problems)
        return "unknown" if is_unseen else "not recovered", f"at the end, {join_with_and([problem.clause for problem in problems])}"
    steady_s = end_s - max(since_s or 0.0 for since_s in conditions.values())
    if steady_s < stable_s:
        return "unknown", f"it was steady at full load only for the last {steady_s:.0f} s, and {stable_s:g} s are needed"
    unknown = [f"link {link.link}" for link in links if link.status == "unknown" and link.link in LINKS_THAT_MUST_RECOVER]
    caveat = f", but {join_with_and(unknown)} could not be judged" if unknown else ""
    return "recovered", f"it stayed steady at full load for {steady_s:.0f} s{caveat}"
