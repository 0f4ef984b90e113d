"""Writes the summary of a run, which tells the incident from its trigger to its outcome.

A cascade gets one sentence on the cluster, one on any simulated gossip members, and one on the
*services*: Consul and what depends on it. The links that fired supply the clauses, `opening` the
trigger, and `ending` the recovery. The summary tells what was measured, and then which results a
*doubt* (another possible explanation) makes uncertain. `five_sentences` chooses what fits.
"""

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.link_numbers import (
    BALANCER_LINK,
    CONSUL_LINK,
    DEPLOY_LINK,
    EVICTION_LINK,
    GOSSIP_LINK,
    NODE_LOSS_LINK,
    STARVATION_LINK,
    VAULT_LINK,
)
from lab.checkers.links.metastable import first_failure_s
from lab.checkers.links.node_starved import kept_cpu_share
from lab.checkers.links.nodes_not_ready import first_loss_times_s
from lab.checkers.links.table import LINKS
from lab.checkers.node_losses import find_node_losses
from lab.checkers.poison import first_arrival_at_s, was_poisoned
from lab.checkers.quiet_nodes import describe_cause, read_quiet_losses
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_after_steady
from lab.checkers.verdict import Verdict
from lab.core.formatting import format_links, join_with_and, number, offset, pluralize
from lab.experiments.links import FIRST_PLATFORM_LINK, METASTABLE_LINK
from lab.faults.effects import Effect
from lab.faults.table import FAULTS
from lab.history.history import History
from lab.history.pod_changes import (
    PodChange,
    count_updated_pods,
    find_pod_changes,
    update_periods_s,
)
from lab.report.key_figures import KeyFigures
from lab.report.run.actions import first_disruption_s
from lab.report.run.clusters import describe_blast_radius
from lab.report.run.ending import recovery_clause, response_sentence
from lab.report.run.evicted_pods import describe_evicted_pods
from lab.report.run.failover import FAILOVER_EFFECTS, find_failovers
from lab.report.run.five_sentences import Rank, Sentence, Summary, choose_sentences, ranked
from lab.report.run.opening import describe_trigger, first_trigger_s
from lab.report.run.pod_moves import summarize_injected_loss
from lab.report.run.shippers import describe_missing_lines

SUMMARY_WORDS_MAX = 32
"""The sentence on the cluster has at most this many words, without its outcome."""
BACKLOG_WORDS = 10
"""It has this many more if its opening gives the size of the backlog."""
REASON_WORDS_MAX = 23
LINK_PRIORITY = (NODE_LOSS_LINK, EVICTION_LINK, STARVATION_LINK, GOSSIP_LINK)
"""The sentence on the cluster names as many links as fit, in this order of importance."""
SERVICE_LINKS = (CONSUL_LINK, VAULT_LINK, BALANCER_LINK, DEPLOY_LINK)
"""These links have a sentence of their own, so that their figures are never left out."""


def summarize_run(history: History, verdict: Verdict) -> str:
    """Return the summary, which has at most five sentences."""
    return tell_run(history, verdict).text


def tell_run(history: History, verdict: Verdict) -> Summary:
    """Return the summary and its details. The shippers come first, unless the cluster failed."""
    certainty = ranked(_describe_certainty(verdict), Rank.ESSENTIAL, Rank.CONTEXT)
    events = _describe_events(history, verdict) + certainty
    if verdict.evidence.blast_radius and verdict.verdict != "unknown":
        radius = describe_blast_radius(verdict.evidence.blast_radius)
        return choose_sentences(ranked(radius, Rank.ESSENTIAL, Rank.STORY) + events)

    shippers_rank = Rank.ESSENTIAL if verdict.has_missing_lines else Rank.CONTEXT
    shippers = ranked(describe_missing_lines(verdict.shippers), shippers_rank, Rank.DETAIL)
    if any(verdict.link(link).status == "fired" for link in (NODE_LOSS_LINK, EVICTION_LINK)):
        summary = choose_sentences(events + shippers)
    else:
        summary = choose_sentences(shippers + events)

    label = "Simulated: " if history.is_simulated else ""
    return Summary(label + summary.text, summary.details)


