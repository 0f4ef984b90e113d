"""Summarizes a run: one sentence on the cluster, and one on Consul and the services that depend on it."""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.metastable import LINK_NUMBER, LINKS_THAT_MUST_RECOVER, first_failure_s, had_fault
from lab.checkers.links.node_starved import kept_cpu_share
from lab.checkers.links.table import LINKS
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.node_losses import find_node_losses
from lab.checkers.pool import Pool
from lab.checkers.recovery import measure_recovery, platform_conditions, was_stopped_early
from lab.checkers.run_times import RunTimes
from lab.checkers.sight import UNSEEN_AT_END
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, format_links, join_with_and, number, pluralize
from lab.experiments.links import FIRST_PLATFORM_LINK
from lab.faults.effects import Effect
from lab.faults.table import ACTIONS
from lab.history.history import History
from lab.history.pod_changes import PodChange, count_updated_pods, find_pod_changes, update_periods_s
from lab.report.key_figures import KeyFigures
from lab.report.run.clusters import describe_blast_radius
from lab.report.run.failover import FAILOVER_EFFECTS, find_failovers
from lab.report.run.opening import describe_trigger, first_trigger_s
from lab.report.run.pod_moves import summarize_injected_loss
from lab.report.run.quota import describe_quota
from lab.report.run.response import describe_outcome, describe_recovery
from lab.report.run.shippers import describe_missing_lines, missing_line_hints

SUMMARY_WORDS_MAX = 32
"""The sentence on the cluster has at most this many words, without its outcome."""
REASON_WORDS_MAX = 23
LINK_PRIORITY = (3, 4, 2, 5)
"""The sentence on the cluster names as many links as fit, in this order of importance. Links that a user has added come first."""
SERVICE_LINKS = (6, 7, 8, 9)
"""These links have a sentence of their own, so that their figures are never left out."""
LINK_SUBJECTS = {3: "the nodes", 4: "the pods", 5: "gossip", 6: "Consul", 7: "Vault", 8: "the load balancer", 9: "deploys"}


def summarize_run(history: History, verdict: Verdict) -> str:
    """Return the summary from cause to outcome, and a sentence on the shippers if they were measured. A simulated run is labelled.

    The shippers come first, unless nodes were lost or pods evicted.
    """
    events = f"{_describe_events(history, verdict)} {describe_certainty(verdict)}".rstrip()
    if verdict.evidence.blast_radius and verdict.verdict != "unknown":
        return f"{describe_blast_radius(verdict.evidence.blast_radius)} {events}"
    shippers = describe_missing_lines(verdict.shippers)
    label = "Simulated: " if history.is_simulated else ""
    if any(verdict.link(link).status == "fired" for link in (3, 4)):
        return f"{label}{events} {shippers}".rstrip()
    return f"{label}{shippers}{events}"


def summary_below_headline(history: History, verdict: Verdict) -> str:
    """Return the summary without a reason for a missing verdict, because the headline and the list of reasons give that."""
    if reason_instead_of_summary(history, verdict) is None:
        return summarize_run(history, verdict)
    return f"{describe_missing_lines(verdict.shippers)}{describe_certainty(verdict)}".strip()


def describe_certainty(verdict: Verdict) -> str:
    """Say which results the doubts made uncertain, and which stand. Return nothing if they changed no result, or all."""
    doubted_limits = {name for doubt in verdict.doubts for name in doubt.limits}
    doubted = [result.as_measured() for result in verdict.links if result.is_doubted]
    if not doubted and not doubted_limits:
        return ""
    standing = _standing_results(verdict)
    if not standing:
        return ""
    failed = [result.link for result in doubted if result.status == "fired"]
    quiet = [result.link for result in doubted if result.status == "quiet"]
    uncertain = []
    if failed:
        subject = "the lost nodes" if max(failed) == 3 else "the failures"
        uncertain.append(f"{subject} ({format_links(failed)})")
    if quiet:
        uncertain.append(f"the quiet results ({format_links(quiet)})")
    if doubted_limits:
        uncertain.append(f"the results of {pluralize(len(doubted_limits), 'limit')}")
    return f"{_as_sentence(uncertain, ' are uncertain')}{_as_sentence(standing)}".strip()


def _standing_results(verdict: Verdict) -> list[str]:
    """Return clauses on the platform's links and the limits that no doubt explains."""
    clauses = []
    for status, verb in (("fired", "fired regardless"), ("quiet", "stayed quiet")):
        links = [result.link for result in verdict.links if result.status == status and result.link >= FIRST_PLATFORM_LINK]
        if links:
            clauses.append(f"{format_links(links)} {verb}")
    clauses += [f"the limit {limit.name} was {limit.status}" for limit in verdict.limits if limit.status != "unknown"]
    figures = KeyFigures.from_verdict(verdict)
    if figures.requests_failed == 0 and verdict.link(8).status == "quiet":
        clauses.append(f"none of {figures.requests:,} user requests failed")
    return clauses


