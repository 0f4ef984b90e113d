"""Answers `lab why`: explains an event by its causes, back to the step that started them.

Each event names its cause. Steps, faults and load have exact causes. For events of the cluster,
the cause is the latest earlier event on the same object (`lab.history.causes`), which is likely but
not proven. If that is Kafka's return, the log lines that waited for Kafka are named in between.
A quiet node has no long backlog, so the causes of its loss end at whatever took its CPU.
To explain a link, the search starts at its *evidence*: the first event that shows the link.
Evictions reach Consul through the simulated members that they bring, so those are named in between.
"""

import bisect
import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.link_numbers import (
    CONSUL_LINK,
    DEPLOY_LINK,
    EVICTION_LINK,
    GOSSIP_LINK,
    STARVATION_LINK,
    VAULT_LINK,
)
from lab.checkers.links.log_flood import broker_heal_events
from lab.checkers.links.table import LINKS
from lab.checkers.log_backlog import BACKLOG_BYTES_MIN
from lab.checkers.node_losses import find_node_losses
from lab.checkers.quiet_nodes import (
    CONSUMERS,
    QuietLoss,
    describe_cause,
    describe_cpu_use,
    measure_quiet_loss,
    quiet_nodes,
)
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import offset, seconds, short_node
from lab.core.screen import shorten
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import Event, History
from lab.history.planned_losses import find_planned_losses
from lab.report.events import describe_event
from lab.report.run.actions import first_disruption_s, follows_disruption
from lab.report.run.chain import name_preceding_link
from lab.report.run.pod_moves import describe_losses

EVENT_DELAY_S_MAX = 1.0
"""A change and the Kubernetes event about it arrive this close together, in any order."""
EVIDENCE_DELAY_S_MAX = 30.0
"""A link's evidence comes at most this long after it fired: 3 intervals of the slowest probe."""
TIME_TOLERANCE_S = 1e-3
BACKLOG_SERIES = "log_backlog_bytes"
MEMBERS_SERIES = "stand_in_members_total"
LINKS_OF_CONSUL = (GOSSIP_LINK, CONSUL_LINK, VAULT_LINK, DEPLOY_LINK)
"""These links show trouble in Consul, or in a service that waits for Consul."""
LAB_EVENT_KINDS = {"run", "phase", "step", "fault", "action", "locust"}
OBJECT_FIELD_BY_KIND = {
    "node": "node",
    "pod": "pod",
    "member_change": "member",
    "kube_event": "object",
}

CAUSE_CAVEAT = (
    "Each line was caused by the one below it. For steps, faults and load this is certain; "
    "for events of the cluster, the latest earlier event on the same object or the preceding "
    "link is shown, which is likely but not proven."
)
"""This note is printed below every explanation."""


@dataclass(frozen=True, slots=True)
class Explanation:
    """Answers one question of `lab why`.

    Args:
        question: what was asked about.
        answer: from the checkers; empty for most single events.
        path: from the event back to its first cause; empty if no event shows it.
    """

    question: str
    answer: str
    path: Sequence[Event]


def answer_question(history: History, verdict: Verdict, question: str) -> Explanation:
    """Explain an event (`#4420`), a link (`link3`), or the first problem of a node, pod or member.

    Raises:
        Refused: there is nothing with this name.
    """
    link_number = question[len("link") :]
    if question.lower().startswith("link") and link_number.strip().isdigit():
        return explain_link(history, verdict, int(link_number))

    seq = question.removeprefix("#")
    if seq.isdigit():
        event = _event_by_seq(history, int(seq))
        if event is None:
            why = f"the history has events 0 to {len(history.events) - 1}"
            raise Refused(f"explain event {question}", why, "choose one of them")
        return _explain_event(history, f"event {event.seq}", event)

    event = _first_problem(history, question)
    if event is None:
        why = "the history has no problem of an object with this name"
        raise Refused(f"explain {question}", why, "lab why RUN lists what you can ask")
    return _explain_event(history, f"the first problem of {question}", event)


def _explain_event(history: History, question: str, event: Event) -> Explanation:
    answer = ""
    if loss := _as_quiet_loss(history, event):
        answer = f"it was a quiet node, and {describe_cause([loss])}. {describe_cpu_use(loss)}"
    return Explanation(question, answer, cause_chain(history, event))


