"""Summarizes a run in one sentence."""

from collections.abc import Mapping

from lab.checkers.links.gossip_churn import AGENT_LOSS_FAULTS
from lab.checkers.links.metastable import LINKS_THAT_MUST_RECOVER
from lab.checkers.links.table import LINKS
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import Pool
from lab.checkers.run_times import RunTimes, has_consul
from lab.checkers.trust import SATURATED_REASON
from lab.checkers.verdict import Verdict
from lab.core.formatting import join_with_and, number, pluralize
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.report.run.clusters import describe_blast_radius
from lab.report.run.pod_moves import find_node_losses, summarize_injected_loss
from lab.report.run.response import describe_outcome, describe_recovery
from lab.report.run.shippers import describe_missing_lines, missing_line_hints

SUMMARY_WORDS_MAX = 30
REASON_WORDS_MAX = 23
LINK_PRIORITY = (3, 4, 9, 7, 6, 8, 5, 2)
"""The summary names as many links as fit, in this order of importance to operators. Links that a user has added come first."""


def summarize_run(history: History, verdict: Verdict) -> str:
    """Return one sentence from cause to outcome, after one on the shippers if they were measured. A simulated run is labelled."""
    if verdict.evidence.blast_radius and verdict.verdict != "unknown":
        return f"{describe_blast_radius(verdict.evidence.blast_radius)} {_describe_events(history, verdict)}"
    return f"{'Simulated: ' if is_simulated(history) else ''}{describe_missing_lines(verdict.shippers)}{_describe_events(history, verdict)}"


def is_simulated(history: History) -> bool:
    """Return whether the simulator wrote this history."""
    return bool(history.header.get("world") == "simulated")


def _describe_events(history: History, verdict: Verdict) -> str:
    times = RunTimes.from_history(history)
    losses = find_node_losses(history) if "injected_nodes" in verdict.link(3).evidence else None
    if any(reason.startswith(SATURATED_REASON) for reason in verdict.reasons):
        return f"This run cannot be judged: {SATURATED_REASON}."
    if times is None or (verdict.verdict == "unknown" and (losses is not None or not _any_link_fired(verdict))):
        return f"This run cannot be judged: {_shorten_reason(verdict.reasons[0])}."
    if losses and any(loss.is_injected for loss in losses):
        return f"{summarize_injected_loss(losses)}{_describe_recovery(verdict, losses[0].at_s)}."
    if not _any_link_fired(verdict):
        return _describe_no_effect(history, times, verdict)
    fired = [result for result in verdict.links if result.status == "fired"]
    first_s = min((result.fired_at_s or 0.0 for result in fired if result.link in LINKS_THAT_MUST_RECOVER), default=times.end_s)
    opening, outcome = _describe_fault(history, verdict, times, first_s), _describe_recovery(verdict, first_s)
    happened = {result.link: describe(result, times) for result in fired if (describe := LINKS[result.link].describe)}
    room = SUMMARY_WORDS_MAX - len(f"{opening} and{outcome}".split())
    return f"{opening} {join_with_and(_descriptions_that_fit(happened, room)) or 'nothing else left its steady state'}{outcome}."


def _descriptions_that_fit(happened: Mapping[int, str], room: int) -> list[str]:
    """Return the most important descriptions that fit into `room` words, in the order of the chain."""
    order = [*(link for link in happened if link not in LINK_PRIORITY), *(link for link in LINK_PRIORITY if link in happened)]
    chosen: list[int] = []
    for link in order:
        size = len(happened[link].split())
        if size <= room and not (link == 2 and 3 in chosen):  # A lost node implies a starved one.
            chosen.append(link)
            room -= size
    return [happened[link] for link in sorted(chosen)]


def describe_pool(pool: Pool) -> str:
    """Return one sentence on how the gossip pool recovered after agents were killed."""
    if pool.calm_after_s is not None:
        recovery = f"calm {pool.calm_after_s:.0f} s after the last kill"
    elif pool.restless_until_s is not None:
        recovery = f"still not calm {pool.restless_until_s:.0f} s after the last kill; the run ended after {pool.watched_s:.0f} s"
    else:
        recovery = "never calm"
    wrongly = f", {pool.false_positives.member_s:,.0f} member-seconds of running members marked as failed" if pool.false_positives else ""
    returned = f"{pluralize(pool.phantoms, 'return')} of {pluralize(pool.phantom_members, 'member')} known to be dead"
    return f"The pool: {recovery}; {returned}{wrongly}."