def reason_instead_of_summary(history: History, verdict: Verdict) -> str | None:
    """Return why the run has no verdict, if there is nothing else to tell or if that would mislead."""
    if RunTimes.from_history(history) is None:
        return verdict.reasons[0]
    if verdict.verdict != "unknown":
        return None
    platform = [result for result in verdict.links if result.link >= FIRST_PLATFORM_LINK]
    if not any(result.status in {"fired", "quiet"} for result in platform):
        return verdict.reasons[0]
    if "injected_nodes" in verdict.link(3).evidence or not _any_link_fired(verdict):
        return verdict.reasons[0]
    return None


def _describe_events(history: History, verdict: Verdict) -> str:
    """Tell what was measured, whether or not a doubt could explain it."""
    times, reason = RunTimes.from_history(history), reason_instead_of_summary(history, verdict)
    if times is None or reason:
        return f"This run cannot be judged: {_shorten_reason(reason or '')}."
    verdict = verdict.as_measured()
    losses = find_node_losses(history) if "injected_nodes" in verdict.link(3).evidence else None
    changes = [
        change for change in find_pod_changes(history) if change.cause in ("update", "outside") and times.is_judged(change.event.at_s)
    ]
    if failovers := find_failovers(history, times.end_s):
        effects = " ".join(failover.sentences for failover in failovers) + _describe_side_effects(history, times, verdict)
    elif losses and any(loss.is_injected for loss in losses):
        effects = f"{summarize_injected_loss(losses)}{_describe_recovery(history, verdict)}."
        effects += _as_sentence(_describe_services(verdict, times))
    elif _any_link_fired(verdict):
        effects = _describe_effects(history, times, verdict, changes)
        effects += _describe_answered_requests(verdict)
    else:
        effects = _describe_no_effect(history, times, verdict) + _as_sentence(_describe_services(verdict, times))
    return f"{_describe_measured_faults(history)}{_describe_pod_changes(history, changes)}{effects}"


def _describe_measured_faults(history: History) -> str:
    """Return a sentence and a space for each fault that has measured what it did."""
    sentences = []
    for fault in (fault for fault in history.faults if fault.measured and fault.name in ACTIONS):
        with suppress(LookupError, TypeError, ValueError):  # Another version of the lab may have other figures.
            sentences.append(f"{ACTIONS[fault.name].describe_measured(fault.measured)} ")
    return "".join(sentences)


def _describe_side_effects(history: History, times: RunTimes, verdict: Verdict) -> str:
    """Return the sentences that follow those on a failover: other faults, the requests, and the links that are not the failover itself."""
    unmeasured = [fault for fault in history.faults if not fault.measured]  # The summary opens with what the others have measured.
    others = sorted({fault.name for fault in unmeasured if fault.effects.isdisjoint({*FAILOVER_EFFECTS, Effect.PODS_UPDATED})})
    text = f" The run also injected {join_with_and(others)}." if others else ""
    told = (4, 5) if history.faults_with(Effect.NODES_STOPPED) and verdict.link(3).status != "fired" else ()
    fired = (result for result in verdict.links if result.status == "fired" and result.link not in (*told, *SERVICE_LINKS))
    text += _as_sentence([describe(result, times) for result in fired if (describe := LINKS[result.link].describe)])
    figures, services = KeyFigures.from_verdict(verdict), _describe_services(verdict, times)
    if figures.requests_failed == 0:
        services.append(f"none of {figures.requests:,} user requests failed")
    return text + _as_sentence(services, _describe_recovery(history, verdict))


def _describe_pod_changes(history: History, changes: Sequence[PodChange]) -> str:
    """Return a sentence and a space for the pods that the rolling update replaced, and for those that the lab did not change."""
    text = f"The rolling update replaced {pluralize(count_updated_pods(changes), 'pod')}. " if update_periods_s(history) else ""
    is_end = Counter(change.is_end for change in changes if change.cause == "outside")
    if count := max(is_end.values(), default=0):
        verb = "replaced" if is_end[True] == is_end[False] else "deleted" if is_end[True] == count else "created"
        text += f"Something other than the lab {verb} {pluralize(count, 'pod')}. "
    return text


