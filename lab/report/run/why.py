"""Explains an event by its chain of recorded causes, back to the step of the timeline that started it.

Steps, faults and load have exact causes. For events of the cluster, the cause is the latest earlier event on the same object
(`lab.history.causes`), which is likely but not proven. If that is Kafka's return, the log lines that waited for it are named in between.
"""

import bisect
import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.log_flood import BACKLOG_BYTES_MIN, broker_heal_events
from lab.checkers.links.table import LINKS
from lab.checkers.node_losses import find_node_losses
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import offset, seconds, short_node
from lab.core.screen import shorten
from lab.history.history import Event, History
from lab.report.events import describe_event
from lab.report.run.chain import name_preceding_link
from lab.report.run.pod_moves import describe_losses

EVENT_DELAY_S_MAX = 1.0
"""A change and the Kubernetes event about it arrive within this time of each other, in any order."""
FIRST_EFFECT_LINK = 2
LAB_EVENT_KINDS = {"run", "phase", "step", "fault", "action", "locust"}
BACKLOG_SERIES = "log_backlog_bytes"


EVIDENCE_DELAY_S_MAX = 30.0
"""The sample that shows a link comes at most this long after it fired, which is three intervals of the slowest probe."""


TIME_TOLERANCE_S = 1e-3


@dataclass(frozen=True, slots=True)
class Explanation:
    """An explanation answers one question of `lab why`.

    Args:
        question: what was asked about.
        answer: from the checkers; empty for a single event.
        path: from the event back to its first cause; empty if no event shows it.
    """

    question: str
    answer: str
    path: Sequence[Event]


def cause_chain(history: History, event: Event) -> list[Event]:
    """Return `event` and its chain of causes, back to a step of the timeline or the start of the run."""
    events = [event]
    while events[-1].cause is not None and not _is_step_begin(events[-1]):
        earlier = _cause_via_backlog(history, events[-1]) or event_by_seq(history, events[-1].cause)
        if earlier is None or earlier.seq >= events[-1].seq:  # A damaged history could have a loop.
            break
        events.append(earlier)
    return events


def _cause_via_backlog(history: History, event: Event) -> Event | None:
    """Return the cause of a node's problem that began with Kafka's return: backlog, then starvation, then loss.

    Return None for all other events, and if a synthetic log burst has started since.
    """
    healed = next((earlier for earlier in reversed(broker_heal_events(history)) if earlier.seq < event.seq), None)
    newest = None if event.cause is None else event_by_seq(history, event.cause)
    if healed is None or newest is None or not {healed.seq, healed.cause} & {newest.seq, newest.cause}:
        return None
    if event.kind == "node" and event["ready"] != "True":
        return _first_sample(reversed(_events_between(history, healed, event)), "lease_gap_s", event["node"])
    if event.kind != "sample":
        return None
    if event["series"] == BACKLOG_SERIES:
        return healed
    backlog = (
        _first_sample(_events_between(history, healed, event), BACKLOG_SERIES, event["target"])
        if event["series"] in LINKS[2].shown_if
        else None
    )
    return backlog if backlog and (backlog["value"] or 0) >= BACKLOG_BYTES_MIN else None


def _events_between(history: History, first: Event, last: Event) -> Sequence[Event]:
    """Return the events from `first` up to, but without, `last`."""
    begin, end = (bisect.bisect_left(history.events, event.seq, key=lambda event: event.seq) for event in (first, last))
    return history.events[begin:end]


def _first_sample(events: Iterable[Event], series: str, target: str) -> Event | None:
    return next((event for event in events if event.kind == "sample" and event["series"] == series and event["target"] == target), None)


def event_by_seq(history: History, seq: int) -> Event | None:
    """Return the event with this number, or None."""
    place = bisect.bisect_left(history.events, seq, key=lambda event: event.seq)
    return history.events[place] if place < len(history.events) and history.events[place].seq == seq else None


