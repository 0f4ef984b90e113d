"""Writes the sentences that follow a run's summary, on subjects that only some runs have."""

from lab.checkers.links.link_numbers import STARVATION_LINK
from lab.checkers.neighbour import NeighbourVerdict
from lab.checkers.pool import Pool
from lab.checkers.verdict import Verdict
from lab.core.formatting import number, pluralize
from lab.report.run.quota import describe_quota
from lab.report.run.response import describe_recovery
from lab.report.run.shippers import missing_line_hints


def extra_sentences(verdict: Verdict, *, with_sizing: bool = True) -> list[str]:
    """Return a short paragraph on each subject that the run measured."""
    sentences = []
    if verdict.backlog is not None and with_sizing:
        sentences.append(verdict.backlog.describe_flood())
    if verdict.quota is not None:
        sentences.append(describe_quota(verdict.quota, verdict.logs))
    if verdict.recovery is not None:
        sentences.append(describe_recovery(verdict.recovery))
    sentences += missing_line_hints(verdict.shippers)

    starved = verdict.link(STARVATION_LINK)
    if margin := starved.evidence.get("margin"):
        # Only a run on an existing cluster has this margin.
        kept_cores = margin["kept_cores"]
        sentences.append(
            f"The margin: when pods want all CPU, kubelet and runtime of {margin['node']} keep "
            f"{kept_cores:.2g} cores, {kept_cores / margin['at_rest_cores']:.1f} times what they "
            f"use at rest. The longest lease gap was {starved.peak or 0:.0f} s; "
            "by default a node is lost after 40 to 50 s."
        )

    if verdict.evidence.pool is not None:
        sentences.append(describe_pool(verdict.evidence.pool))
    if verdict.evidence.neighbour is not None:
        sentences.append(_describe_neighbour(verdict.evidence.neighbour))
    return sentences


def describe_pool(pool: Pool) -> str:
    """Say how Consul's gossip pool recovered after some of its agents were killed."""
    if pool.calm_after_s is not None:
        recovery = f"calm {pool.calm_after_s:.0f} s after the last kill"
    elif pool.restless_until_s is not None:
        recovery = (
            f"still not calm {pool.restless_until_s:.0f} s after the last kill; "
            f"the run ended after {pool.watched_s:.0f} s"
        )
    else:
        recovery = "never calm"

    returns = pluralize(pool.phantoms, "return")
    mistakes = f"{returns} of {pluralize(pool.phantom_members, 'member')} known to be dead"
    if pool.false_positives:
        member_s = pool.false_positives.member_s
        mistakes += f", {member_s:,.0f} member-seconds of running members marked as failed"
    return f"The pool: {recovery}; {mistakes}."


def _describe_neighbour(neighbour: NeighbourVerdict) -> str:
    """Say what a second cluster suffered, which had no faults. The verdict's reasons say why."""
    where = "in the same pool" if neighbour.pool == "shared" else "with its own pool"
    fate = "cannot be judged" if neighbour.condition == "unknown" else f"was {neighbour.condition}"
    clauses = [
        f"The neighbour, {where}, {fate}",
        f"its running agents were marked as failed {pluralize(neighbour.held_for_failed, 'time')}",
    ]

    if neighbour.nodes_stayed_ready:
        clauses.append("its nodes stayed Ready")
    elif neighbour.nodes_stayed_ready is not None:
        clauses.append("one of its nodes became NotReady")

    pool = neighbour.after_the_kills
    if pool is not None and pool.false_positives is not None:
        member_s = f"{pool.false_positives.member_s:,.0f} member-seconds"
        clauses.append(f"its agents saw running members as failed for {member_s}")
    if pool is not None and pool.agent_reads_steady and pool.agent_reads_after:
        before = number(pool.agent_reads_steady.p99, "answer ms")
        after = number(pool.agent_reads_after.p99, "answer ms")
        clauses.append(f"p99 at its agents was {before} before and {after} after the kills")
    return "; ".join(clauses) + "."