def _describe_effects(history: History, times: RunTimes, verdict: Verdict, changes: Sequence[PodChange]) -> str:
    """Say what came before the first effect, which links fired, and how the run ended."""
    fired = [result for result in verdict.links if result.status == "fired"]
    happened = {result.link: describe(result, times) for result in fired if (describe := LINKS[result.link].describe)}
    failed_s, starved_s = first_failure_s(fired), verdict.link(2).fired_at_s
    first_s = starved_s if failed_s is None else failed_s
    if failed_s is not None and starved_s is not None and starved_s < min(failed_s, first_trigger_s(history, verdict)):
        del happened[2]  # The nodes starved before the trigger that the sentence names.
    if {2, 3} <= happened.keys():  # A lost node implies a starved one, so only the CPU that it kept is news.
        del happened[2]
        if (kept := kept_cpu_share(verdict.link(2), times)) is not None:
            happened[2] = f"kubelet and runtime kept {number(kept, 'share')} of their usual CPU"
    opening = describe_trigger(history, verdict, times, first_s, [change.event.at_s for change in changes])
    if failed_s is not None:
        outcome = _describe_recovery(history, verdict)
    elif verdict.recovery is not None and verdict.recovery.has_acted:
        outcome = f"; the system {describe_outcome(verdict.recovery)}"
    else:
        outcome = f"; {_describe_other_links(verdict)}" if happened else ""
    room = SUMMARY_WORDS_MAX - len(opening.rpartition(". ")[2].split())
    cluster = _descriptions_that_fit({link: text for link, text in happened.items() if link not in SERVICE_LINKS}, room)
    services = _describe_services(verdict, times)
    if happened.keys().isdisjoint(SERVICE_LINKS):
        return f"{opening} {join_with_and(cluster) or _describe_other_links(verdict)}{outcome}.{_as_sentence(services)}"
    if not cluster:
        return f"{opening} {join_with_and(services)}{outcome}."
    return f"{opening} {join_with_and(cluster)}.{_as_sentence(services, outcome)}"


def _describe_services(verdict: Verdict, times: RunTimes) -> list[str]:
    """Return the clauses on Consul's latency, and on what failed. The balancer is only named if Vault and the deploys are not."""
    figures = KeyFigures.from_verdict(verdict)
    fired = {
        link: describe(result, times)
        for link in SERVICE_LINKS
        if (result := verdict.link(link)).status == "fired" and (describe := LINKS[link].describe)
    }
    if 6 not in fired and figures.consul_ms_p99_peak is not None:
        steady, peak = (number(p99, "answer ms") for p99 in (figures.consul_ms_p99_steady, figures.consul_ms_p99_peak))
        fired[6] = f"Consul's p99 stayed below its threshold ({steady} before, at most {peak} after)"
    clauses = [text for link, text in sorted(fired.items()) if link != 8 or not {7, 9} & fired.keys()]
    return clauses + ([f"{figures.requests_failed:,} of {figures.requests:,} user requests failed"] if figures.requests_failed else [])


def _describe_answered_requests(verdict: Verdict) -> str:
    """Return a space and a sentence on the users, if the platform failed but answered them all."""
    figures = KeyFigures.from_verdict(verdict)
    if figures.requests_failed != 0 or first_failure_s(verdict.links) is None:
        return ""

    p99 = figures.describe_users_p99()
    return f" None of {figures.requests:,} user requests failed; their p99 was {p99}."


def _as_sentence(clauses: Sequence[str], ending: str = "") -> str:
    """Return a space and a sentence, or nothing if there are no clauses."""
    text = join_with_and(clauses)
    return f" {text[:1].upper()}{text[1:]}{ending}." if text else ""


def _describe_other_links(verdict: Verdict) -> str:
    """Say that no further link fired, which is only certain if all of them could be judged."""
    unknown = sum(result.status == "unknown" and result.link != LINK_NUMBER for result in verdict.links)
    return f"{pluralize(unknown, 'link')} could not be judged" if unknown else "no other link fired"


def _descriptions_that_fit(happened: Mapping[int, str], room: int) -> list[str]:
    """Return the most important descriptions that fit into `room` words, in the order of the chain. The first always fits."""
    order = [*(link for link in happened if link not in LINK_PRIORITY), *(link for link in LINK_PRIORITY if link in happened)]
    chosen: list[int] = []
    for link in order:
        size = len(happened[link].split())
        if size <= room or not chosen:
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
    """Return sentences on the flood, a quota, the recovery, missing lines, an existing cluster's CPU, the pool and a second cluster."""
    evidence = verdict.evidence
    flood = [] if verdict.backlog is None else [verdict.backlog.describe_flood()]
    pool = [] if evidence.pool is None else [describe_pool(evidence.pool)]
    neighbour = [] if evidence.neighbour is None else [describe_neighbour(evidence.neighbour)]
    recovery = [] if verdict.recovery is None else [describe_recovery(verdict.recovery)]
    quota = [] if verdict.quota is None else [describe_quota(verdict.quota, verdict.logs)]
    return [*flood, *quota, *recovery, *missing_line_hints(verdict.shippers), *_cpu_margin_sentences(verdict), *pool, *neighbour]


