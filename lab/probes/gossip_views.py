"""Measures link 5: false positives as random agents of the pool see them (FP), and as healthy agents see them (FP-).

A starved agent misses acknowledgements that did arrive, so it marks others as failed because of its own trouble. FP- leaves such agents
out. The terms are from Dadgar, Phillips, Currey, "Lifeguard: Local Health Awareness for More Accurate Failure Detection" (2018). The
paper counts events, while this probe counts the members that are marked as failed when it asks. An agent that is too starved to answer
is not counted, so FP is a lower bound.
"""

from collections.abc import Callable

from lab.adapters.consul import Consul
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.core.reasons import ReasonCode
from lab.probes.polling import missing, polling_probe, reason

HEALTHY_SCORE = 0
"""A member has this score if all its probes are answered in time (hashicorp/memberlist awareness.go)."""
SERIES_TARGET = "agents"


def agent_views(agents: Consul, running_agents: Callable[[], set[str]]) -> Probe:
    """Count the running members that a random agent marks as failed: `gossip_fp`, and also `gossip_fp_minus` if that agent is healthy.

    `agents` must open a new connection each time, to reach another agent. The interval is 5 s because a view of 300 members has 100 kB.
    """

    def measure() -> list[Reading]:
        try:
            view = agents.gossip_pool_view()
        except Unavailable as error:
            return missing(("gossip_fp", "gossip_fp_minus"), SERIES_TARGET, reason(error))
        failed = {name for name, state in view.members.items() if state == "failed"}
        false_positives = len(failed & running_agents()) if failed else 0
        why = (
            None if view.health_score == HEALTHY_SCORE else f"not asked of a healthy member: {view.name} has the score {view.health_score}"
        )
        return [
            Reading("gossip_fp", SERIES_TARGET, false_positives),
            Reading("gossip_fp_minus", SERIES_TARGET, None if why else false_positives, why, code=ReasonCode.NOT_ASKED if why else None),
        ]

    return polling_probe("gossip_views", measure, interval_s=5.0, timeout_s=10.0, max_in_flight=2, wait_share=0.4)