def explain_link(history: History, verdict: Verdict, number: int) -> Explanation:
    """Explain why a link fired, or say that it did not.

    Raises:
        Refused: there is no such link.
    """
    result = next((link for link in verdict.links if link.link == number), None)
    if result is None:
        choices = ", ".join(f"link{link.link}" for link in verdict.links)
        why = "this run has no result for it"
        raise Refused(f"explain link {number}", why, f"choose one of {choices}")

    question = f"link {number}, {result.title}"
    if result.fired_at_s is None:
        outcome = "not judged" if result.status == "unknown" else "did not fire"
        return Explanation(question, f"{outcome}: {result.reason}", ())

    zero_s = IncidentClock.from_history(history).zero_s
    answer = f"fired at {offset(result.fired_at_s - zero_s, 1)}"
    evidence = _find_evidence(history, result)
    if result.after is not None:
        cause = verdict.link(result.after)
        cause_name = name_preceding_link(result, verdict.links)
        # Link 0 may be measured a moment after its effect, and then the lag is 0.
        relation = f"{result.lag_s:.1f} s after" if result.lag_s else "together with"
        answer += f", {relation} {cause_name} ({cause.title})"
        # Link 10 is judged from the other links, so it needs the evidence of its cause.
        evidence = evidence or _find_evidence(history, cause)
    if _find_disruption(history, verdict, result):
        answer += ", once the operator had begun to delete pods"
    elif _find_members(history, result):
        answer += ", once simulated members had come"
    answer += f": {result.reason}"
    if not evidence:
        return Explanation(question, f"{answer}. No event of the history shows it.", ())

    late_s = evidence.at_s - result.fired_at_s
    if late_s > EVENT_DELAY_S_MAX:
        answer += (
            ". A link dates from its onset; "
            f"the first sample that proves it came {seconds(late_s)} later"
        )
    return Explanation(question, answer, _path_through_links(history, verdict, result, evidence))


def explanation_lines(answer: Explanation, origin_s: float) -> list[str]:
    """Format an explanation, each event with its cause below it. Times count from `origin_s`."""
    heading = f"{answer.question}: {answer.answer}" if answer.answer else f"{answer.question}:"
    if not answer.path:
        return [heading]

    seq_width = max(len(f"#{event.seq}") for event in answer.path)
    lines = [heading]
    for event in answer.path:
        seq = f"#{event.seq}".rjust(seq_width)
        lines.append(f"  {seq} {offset(event.at_s - origin_s, 1):>11}  {describe_event(event)}")
    return lines


def overview_lines(history: History, verdict: Verdict, columns: int) -> Iterator[str]:
    """Yield two lines for each link that fired: when and after which link, and its evidence."""
    clock = IncidentClock.from_history(history)
    yield clock.note

    for result in verdict.links:
        if result.status == "fired":
            explanation = explain_link(history, verdict, result.link)
            when, _, _ = explanation.answer.partition(": ")
            yield shorten(f"{explanation.question}: {when}", columns)
            for evidence in explanation_lines(explanation, clock.zero_s)[1:2]:
                yield shorten(evidence, columns)


def pod_move_lines(history: History, question: str | None) -> list[str]:
    """Tell which nodes were lost and where their pods went, unless `question` has another topic."""
    losses = find_node_losses(history)
    if not losses:
        return []

    topics = {"link3", "link4"}
    for loss in losses:
        topics |= {loss.node, short_node(loss.node)}
    if question is not None and question.lower().replace(" ", "") not in topics:
        return []

    lines = describe_losses(losses, IncidentClock.from_history(history).zero_s)
    return ["Lost nodes and their pods, in order of time:", *(f"  {line}" for line in lines)]


def cause_chain(history: History, event: Event) -> list[Event]:
    """Return `event` and its causes, back to a step of the timeline or the start of the run."""
    chain = [event]
    while event.cause is not None and not _is_step_begin(event):
        if loss := _as_quiet_loss(history, event):
            return chain + _causes_of_quiet_loss(history, event, loss)

        recorded = _event_by_seq(history, event.cause)
        cause = _cause_via_backlog(history, event, recorded) or recorded
        if cause is None or cause.seq >= event.seq:  # A damaged history could have a loop.
            break
        chain.append(cause)
        event = cause
    return chain