def _cpu_margin_sentences(verdict: Verdict) -> list[str]:
    starved = verdict.link(2)
    if not (margin := starved.evidence.get("margin")):
        return []
    kept, at_rest = margin["kept_cores"], margin["at_rest_cores"]
    cpu = f"kubelet and runtime of {margin['node']} keep {kept:.2g} cores, {kept / at_rest:.1f} times what they use at rest"
    lease = f"The longest lease gap was {starved.peak or 0:.0f} s; by default a node is lost after 40 to 50 s"
    return [f"The margin: when pods want all CPU, {cpu}. {lease}."]


def _shorten_reason(reason: str) -> str:
    """Return the first line of a reason. A long one ends after its last whole clause that fits, if there is one."""
    words = reason.strip().partition("\n")[0].rstrip(" .:").split()
    if len(words) <= REASON_WORDS_MAX:
        return " ".join(words)
    clause_ends = [count for count, word in enumerate(words[:REASON_WORDS_MAX], 1) if word.endswith((":", ";"))]
    return " ".join(words[: clause_ends[-1]])[:-1] if clause_ends else f"{' '.join(words[:REASON_WORDS_MAX])} ..."


def _any_link_fired(verdict: Verdict) -> bool:
    return any(result.status == "fired" for result in verdict.links)


def _describe_no_effect(history: History, times: RunTimes, verdict: Verdict) -> str:
    """Name only what was measured and stayed steady."""
    quiet = {result.link for result in verdict.links if result.status == "quiet"}
    nodes, deploys = len({event["node"] for event in history.events_of("node")}), verdict.link(9)
    steady = [
        *([f"{pluralize(nodes, 'node')} stayed Ready"] if 3 in quiet else []),
        *(["no pod was evicted"] if 4 in quiet else []),
        *([f"{deploys.evidence['deploys']} deploys succeeded"] if 9 in quiet and not deploys.peak else []),
    ]
    is_certain = all(result.status != "unknown" or result.link == LINK_NUMBER for result in verdict.links)
    opening = f"Nothing {'' if is_certain else 'that could be judged '}left its steady state in {times.end_s - times.steady_end_s:.0f} s"
    return f"{opening}: {join_with_and(steady)}." if steady else f"{opening}."


def _describe_recovery(history: History, verdict: Verdict) -> str:
    """Say whether the system recovered, and when on the report's clock. Say nothing if the run gave it no chance to."""
    recovery = verdict.recovery or measure_recovery(history, verdict.links)
    if recovery is not None and recovery.has_acted:
        return f"; the system {describe_outcome(recovery)}"
    if recovery is None or first_failure_s(verdict.links) is None or not _had_time_to_recover(history):
        return ""
    if recovery.after_s is not None:
        clock = IncidentClock.from_history(history)
        at_s = recovery.counted_from_s + recovery.after_s - clock.zero_s
        return f"; the system recovered {abs(at_s):.0f}{NBSP}s {'before' if at_s < 0 else 'after'} {clock.event}"
    if was_stopped_early(history):
        return ""
    if recovery.status == "unknown":
        return "; the system may have recovered"
    outcome = "did not recover: at the end," if verdict.metastable.verdict else "had not recovered by the end:"
    return f"; the system {outcome} {_describe_remaining_problems(history, verdict)}"


def _describe_remaining_problems(history: History, verdict: Verdict) -> str:
    """Name the links that had not recovered at the end, or else the other conditions of a recovery that were not met."""
    fired = [link for link in verdict.links if link.status == "fired" and link.link in LINKS_THAT_MUST_RECOVER]
    if out := [link.link for link in fired if link.recovered_at_s is None and UNSEEN_AT_END not in link.evidence]:
        return f"{join_with_and([LINK_SUBJECTS.get(link, f'link {link}') for link in out])} had not returned to normal"
    times = RunTimes.from_history(history)
    conditions = platform_conditions(history, times) if times else {}
    return join_with_and([problem.clause for problem, since_s in conditions.items() if since_s is None and not problem.is_gap])


def _had_time_to_recover(history: History) -> bool:
    """Return whether the run had a recovery phase, and its faults were healed by then."""
    times, phase_s = RunTimes.from_history(history), history.phase_span_s("recovery")
    if times is None or phase_s is None or phase_s[1] <= phase_s[0]:
        return False
    return not had_fault(history) or (times.release_s is not None and times.release_s < times.end_s)