def summary_below_headline(history: History, verdict: Verdict) -> Summary:
    """Return the summary without the reason for a missing verdict, which is shown beside it."""
    if reason_instead_of_summary(history, verdict) is None:
        return tell_run(history, verdict)
    text = f"{describe_missing_lines(verdict.shippers)}{_describe_certainty(verdict)}"
    return choose_sentences(ranked(text, Rank.ESSENTIAL))


def reason_instead_of_summary(history: History, verdict: Verdict) -> str | None:
    """Return why the run has no verdict, if nothing else can be told or if that would mislead."""
    if RunTimes.from_history(history) is None:
        return verdict.reasons[0]
    if verdict.verdict != "unknown":
        return None

    fired = _links_with_status(verdict.links, "fired")
    judged = fired + _links_with_status(verdict.links, "quiet")
    is_platform_judged = any(link >= FIRST_PLATFORM_LINK for link in judged)
    if fired and is_platform_judged and not _has_injected_nodes(verdict):
        return None
    return verdict.reasons[0]


def _describe_certainty(verdict: Verdict) -> str:
    """Say which results are uncertain and which stand, unless the doubts changed none or all."""
    doubted_limits = {name for doubt in verdict.doubts for name in doubt.limits}
    doubted = [result.as_measured() for result in verdict.links if result.is_doubted]
    if not doubted and not doubted_limits:
        return ""
    standing = _standing_results(verdict)
    if not standing:
        return ""

    uncertain = []
    if fired := _links_with_status(doubted, "fired"):
        subject = "the lost nodes" if max(fired) == NODE_LOSS_LINK else "the failures"
        uncertain.append(f"{subject} ({format_links(fired)})")
    if quiet := _links_with_status(doubted, "quiet"):
        uncertain.append(f"the quiet results ({format_links(quiet)})")
    if doubted_limits:
        uncertain.append(f"the results of {pluralize(len(doubted_limits), 'limit')}")
    return (_as_sentence(uncertain, " are uncertain") + _as_sentence(standing)).strip()


def _standing_results(verdict: Verdict) -> list[str]:
    """Return clauses on the platform's links and on the limits that no doubt explains."""
    platform = [result for result in verdict.links if result.link >= FIRST_PLATFORM_LINK]
    clauses = []
    if fired := _links_with_status(platform, "fired"):
        clauses.append(f"{format_links(fired)} fired regardless")
    if quiet := _links_with_status(platform, "quiet"):
        clauses.append(f"{format_links(quiet)} stayed quiet")

    judged_limits = [limit for limit in verdict.limits if limit.status != "unknown"]
    clauses += [f"the limit {limit.name} was {limit.status}" for limit in judged_limits]

    figures = KeyFigures.from_verdict(verdict)
    if figures.requests_failed == 0 and verdict.link(BALANCER_LINK).status == "quiet":
        clauses.append(f"none of {figures.requests:,} user requests failed")
    return clauses


def _describe_events(history: History, verdict: Verdict) -> list[Sentence]:
    """Tell what was measured, whether or not a doubt could explain it."""
    times = RunTimes.from_history(history)
    reason = reason_instead_of_summary(history, verdict)
    if times is None or reason:
        text = f"This run cannot be judged: {_shorten_reason(reason or '')}."
        return [Sentence(text, Rank.ESSENTIAL)]

    verdict = verdict.as_measured()
    losses = find_node_losses(history) if _has_injected_nodes(verdict) else []
    judged = [change for change in find_pod_changes(history) if times.is_judged(change.event.at_s)]
    changes = [change for change in judged if change.cause in ("update", "outside")]
    response = ranked(response_sentence(history, verdict), Rank.ESSENTIAL)

    if failovers := find_failovers(history, times.end_s):
        effects = []
        for failover in failovers:
            effects += ranked(failover.sentences, Rank.STORY, Rank.CONTEXT)
        effects += _describe_side_effects(history, times, verdict) + response
    elif any(loss.is_injected for loss in losses):
        moves = f"{summarize_injected_loss(losses)}{recovery_clause(history, verdict)}."
        effects = ranked(moves + _as_sentence(_service_clauses(verdict, times)), Rank.STORY)
        effects += response
    elif _links_with_status(verdict.links, "fired"):
        effects = _describe_cascade(history, times, verdict, changes) + response
        effects += ranked(_describe_users_p99(verdict), Rank.DETAIL)
        effects += ranked(_describe_open_harm(history, times, verdict), Rank.CONTEXT)
    else:
        calm = _describe_no_effect(history, times, verdict)
        effects = ranked(calm + _as_sentence(_service_clauses(verdict, times)), Rank.STORY)
        effects += response

    faults = _describe_measured_faults(history) + _describe_pod_changes(history, changes)
    return ranked(faults, Rank.STORY) + effects


