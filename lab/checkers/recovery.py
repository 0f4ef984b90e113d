"""Judges whether and when the platform recovered, counted from the operator's first action.

The platform has recovered once every `Requirement` has been met for `recovery_stable_s`. That is:
the faults are healed, all shed load is back, all nodes are Ready, all pods run, none is
terminating, and Consul's servers answer. Each step of the cascade (*link*) from the loss of nodes
on must also be back in its steady range. The runner applies the same rule to end a run early.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.actions import ActionResult, action_results
from lab.checkers.links.link_numbers import KAFKA_LINK, is_platform_link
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


class Requirement(NamedTuple):
    """Holds one requirement for a recovery, and since when it has been met, if it is."""

    problem: str  # What is wrong while it is not met, as in "nodes were NotReady".
    met_since_s: float | None
    is_gap: bool = False  # The problem is a gap in the measurements, so the recovery is unknown.
    is_link: bool = False  # `problem` only names a link, so that one phrase can list them all.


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
        return any(action.started_at_s is not None for action in self.actions)


def judge_recovery(
    history: History,
    links: Sequence[LinkResult],
    requests: Sequence[LoadRequest] | None,
    lost_lines: int | None,
) -> Recovery | None:
    """Return the recovery if the experiment is about it, or if the run ended early."""
    experiment = history.experiment
    has_operator = experiment.runbook or experiment.hold
    if has_operator or experiment.expected.recovery or _ended_by_recovery(history):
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

    # The status uses only what the runner saw, so that both agree.
    requirements = platform_requirements(judged_history, times) + link_requirements(links)
    stable_s = history.experiment.recovery_stable_s
    recovered_s = recovered_at_s(requirements, times.end_s, stable_s)
    status, reason = _status_and_reason(requirements, links, times.end_s, stable_s)

    # The report on the actions uses the whole history, because an effect can be measured late.
    fired = [result for result in links if result.status == "fired"]
    actions = action_results(history, fired_links=[result.link for result in fired])
    starts_s = [action.started_at_s for action in actions if action.started_at_s is not None]
    from_s = min(starts_s, default=times.from_release_s)

    until_s = times.end_s if recovered_s is None else recovered_s
    user_requests = requests_of_users(requests or (), (from_s, until_s))
    return Recovery(
        status=status,
        reason=reason,
        counted_from_s=from_s,
        after_s=_lag_s(from_s, recovered_s),
        watched_s=round(max(0.0, times.end_s - from_s), 1),
        stable_s=stable_s,
        ended_early=_ended_by_recovery(history),
        links=list(_link_recoveries(fired, from_s)),
        actions=actions,
        requests=None if requests is None else len(user_requests),
        requests_failed=None if requests is None else count_failed(user_requests),
        lost_lines=lost_lines,
    )


def _lag_s(from_s: float, at_s: float | None) -> float | None:
    return None if at_s is None else round(max(0.0, at_s - from_s), 1)


def _link_recoveries(fired: Sequence[LinkResult], from_s: float) -> Iterator[LinkRecovery]:
    for result in fired:
        # Kafka's outage is the fault itself, and the metastable link only sums up the others.
        if result.link not in (KAFKA_LINK, METASTABLE_LINK):
            after_s = _lag_s(from_s, result.recovered_at_s)
            yield LinkRecovery(link=result.link, title=result.title, after_s=after_s)


def _status_and_reason(
    requirements: Sequence[Requirement], links: Sequence[LinkResult], end_s: float, stable_s: float
) -> tuple[RecoveryStatus, str]:
    steady_since_s = _all_met_since_s(requirements)
    if steady_since_s is None:
        unmet = [requirement for requirement in requirements if requirement.met_since_s is None]
        problems = _describe_problems(unmet)
        if all(requirement.is_gap for requirement in unmet):
            return "unknown", f"at the end, {problems}"
        return "not recovered", f"at the end, {problems}"

    steady_s = end_s - steady_since_s
    if steady_s < stable_s:
        reason = f"it was steady at full load only for the last {steady_s:.0f} s"
        return "unknown", f"{reason}, and {stable_s:g} s are needed"

    reason = f"it stayed steady at full load for {steady_s:.0f} s"
    platform = [result for result in links if is_platform_link(result.link)]
    unknown = [f"link {result.link}" for result in platform if result.status == "unknown"]
    if unknown:
        reason += f", but {join_with_and(unknown)} could not be judged"
    return "recovered", reason


def _describe_problems(unmet: Sequence[Requirement]) -> str:
    problems = [requirement.problem for requirement in unmet if not requirement.is_link]
    if links := [requirement.problem for requirement in unmet if requirement.is_link]:
        state = "was out of its" if len(links) == 1 else "were out of their"
        problems.append(f"{join_with_and(links)} {state} steady range")
    return join_with_and(problems)


def recovered_at_s(
    requirements: Sequence[Requirement], end_s: float, stable_s: float
) -> float | None:
    """Return since when all requirements have been met, if that has lasted for `stable_s`."""
    since_s = _all_met_since_s(requirements)
    return since_s if since_s is not None and end_s - since_s >= stable_s else None


def _all_met_since_s(requirements: Sequence[Requirement]) -> float | None:
    """Return when the last requirement was met, or None if any is not met."""
    return latest_time_s([requirement.met_since_s for requirement in requirements])


def platform_requirements(history: History, times: RunTimes) -> list[Requirement]:
    """Return the requirements that are quick to check, because they need no results of links."""
    # The recovery phase begins when no more faults are planned.
    faults_over_s = times.from_release_s if history.phase_span_s("recovery") else None
    return [
        Requirement("the faults were not over", faults_over_s),
        *_health_requirements(history, times),
        *_full_load_requirements(history),
    ]


def _health_requirements(history: History, times: RunTimes) -> Iterator[Requirement]:
    """Yield a requirement for each health series, except those that the run does not probe."""
    pods = history.experiment.workload.pods
    # Each row has a problem, its series, the target that the probe records, and a test of a value.
    # A missing value is never healthy, so for Consul, any latency passes and no answer fails.
    health_series: list[tuple[str, str, str, Callable[[float], bool]]] = [
        ("nodes were NotReady", "nodes_not_ready", "cluster", lambda count: count == 0),
        ("pods were missing", "pods_running", "lab", lambda count: count >= pods),
        ("pods were terminating", "pods_terminating", "lab", lambda count: count == 0),
        ("Consul's servers did not answer", "consul_read_ms", "servers", lambda _: True),
    ]
    for problem, series, target, is_healthy in health_series:
        if history.should_have(series) and describe_gaps_at_end(history, times, series):
            yield Requirement(f"{series} was not measured", met_since_s=None, is_gap=True)
        elif samples := history.samples(series, target):
            later = samples_after_steady(samples, times)
            steady_tail = trailing_samples(later, times.steady_end_s, is_healthy)
            yield Requirement(problem, steady_tail[0].at_s if steady_tail else None)


def _full_load_requirements(history: History) -> list[Requirement]:
    """Require that each action that shed load was undone. Of repeated ones, the last counts."""
    ended_at_s = {}
    for result in action_results(history):
        action_class = OPERATOR_ACTIONS.get(result.action)
        sheds_load = action_class is not None and issubclass(action_class, LoadShedding)
        if sheds_load and result.started_at_s is not None:
            ended_at_s[result.action] = result.ended_at_s
    return [Requirement(f"{name} was still in place", at_s) for name, at_s in ended_at_s.items()]


def link_requirements(links: Sequence[LinkResult]) -> list[Requirement]:
    """Require a recovery of each platform link that fired, or was not measured at the end."""
    requirements = []
    for result in links:
        if not is_platform_link(result.link):
            continue

        name = f"link {result.link} ({result.title})"
        if UNSEEN_AT_END in result.evidence:
            requirements.append(Requirement(f"{name} was not measured", None, is_gap=True))
        elif result.status == "fired":
            requirements.append(Requirement(name, result.recovered_at_s, is_link=True))
    return requirements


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


def _ended_by_recovery(history: History) -> bool:
    return history.first_event("recovery", state="ended early") is not None


def was_stopped_early(history: History) -> bool:
    """Return whether the `stop_early` option ended the run, possibly before any recovery."""
    events = history.events_of("recovery")
    return any(event.reason_code == ReasonCode.STOPPED_EARLY for event in events)