def explain_link(history: History, verdict: Verdict, number: int) -> Explanation:
    """Explain why a link fired, or say that it did not.

    Raises:
        Refused: there is no such link.
    """
    result = next((link for link in verdict.links if link.link == number), None)
    if result is None:
        choices = ", ".join(f"link{link.link}" for link in verdict.links)
        raise Refused(f"explain link {number}", "this run has no result for it", f"choose one of {choices}")
    question = f"link {number}, {result.title}"
    if result.fired_at_s is None:
        return Explanation(question, f"{'not judged' if result.status == 'unknown' else 'did not fire'}: {result.reason}", ())
    shown = evidence_event(history, result) or _evidence_of_cause(history, verdict, result)
    answer = f"fired at {offset(result.fired_at_s - IncidentClock.from_history(history).zero_s, 1)}"
    if result.after is not None:
        answer += f", {result.lag_s or 0:.1f} s after {name_preceding_link(result, verdict.links)} ({verdict.link(result.after).title})"
    answer += f": {result.reason}"
    if shown and (late_s := shown.at_s - result.fired_at_s) > EVENT_DELAY_S_MAX:
        answer += f". A link dates from its onset; the first sample that proves it came {seconds(late_s)} later"
    return Explanation(question, answer, _path_through_links(history, verdict, result, shown) if shown else ())


def _path_through_links(history: History, verdict: Verdict, result: LinkResult, shown: Event) -> list[Event]:
    """Return the causes of a link's evidence. If they jump straight to a step of the lab, follow the link that preceded this one."""
    path = cause_chain(history, shown)
    if result.after is None or result.after < FIRST_EFFECT_LINK or any(event.kind not in LAB_EVENT_KINDS for event in path[1:]):
        return path
    cause = verdict.link(result.after)
    if cause.link >= result.link or (earlier := evidence_event(history, cause)) is None:
        return path
    return [*([] if earlier is shown else [shown]), *_path_through_links(history, verdict, cause, earlier)]


def answer_question(history: History, verdict: Verdict, question: str) -> Explanation:
    """Explain an event (`4420`, `#4420`), a link (`link3`), or the first problem of a node, a pod or a member.

    Raises:
        Refused: there is nothing with this name.
    """
    if question.lower().startswith("link") and question[4:].strip().isdigit():
        return explain_link(history, verdict, int(question[4:]))
    if question.removeprefix("#").isdigit():
        event = event_by_seq(history, int(question.removeprefix("#")))
        if event is None:
            raise Refused(f"explain event {question}", f"the history has events 0 to {len(history.events) - 1}", "choose one of them")
        return Explanation(f"event {event.seq}", "", cause_chain(history, event))
    event = _first_problem(history, question)
    if event is None:
        raise Refused(f"explain {question}", "the history has no problem of an object with this name", "lab why RUN lists what you can ask")
    return Explanation(f"the first problem of {question}", "", cause_chain(history, event))


def explanation_lines(answer: Explanation, origin_s: float) -> list[str]:
    """Format the explanation as text, each event with its cause below it. Times count from `origin_s`."""
    width = max((len(str(event.seq)) for event in answer.path), default=0)
    head = [f"{answer.question}: {answer.answer}" if answer.answer else f"{answer.question}:"]
    rows = [f"  {f'#{event.seq}':>{width + 1}} {offset(event.at_s - origin_s, 1):>11}  {describe_event(event)}" for event in answer.path]
    return [*head, *(rows or ["  (no event of the history shows it)"])]


def overview_lines(history: History, verdict: Verdict, columns: int) -> Iterator[str]:
    """Yield two lines for each link that fired: when and after which link, and the first event that shows it."""
    clock = IncidentClock.from_history(history)
    yield clock.note
    for result in (result for result in verdict.links if result.status == "fired"):
        answer = explain_link(history, verdict, result.link)
        yield shorten(f"{answer.question}: {answer.answer.partition(': ')[0]}", columns)
        yield shorten(explanation_lines(answer, clock.zero_s)[1], columns)