def _describe_measured_faults(history: History) -> str:
    """Return a sentence for each fault that has measured what it did."""
    text = ""
    for fault in history.faults:
        if fault.measured and fault.name in FAULTS:
            # Another version of the lab may have other figures.
            with suppress(LookupError, TypeError, ValueError):
                text += f"{FAULTS[fault.name].describe_measured(fault.measured)} "
    return text


def _describe_pod_changes(history: History, changes: Sequence[PodChange]) -> str:
    """Tell which pods the rolling update replaced, and which were changed from outside the lab."""
    text = ""
    if update_periods_s(history):
        text = f"The rolling update replaced {pluralize(count_updated_pods(changes), 'pod')}. "

    outside = [change for change in changes if change.cause == "outside"]
    if not outside:
        return text

    deleted = sum(change.is_end for change in outside)
    created = len(outside) - deleted
    verb = "replaced"
    if deleted != created:
        verb = "deleted" if deleted > created else "created"
    return f"{text}Something other than the lab {verb} {pluralize(max(deleted, created), 'pod')}. "


def _describe_side_effects(history: History, times: RunTimes, verdict: Verdict) -> list[Sentence]:
    """Tell what happened besides a failover: other faults, other links, and the requests."""
    # The summary has already told the failovers, the updates, and what faults have measured.
    told_effects = {*FAILOVER_EFFECTS, Effect.PODS_UPDATED}
    unmeasured = [fault for fault in history.faults if not fault.measured]
    untold = {fault.name for fault in unmeasured if fault.effects.isdisjoint(told_effects)}
    text = f" The run also injected {join_with_and(sorted(untold))}." if untold else ""

    skipped_links = set(SERVICE_LINKS)
    has_lost_more_nodes = verdict.link(NODE_LOSS_LINK).status == "fired"
    if history.faults_with(Effect.NODES_STOPPED) and not has_lost_more_nodes:
        skipped_links |= {EVICTION_LINK, GOSSIP_LINK}  # These are the failover itself.
    other_links = [result for result in verdict.links if result.link not in skipped_links]
    text += _as_sentence(list(_clauses_by_fired_link(other_links, times).values()))

    services = _service_clauses(verdict, times)
    figures = KeyFigures.from_verdict(verdict)
    if figures.requests_failed == 0:
        services.append(f"none of {figures.requests:,} user requests failed")
    last = _as_sentence(services, recovery_clause(history, verdict))
    return ranked(text, Rank.STORY) + ranked(last, Rank.ESSENTIAL)


