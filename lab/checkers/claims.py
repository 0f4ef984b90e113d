"""Computes the figures that show how well a run reproduces the incident."""

from pydantic import Field

from lab.checkers.links.consul_slow import read_ms_p99
from lab.checkers.links.gossip_churn import gone_members, gone_share, steady_pool_size
from lab.checkers.links.nodes_not_ready import nodes_not_ready_since
from lab.checkers.links.pods_evicted import evicted_pods_share
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import timed_values
from lab.history.history import History

LOST_NODES_MIN, EVICTED_SHARE_MIN, READ_SLOWDOWN_MIN, GONE_MEMBERS_SHARE_MIN = 2, 0.25, 10.0, 0.25
"""A run must reach these values to count as a reproduction of the incident."""


class Claims(VerdictPart):
    """These figures compare the run with the incident. Null means not measured; `met` is true only if all four reach their minimum."""

    nodes_not_ready_after_release: int
    pods_evicted_share: float = Field(description="share of the pods of the steady phase that were evicted, without their replacements")
    agent_read_ms_p99_steady: float | None
    agent_read_ms_p99_after_release: float | None
    agent_read_p99_ratio: float | None
    members_gone_share: float | None = Field(description="distinct members that failed or left, as a share of the steady pool")
    members_gone_share_at_once: float | None = Field(
        description="largest share that had failed or left at the same time, beyond the steady state"
    )
    met: bool


def compute_claims(history: History, times: RunTimes) -> Claims:
    """Compute the four figures. Nodes and reads count from the last heal, pods and members from the end of the steady phase."""
    steady_ms = read_ms_p99(history, times.settled_s, times.steady_end_s)
    later_ms = read_ms_p99(history, times.from_release_s, times.end_s)
    ratio = later_ms / steady_ms if later_ms is not None and steady_ms else None
    shares = timed_values(gone_share(history, times))
    before = max((share for at_s, share in shares if times.begin_s <= at_s < times.steady_end_s), default=0.0)
    at_once = max((share - before for at_s, share in shares if times.is_judged(at_s)), default=None)
    pool = steady_pool_size(history, times)
    gone = len(gone_members(history, times)) / pool if pool else None
    nodes = len(nodes_not_ready_since(history, times, times.from_release_s))
    evicted = evicted_pods_share(history, times)
    has_consul_failed = (ratio or 0) >= READ_SLOWDOWN_MIN and (gone or 0) >= GONE_MEMBERS_SHARE_MIN
    return Claims(
        nodes_not_ready_after_release=nodes,
        pods_evicted_share=evicted,
        agent_read_ms_p99_steady=steady_ms,
        agent_read_ms_p99_after_release=later_ms,
        agent_read_p99_ratio=ratio,
        members_gone_share=gone,
        members_gone_share_at_once=at_once,
        met=nodes >= LOST_NODES_MIN and evicted >= EVICTED_SHARE_MIN and has_consul_failed,
    )