def pod_move_lines(history: History, question: str | None) -> list[str]:
    """Tell which pods moved where and which nodes were lost after them, unless the question is about something else."""
    losses = find_node_losses(history)
    topics = {"link3", "link4", *(name for loss in losses for name in (loss.node, short_node(loss.node)))}
    if not losses or not (question is None or question.lower().replace(" ", "") in topics):
        return []
    lines = describe_losses(losses, IncidentClock.from_history(history).zero_s)
    return ["Lost nodes and their pods, in order of time:", *(f"  {line}" for line in lines)]


CAUSE_CAVEAT = (
    "Each line was caused by the one below it. For steps, faults and load this is certain; for events of the cluster, "
    "the latest earlier event on the same object or the preceding link is shown, which is likely but not proven."
)
"""This note is printed below every explanation."""


def _is_step_begin(event: Event) -> bool:
    return event.kind == "step" and event.get("state") == "begin"


def _evidence_of_cause(history: History, verdict: Verdict, result: LinkResult) -> Event | None:
    """Return the evidence of the link's cause. Link 10 needs this, because it is judged from the other links."""
    return None if result.after is None else evidence_event(history, verdict.link(result.after))


def _first_problem(history: History, name: str) -> Event | None:
    """Return the first problem of an object. The change itself is preferred to the Kubernetes event about it."""
    problems = list(_problem_events(history, name))
    changes = (event for event in problems if event.kind != "kube_event" and event.at_s <= problems[0].at_s + EVENT_DELAY_S_MAX)
    return next(changes, problems[0] if problems else None)


def _problem_events(history: History, name: str) -> Iterator[Event]:
    times = RunTimes.from_history(history)
    since_s = times.steady_end_s if times else 0.0
    for event in history.events:
        names = [str(event.get(key, "")).rpartition("/")[2] for key in ("node", "pod", "member", "object")]
        own = {"node": names[0], "pod": names[1], "member_change": names[2], "kube_event": names[3]}.get(event.kind)
        if own and name in {own, short_node(own)} and event.at_s >= since_s and is_problem(event):
            yield event


def evidence_event(history: History, result: LinkResult) -> Event | None:
    """Return the first event that shows a link at or after the time when it fired, or None."""
    at_s = result.fired_at_s
    if at_s is None:
        return None
    names = {*LINKS[result.link].shown_by, *LINKS[result.link].shown_if}
    nodes = set(result.evidence.get("nodes", ()))
    shown = [
        event
        for event in history.events
        if at_s - TIME_TOLERANCE_S <= event.at_s <= at_s + EVIDENCE_DELAY_S_MAX and _is_evidence_for(event, names, nodes)
    ]
    matching = [event for event in shown if event.kind == "sample" and _meets_condition(event, result)]
    return min(matching or shown, key=lambda event: (round(event.at_s, 2), -_sample_severity(event), event.seq), default=None)


def is_problem(event: Event) -> bool:
    """Return whether the event is a problem of a node, a pod or a member."""
    match event.kind:
        case "node":
            return bool(event["ready"] != "True")
        case "pod":
            return event["change"] in {"evicting", "terminating", "deleted", "failed"}
        case "member_change":
            return bool(event["state"] != "alive")
        case _:
            return event.kind == "kube_event"


def _is_evidence_for(event: Event, names: Collection[str], nodes: set[str]) -> bool:
    """Return whether the event can show the link. A node's sample only counts if the checker named that node."""
    if event.kind == "sample":
        return event["series"] in names and (not nodes or event["target"] in nodes)
    return event.kind in names and is_problem(event)


def _sample_severity(event: Event) -> float:
    """Rank samples of the same time. A missing sample is worse than any value."""
    return math.inf if event.kind != "sample" or event["value"] is None else float(event["value"])


def _meets_condition(event: Event, result: LinkResult) -> bool:
    """Return whether the sample meets a condition of the link. At the link's onset, the samples that arrive can still look good."""
    shows = LINKS[result.link].shown_if.get(event["series"])
    return shows is not None and shows(event, result)