def _describe_cascade(
    history: History, times: RunTimes, verdict: Verdict, changes: Sequence[PodChange]
) -> list[Sentence]:
    """Say what came before the first effect, which links fired, and how the run ended."""
    failed_s = first_failure_s([result for result in verdict.links if result.status == "fired"])
    clauses = _cascade_clauses(history, times, verdict, failed_s)
    starved = verdict.link(STARVATION_LINK)

    first_effect_s = starved.fired_at_s if failed_s is None else failed_s
    changes_s = [change.event.at_s for change in changes]
    opening = describe_trigger(history, verdict, times, first_effect_s, changes_s)

    if failed_s is not None or (verdict.recovery and verdict.recovery.has_acted):
        outcome = recovery_clause(history, verdict)
    else:
        outcome = f"; {_describe_other_links(verdict, 'nothing else failed')}" if clauses else ""

    pods = ""
    if EVICTION_LINK in clauses:
        disruption_s = first_disruption_s(verdict.recovery)
        pods = describe_evicted_pods(history, verdict.link(EVICTION_LINK), disruption_s)

    gossip, gossip_links = _describe_gossip(history, verdict, clauses)
    clauses = {link: clause for link, clause in clauses.items() if link not in gossip_links}
    middle = [
        *ranked(pods, Rank.ASIDE if gossip else Rank.DETAIL),
        *ranked(gossip, Rank.STORY),
        *ranked(_describe_quiet_nodes(history, verdict), Rank.CONTEXT),
    ]

    room = SUMMARY_WORDS_MAX - len(opening.split()) + (BACKLOG_WORDS if verdict.backlog else 0)
    cluster = join_with_and(_cluster_clauses_that_fit(clauses, room))
    services = join_with_and(_service_clauses(verdict, times, told_links=gossip_links))
    services = _with_unharmed_users(services, verdict)

    # The outcome ends the last sentence that names a link that fired.
    if not cluster and not clauses.keys().isdisjoint(SERVICE_LINKS):
        return [Sentence(f"{opening} {services}{outcome}.", Rank.ESSENTIAL), *middle]
    if gossip_links.union(clauses).isdisjoint(SERVICE_LINKS) or not services:
        cluster = cluster or _describe_other_links(verdict, "nothing failed")
        first = Sentence(f"{opening} {cluster}{outcome}.", Rank.ESSENTIAL)
        return [first, *middle, *ranked(_as_sentence([services]), Rank.STORY)]

    first = Sentence(f"{opening} {cluster}.", Rank.ESSENTIAL)
    return [first, *middle, *ranked(_as_sentence([services], outcome), Rank.ESSENTIAL)]


def _cascade_clauses(
    history: History, times: RunTimes, verdict: Verdict, failed_s: float | None
) -> dict[int, str]:
    """Return a clause for each link that fired. `failed_s` is the platform's first failure."""
    clauses = _clauses_by_fired_link(verdict.links, times)
    starved = verdict.link(STARVATION_LINK)

    if failed_s is not None and starved.fired_at_s is not None:
        starved_before_trigger = starved.fired_at_s < first_trigger_s(history, verdict)
        if starved_before_trigger and starved.fired_at_s < failed_s:
            del clauses[STARVATION_LINK]  # The sentence tells what followed the trigger.

    if STARVATION_LINK in clauses and NODE_LOSS_LINK in clauses:
        # A lost node implies a starved one, so only the CPU that it kept is news.
        del clauses[STARVATION_LINK]
        if (kept := kept_cpu_share(starved, times)) is not None:
            share = number(kept, "share")
            clauses[STARVATION_LINK] = f"kubelet and runtime kept {share} of their usual CPU"

    disruption_s = first_disruption_s(verdict.recovery)
    if NODE_LOSS_LINK in clauses and disruption_s is not None:
        losses_s = first_loss_times_s(history, times).values()
        if later := sum(at_s > disruption_s for at_s in losses_s):
            clauses[NODE_LOSS_LINK] += f" ({later:,} after the operator acted)"
    return clauses


def _describe_gossip(
    history: History, verdict: Verdict, clauses: Mapping[int, str]
) -> tuple[str, set[int]]:
    """Return a sentence on the simulated members and on what followed them, and the links in it.

    Consul can be slow before its pool counts as poisoned, so the clauses are in order of time.
    """
    arrival_s = first_arrival_at_s(history)
    gossip = verdict.link(GOSSIP_LINK)
    members = gossip.evidence.get("stand_in_members")

    # If the cluster stayed up, the first sentence has nothing else to tell, and takes these links.
    has_cluster_failed = NODE_LOSS_LINK in clauses or EVICTION_LINK in clauses
    if arrival_s is None or not members or not has_cluster_failed:
        return "", set()

    times_s = {}
    if GOSSIP_LINK in clauses and was_poisoned(gossip):
        times_s[GOSSIP_LINK] = gossip.evidence["poisoned_at_s"]
    slow_s = verdict.link(CONSUL_LINK).fired_at_s
    if CONSUL_LINK in clauses and slow_s is not None and slow_s >= arrival_s:
        times_s[CONSUL_LINK] = slow_s

    since = offset(arrival_s - IncidentClock.from_history(history).zero_s)
    sentence = f"From {since} on, {pluralize(members, 'simulated gossip member')} came and went"
    effects = [clauses[link] for link in sorted(times_s, key=times_s.__getitem__)]
    if effects:
        sentence += f"; {', and '.join(effects)}"
    return f"{sentence}.", set(times_s)