def _is_step_begin(event: Event) -> bool:
    return event.kind == "step" and event.get("state") == "begin"


def _as_quiet_loss(history: History, event: Event) -> QuietLoss | None:
    """Measure the loss of a quiet node, if the event is one, and no fault took the node away."""
    if event.kind != "node" or event.get("node") not in quiet_nodes(history):
        return None

    times = RunTimes.from_history(history)
    planned = find_planned_losses(history)
    is_planned = any(loss.excuses(event["node"], event.at_s) for loss in planned)
    if times is None or is_planned or not _is_problem(event):
        return None
    return measure_quiet_loss(history, times, event["node"], event.at_s)


def _causes_of_quiet_loss(history: History, event: Event, loss: QuietLoss) -> list[Event]:
    """Return the node's last lease gap before its loss, and the last CPU use of the cause."""
    names = ["lease_gap_s", CONSUMERS[loss.cause].series] if loss.cause else ["lease_gap_s"]

    # Each search continues where the last one ended, so a cause comes before its effect.
    newest_first = reversed(_events_between(history, history.events[0], event))
    samples = [_first_sample(newest_first, series, loss.node) for series in names]
    return [sample for sample in samples if sample]


def _cause_via_backlog(history: History, event: Event, recorded: Event | None) -> Event | None:
    """Return a closer cause for a node's problem whose `recorded` cause is Kafka's return.

    The return releases the node's backlog, which starves the node, which is then lost. Return None
    for all other events, and if a synthetic log burst has started since.
    """
    heals = [heal for heal in broker_heal_events(history) if heal.seq < event.seq]
    if not heals or recorded is None:
        return None
    heal = heals[-1]
    if {heal.seq, heal.cause}.isdisjoint({recorded.seq, recorded.cause}):
        return None

    if event.kind == "node" and event["ready"] != "True":
        newest_first = reversed(_events_between(history, heal, event))
        return _first_sample(newest_first, "lease_gap_s", event["node"])

    series = event["series"] if event.kind == "sample" else ""
    if series == BACKLOG_SERIES:
        return heal
    if series in LINKS[STARVATION_LINK].shown_if:
        since_heal = _events_between(history, heal, event)
        backlog = _first_sample(since_heal, BACKLOG_SERIES, event["target"])
        if backlog and (backlog["value"] or 0) >= BACKLOG_BYTES_MIN:
            return backlog
    return None


def _path_through_links(
    history: History, verdict: Verdict, result: LinkResult, evidence: Event
) -> list[Event]:
    """Return the causes of a link's evidence.

    If they jump straight to a step of the lab, follow the link that preceded this one instead.
    """
    if action := _find_disruption(history, verdict, result):
        return [evidence, action]

    if members := _find_members(history, result):
        evictions = verdict.link(EVICTION_LINK)
        eviction = _find_evidence(history, evictions)
        if eviction is None or eviction.seq > members.seq:  # The experiment itself sent them.
            return [evidence, *cause_chain(history, members)]
        return [evidence, members, *_path_through_links(history, verdict, evictions, eviction)]

    path = cause_chain(history, evidence)
    jumps_to_lab = all(cause.kind in LAB_EVENT_KINDS for cause in path[1:])
    if (
        not jumps_to_lab
        or result.after is None
        or not STARVATION_LINK <= result.after < result.link
    ):
        return path

    preceding = verdict.link(result.after)
    earlier_evidence = _find_evidence(history, preceding)
    if earlier_evidence is None:
        return path

    earlier_path = _path_through_links(history, verdict, preceding, earlier_evidence)
    return earlier_path if earlier_evidence is evidence else [evidence, *earlier_path]


def _find_members(history: History, result: LinkResult) -> Event | None:
    """Return the last count of simulated members before a link, if they are its nearest cause."""
    has_nearer_cause = result.after not in (None, EVICTION_LINK)
    if result.link not in LINKS_OF_CONSUL or has_nearer_cause or result.fired_at_s is None:
        return None

    earlier = (event for event in reversed(history.events) if event.at_s < result.fired_at_s)
    count = _first_sample(earlier, MEMBERS_SERIES, "pool")
    return count if count and count["value"] else None