def describe_neighbour(neighbour: NeighbourVerdict) -> str:
    """Return one sentence on the second cluster, which had no faults. The verdict's reasons say why."""
    where = "in the same pool" if neighbour.pool == "shared" else "with its own pool"
    parts = [f"The neighbour, {where}, {'cannot be judged' if neighbour.condition == 'unknown' else f'was {neighbour.condition}'}"]
    parts.append(f"its running agents were marked as failed {pluralize(neighbour.held_for_failed, 'time')}")
    after = neighbour.after_the_kills
    if after is not None and after.false_positives is not None:
        parts.append(f"its agents saw running members as failed for {after.false_positives.member_s:,.0f} member-seconds")
    if after is not None and after.agent_reads_steady and after.agent_reads_after:
        before, later = (number(reads.p99, "answer ms") for reads in (after.agent_reads_steady, after.agent_reads_after))
        parts.append(f"p99 at its agents was {before} before and {later} after the kills")
    return f"{'; '.join(parts)}."


def extra_sentences(verdict: Verdict) -> list[str]:
    """Return sentences on the recovery, missing lines, an existing cluster's CPU margin, the pool after kills and a second cluster."""
    evidence = verdict.evidence
    pool = [] if evidence.pool is None else [describe_pool(evidence.pool)]
    neighbour = [] if evidence.neighbour is None else [describe_neighbour(evidence.neighbour)]
    recovery = [] if verdict.recovery is None else [describe_recovery(verdict.recovery)]
    return [*recovery, *missing_line_hints(verdict.shippers), *_cpu_margin_sentences(verdict), *pool, *neighbour]


def _cpu_margin_sentences(verdict: Verdict) -> list[str]:
    starved = verdict.link(2)
    if not (margin := starved.evidence.get("margin")):
        return []
    kept, at_rest = margin["kept_cores"], margin["at_rest_cores"]
    cpu = f"kubelet and runtime of {margin['node']} keep {kept:.2g} cores, {kept / at_rest:.1f} times what they use at rest"
    lease = f"The longest lease gap was {starved.peak or 0:.0f} s; by default a node is lost after 40 to 50 s"
    return [f"The margin: when pods want all CPU, {cpu}. {lease}."]


def _shorten_reason(reason: str) -> str:
    """Return the first line of a reason, shortened."""
    words = reason.strip().partition("\n")[0].rstrip(" .:").split()
    return " ".join(words) if len(words) <= REASON_WORDS_MAX else f"{' '.join(words[:REASON_WORDS_MAX])} ..."


def _any_link_fired(verdict: Verdict) -> bool:
    return any(result.status == "fired" for result in verdict.links)


def _describe_no_effect(history: History, times: RunTimes, verdict: Verdict) -> str:
    deploys = verdict.link(9)
    went = f", and {deploys.evidence['deploys']} deploys succeeded" if deploys.status == "quiet" and not deploys.peak else ""
    nodes = len({event["node"] for event in history.events_of("node")})
    watched_s = times.end_s - times.steady_end_s
    return (
        f"Nothing left its steady state in {watched_s:.0f} s: {pluralize(nodes, 'node')} stayed Ready, no pod was evicted"
        f"{', Consul answered as fast as before' if has_consul(history) else ''}{went}."
    )


def _describe_fault(history: History, verdict: Verdict, times: RunTimes, first_s: float) -> str:
    """Describe what the run did up to the first effect. A synthetic log burst is named, so that it is not blamed on Kafka."""
    away, flood = verdict.link(0), history.first_event("locust", profile="flood")
    extra = f"{history.header['experiment']['workload']['flood_lines_per_s']:,.0f} extra log lines/s" if flood else ""
    if away.status == "fired" and (times.release_s is None or first_s < times.release_s):
        return "While Kafka was away,"
    if away.status == "fired":
        return f"When Kafka returned after {away.peak or 0:.0f} s{f', with {extra}' if extra else ''},"
    if extra:
        return f"With {extra},"
    faults = [event["fault"] for event in history.events_of("fault")]
    if lost := [ACTIONS[fault].agents_lost for fault in faults if fault in AGENT_LOSS_FAULTS]:
        return f"{lost[0]}, and"
    return f"With the fault {faults[0]}," if faults else "Without any fault,"


def _describe_recovery(verdict: Verdict, first_s: float) -> str:
    """Say whether the system recovered, and how long after the first effect."""
    if verdict.recovery is not None and verdict.recovery.has_acted:
        return f"; the system {describe_outcome(verdict.recovery)}"
    recovery = verdict.metastable
    if recovery.verdict is None or not any(result.status == "fired" for result in verdict.links if result.link in LINKS_THAT_MUST_RECOVER):
        return ""
    if recovery.recovered_at_s is None:
        return "; the system did not recover" if recovery.verdict else "; the system recovered"
    return f"; the system recovered after {recovery.recovered_at_s - first_s:.0f} s"