def _describe_quiet_nodes(history: History, verdict: Verdict) -> str:
    """Say whether the loss of nodes spread to those without a backlog, and what took their CPU."""
    result = verdict.link(NODE_LOSS_LINK)
    quiet = result.evidence.get("quiet_nodes")
    if result.status != "fired" or not quiet:
        return ""

    # A node that fell after an operator began to replace the pods shows no spread of the failure.
    disruption_s = first_disruption_s(verdict.recovery) or math.inf
    all_losses = read_quiet_losses(result.evidence)
    losses = [loss for loss in all_losses if loss.at_s < disruption_s]
    period = "" if losses == all_losses else "before the operator acted, "

    subject = f"the {pluralize(len(quiet), 'node')} without the backlog"
    if not losses:
        return _as_sentence([f"{period}{subject} stayed Ready"])

    first = offset(losses[0].at_s - IncidentClock.from_history(history).zero_s)
    when = f"at {first}" if len(losses) == 1 else f"from {first} on"
    if len(losses) < len(quiet):
        subject = f"{len(losses):,} of {subject}"
    return _as_sentence([f"{period}{subject} fell {when}; {describe_cause(losses)}"])


def _cluster_clauses_that_fit(clauses: Mapping[int, str], room: int) -> list[str]:
    """Return the most important clauses that fit into `room` words, in the order of the chain."""
    # Links that a user has added come first.
    by_priority = [link for link in clauses if link not in (*LINK_PRIORITY, *SERVICE_LINKS)]
    by_priority += [link for link in LINK_PRIORITY if link in clauses]

    chosen: list[int] = []
    for link in by_priority:
        words = len(clauses[link].split())
        if words <= room or not chosen:
            chosen.append(link)
            room -= words
    return [clauses[link] for link in sorted(chosen)]


def _service_clauses(
    verdict: Verdict, times: RunTimes, told_links: Collection[int] = ()
) -> list[str]:
    """Return the clauses on Consul's latency, and on the services and requests that failed."""
    by_link = _clauses_by_fired_link(map(verdict.link, SERVICE_LINKS), times)
    if VAULT_LINK in by_link or DEPLOY_LINK in by_link:
        by_link.pop(BALANCER_LINK, None)

    figures = KeyFigures.from_verdict(verdict)
    if CONSUL_LINK not in by_link and figures.consul_ms_p99_peak is not None:
        steady = number(figures.consul_ms_p99_steady, "answer ms")
        peak = number(figures.consul_ms_p99_peak, "answer ms")
        by_link[CONSUL_LINK] = (
            f"Consul's p99 stayed below its threshold ({steady} before, at most {peak} after)"
        )

    clauses = [by_link[link] for link in sorted(by_link) if link not in told_links]
    if figures.requests_failed:
        failures = f"{figures.requests_failed:,} of {figures.requests:,} user requests failed"
        clauses.append(failures + _describe_failures_after_action(verdict, figures.requests_failed))
    return clauses


def _describe_failures_after_action(verdict: Verdict, failed: int) -> str:
    """Say how many of the failed requests came after an action, whose price they may be."""
    recovery = verdict.recovery
    if recovery is None or not recovery.has_acted or not recovery.requests_failed:
        return ""
    how_many = "all" if recovery.requests_failed == failed else f"{recovery.requests_failed:,}"
    return f" ({how_many} of them after the operator had acted)"