def _find_disruption(history: History, verdict: Verdict, result: LinkResult) -> Event | None:
    """Return the start of an action that deletes pods, if the link only fired after it."""
    if result.link == METASTABLE_LINK or not follows_disruption(result, verdict.recovery):
        return None  # Link 10 dates from the end of a wait, and not from a failure.

    started_s = first_disruption_s(verdict.recovery)
    return next(event for event in history.events_of("action") if event.at_s == started_s)


def _find_evidence(history: History, result: LinkResult) -> Event | None:
    """Return the first event that shows a link, at or after the time when the link fired."""
    if result.fired_at_s is None:
        return None

    begin_s = result.fired_at_s - TIME_TOLERANCE_S
    end_s = result.fired_at_s + EVIDENCE_DELAY_S_MAX
    sources = {*LINKS[result.link].shown_by, *LINKS[result.link].shown_if}
    nodes = set(result.evidence.get("nodes", ()))
    nodes = (nodes - quiet_nodes(history)) or nodes  # The flooded nodes fail first.
    in_time = [event for event in history.events if begin_s <= event.at_s <= end_s]
    candidates = [event for event in in_time if _could_be_evidence(event, sources, nodes)]

    # At the link's onset, the samples that arrive can still look good.
    bad_samples = [event for event in candidates if _is_bad_sample(event, result)]
    return min(bad_samples or candidates, key=_earliest_then_worst, default=None)


def _could_be_evidence(event: Event, sources: set[str], nodes: set[str]) -> bool:
    if event.kind == "sample":
        # A node's sample only counts if the checker named that node.
        return event["series"] in sources and (not nodes or event["target"] in nodes)
    return event.kind in sources and _is_problem(event)


def _is_bad_sample(event: Event, result: LinkResult) -> bool:
    if event.kind != "sample":
        return False
    condition = LINKS[result.link].shown_if.get(event["series"])
    return condition is not None and condition(event, result)


def _earliest_then_worst(event: Event) -> tuple[float, float, int]:
    # A missing sample is worse than any value.
    has_value = event.kind == "sample" and event["value"] is not None
    severity = float(event["value"]) if has_value else math.inf
    return round(event.at_s, 2), -severity, event.seq


def _first_problem(history: History, name: str) -> Event | None:
    """Return the first problem of the object `name` after the steady phase."""
    times = RunTimes.from_history(history)
    since_s = times.steady_end_s if times else 0.0
    mentions = [event for event in history.events if _is_about(event, name)]
    later_mentions = [event for event in mentions if event.at_s >= since_s]
    problems = [event for event in later_mentions if _is_problem(event)]
    if not problems:
        return None

    # The change itself is preferred to the Kubernetes event about it.
    for problem in problems:
        if problem.kind != "kube_event" and problem.at_s <= problems[0].at_s + EVENT_DELAY_S_MAX:
            return problem
    return problems[0]


def _is_about(event: Event, name: str) -> bool:
    if event.kind not in OBJECT_FIELD_BY_KIND:
        return False
    _, _, subject = str(event.get(OBJECT_FIELD_BY_KIND[event.kind], "")).rpartition("/")
    return subject != "" and name in {subject, short_node(subject)}


def _is_problem(event: Event) -> bool:
    match event.kind:
        case "node":
            return bool(event["ready"] != "True")
        case "pod":
            return event["change"] in {"evicting", "terminating", "deleted", "failed"}
        case "member_change":
            return bool(event["state"] != "alive")
        case _:
            return event.kind == "kube_event"


def _first_sample(events: Iterable[Event], series: str, target: str) -> Event | None:
    for event in events:
        if event.kind == "sample" and event["series"] == series and event["target"] == target:
            return event
    return None


def _events_between(history: History, first: Event, last: Event) -> Sequence[Event]:
    """Return the events from `first` up to, but without, `last`."""
    return history.events[_index_of(history, first.seq) : _index_of(history, last.seq)]


def _event_by_seq(history: History, seq: int) -> Event | None:
    index = _index_of(history, seq)
    if index < len(history.events) and history.events[index].seq == seq:
        return history.events[index]
    return None


def _index_of(history: History, seq: int) -> int:
    return bisect.bisect_left(history.events, seq, key=lambda event: event.seq)
