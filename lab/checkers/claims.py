"""Computes the figures that show how well a run reproduces the incident.

In the *incident* that the lab is modelled on, a flood of logs took down Kubernetes nodes, and then
Consul. The lab *claims* four things of a reproduction, each with a minimum below. None changes the
verdict. The *release* is the moment at which the last fault is healed.
"""

from pydantic import Field

from lab.checkers.consul_latency import p99_ms_between
from lab.checkers.consul_reads import agent_reads
from lab.checkers.links.nodes_not_ready import nodes_not_ready_since
from lab.checkers.links.pods_evicted import count_original_pods
from lab.checkers.members import gone_members, gone_share, steady_pool_size
from lab.checkers.poison import Poison
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import timed_values
from lab.history.history import History

LOST_NODES_MIN = 2  # Several nodes become NotReady.
EVICTED_SHARE_MIN = 0.25  # A quarter of the pods is evicted, not counting replacements.
READ_P99_RATIO_MIN = 10.0  # Reads from Consul take ten times as long.
GONE_MEMBERS_SHARE_MIN = 0.25  # A quarter of the members drops out of the gossip pool.
# In a run with a stand-in for the rest of the pool, a poisoned pool meets that last claim too.


class Claims(VerdictPart):
    """These figures compare the run with the incident.

    Null means not measured; `met` is true only if all four reach their minimum.
    """

    nodes_not_ready_after_release: int
    pods_evicted_share: float = Field(
        description="share of the pods of the steady phase that were evicted, "
        "without their replacements"
    )
    agent_read_ms_p99_steady: float | None
    agent_read_ms_p99_after_release: float | None
    agent_read_p99_ratio: float | None
    members_gone_share: float | None = Field(
        description="distinct members that failed or left, as a share of the steady pool"
    )
    members_gone_share_at_once: float | None = Field(
        description="largest share that had failed or left at the same time, "
        "beyond the steady state"
    )
    met: bool


def compute_claims(history: History, times: RunTimes) -> Claims:
    """Measure the four claims.

    Nodes and reads count from the release, pods and members from the end of the steady phase.
    """
    lost_nodes = len(nodes_not_ready_since(history, times, times.from_release_s))
    evicted_share = count_original_pods(history, times).evicted_share

    reads = agent_reads(history)
    steady_ms = p99_ms_between(reads, *times.steady_period_s)
    later_ms = p99_ms_between(reads, times.from_release_s, times.end_s)
    p99_ratio = None
    if steady_ms and later_ms is not None:
        p99_ratio = later_ms / steady_ms

    pool_size = steady_pool_size(history, times)
    members_gone_share = len(gone_members(history, times)) / pool_size if pool_size else None
    gone_share_at_once = _peak_gone_share_above_baseline(history, times)
    is_gossip_hit = members_gone_share is not None and members_gone_share >= GONE_MEMBERS_SHARE_MIN

    # Once a stand-in's members come, the lab no longer follows single members.
    if poison := Poison.from_history(history, times):
        members_gone_share = gone_share_at_once = None
        is_gossip_hit = is_gossip_hit or poison.began_at_s() is not None

    minimums_reached = [
        lost_nodes >= LOST_NODES_MIN,
        evicted_share >= EVICTED_SHARE_MIN,
        p99_ratio is not None and p99_ratio >= READ_P99_RATIO_MIN,
        is_gossip_hit,
    ]
    return Claims(
        nodes_not_ready_after_release=lost_nodes,
        pods_evicted_share=evicted_share,
        agent_read_ms_p99_steady=steady_ms,
        agent_read_ms_p99_after_release=later_ms,
        agent_read_p99_ratio=p99_ratio,
        members_gone_share=members_gone_share,
        members_gone_share_at_once=gone_share_at_once,
        met=all(minimums_reached),
    )


def _peak_gone_share_above_baseline(history: History, times: RunTimes) -> float | None:
    """Return the largest share of the pool that was gone, beyond that of the steady phase."""
    shares = timed_values(gone_share(history, times))
    # Members that were gone during the warm-up count as normal too.
    normal_shares = [share for at_s, share in shares if times.begin_s <= at_s < times.steady_end_s]
    later_shares = [share for at_s, share in shares if times.is_judged(at_s)]
    if not later_shares:
        return None
    return max(later_shares) - max(normal_shares, default=0.0)