def _with_unharmed_users(services: str, verdict: Verdict) -> str:
    """Add to the clauses on the services that no request failed, if the platform did fail."""
    figures = KeyFigures.from_verdict(verdict)
    if not figures.requests or figures.requests_failed or first_failure_s(verdict.links) is None:
        return services
    users = f"none of {figures.requests:,} user requests failed"
    return f"{services}; {users}" if services else users


def _describe_users_p99(verdict: Verdict) -> str:
    """Return a sentence on the users' latency, if the platform failed but answered nearly all."""
    figures = KeyFigures.from_verdict(verdict)
    if not figures.requests or first_failure_s(verdict.links) is None:
        return ""
    if 100 * (figures.requests_failed or 0) >= figures.requests:
        return ""  # A failed request counts as a time-out, so the p99 would only repeat them.
    return f"The users' p99 was {figures.describe_users_p99()}."


def _describe_open_harm(history: History, times: RunTimes, verdict: Verdict) -> str:
    """Warn if the run ended while evicted pods, which may still have served, were being ended."""
    evictions = verdict.link(EVICTION_LINK)
    terminating = present_values(samples_after_steady(history.samples("pods_terminating"), times))
    if evictions.status != "fired" or evictions.recovered_at_s or not any(terminating[-1:]):
        return ""
    return " The run ended before the evicted pods did, so the full harm to users is not known."


def _describe_no_effect(history: History, times: RunTimes, verdict: Verdict) -> str:
    """Say that nothing happened, and name only what was measured and stayed steady."""
    quiet = _links_with_status(verdict.links, "quiet")
    steady = []
    if NODE_LOSS_LINK in quiet:
        nodes = {event["node"] for event in history.events_of("node")}
        steady.append(f"{pluralize(len(nodes), 'node')} stayed Ready")
    if EVICTION_LINK in quiet:
        steady.append("no pod was evicted")
    deploys = verdict.link(DEPLOY_LINK)
    if DEPLOY_LINK in quiet and not deploys.peak:
        steady.append(f"{deploys.evidence['deploys']} deploys succeeded")

    subject = "Nothing that could be judged" if _count_unjudged_links(verdict) else "Nothing"
    opening = f"{subject} left its steady state in {times.end_s - times.steady_end_s:.0f} s"
    return f"{opening}: {join_with_and(steady)}." if steady else f"{opening}."


def _describe_other_links(verdict: Verdict, all_quiet: str) -> str:
    """Return the words `all_quiet`, which are only certain if all links could be judged."""
    if unjudged := _count_unjudged_links(verdict):
        return f"{pluralize(unjudged, 'link')} could not be judged"
    return all_quiet


def _shorten_reason(reason: str) -> str:
    """Return the first line of a reason. A long one is cut after a whole clause, if one fits."""
    first_line, _, _ = reason.strip().partition("\n")
    words = first_line.rstrip(" .:").split()
    if len(words) <= REASON_WORDS_MAX:
        return " ".join(words)

    for count in range(REASON_WORDS_MAX, 0, -1):
        text = " ".join(words[:count])
        if text.endswith((":", ";")):
            return text[:-1]
    return " ".join(words[:REASON_WORDS_MAX]) + " ..."


def _clauses_by_fired_link(results: Iterable[LinkResult], times: RunTimes) -> dict[int, str]:
    clauses = {}
    for result in results:
        if result.status == "fired" and (describe := LINKS[result.link].describe):
            clauses[result.link] = describe(result, times)
    return clauses


def _links_with_status(results: Iterable[LinkResult], status: str) -> list[int]:
    return [result.link for result in results if result.status == status]


def _count_unjudged_links(verdict: Verdict) -> int:
    return sum(link != METASTABLE_LINK for link in _links_with_status(verdict.links, "unknown"))


def _has_injected_nodes(verdict: Verdict) -> bool:
    """Return whether a fault itself took nodes down."""
    return "injected_nodes" in verdict.link(NODE_LOSS_LINK).evidence


def _as_sentence(clauses: Sequence[str], ending: str = "") -> str:
    """Return a space and a sentence, or nothing if there are no clauses."""
    text = join_with_and(clauses)
    return f" {text[:1].upper()}{text[1:]}{ending}." if text else ""
