"""Counts the running members that a random Consul agent wrongly marks as failed.

`gossip_fp` counts these false positives at any agent. But a starved agent misses acknowledgements
that did arrive, so it marks others as failed because of its own trouble. `gossip_fp_minus`
therefore has a value only if the agent is healthy.

The terms FP and FP- are from Dadgar, Phillips and Currey, "Lifeguard: Local Health Awareness for
More Accurate Failure Detection" (2018). The paper counts events, while this probe counts the
members that are marked when it asks. An agent may be too starved to answer, so FP is a lower bound.
"""

from collections.abc import Callable

from lab.adapters.consul import ConsulClient
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.core.reasons import ReasonCode
from lab.probes.gossip import RunningAgents, not_listed
from lab.probes.polling import missing, polling_probe, reason

HEALTHY_SCORE = 0
"""A member has this score if all its probes are answered in time (memberlist's awareness.go)."""
TARGET = "agents"


def agent_views(
    agents: ConsulClient, running_agents: RunningAgents, is_pool_large: Callable[[], bool] = bool
) -> Probe:
    """Return a probe of `gossip_fp` and `gossip_fp_minus`.

    `agents` must open a new connection each time, to reach another agent. The interval is 5 s,
    because a view of 300 members has 100 kB.
    """

    def measure() -> list[Reading]:
        if is_pool_large():
            return not_listed(("gossip_fp", "gossip_fp_minus"), TARGET)
        return _measure_false_positives(agents, running_agents)

    return polling_probe(
        "gossip_views",
        measure,
        interval_s=5.0,
        timeout_s=10.0,
        max_in_flight=2,
        wait_share=0.4,
    )


def _measure_false_positives(agents: ConsulClient, running_agents: RunningAgents) -> list[Reading]:
    try:
        view = agents.gossip_pool_view()
    except Unavailable as error:
        return missing(("gossip_fp", "gossip_fp_minus"), TARGET, reason(error))

    failed = {name for name, state in view.members.items() if state == "failed"}
    # The running agents are looked up only if needed, because that scans the process table.
    false_positives = len(failed & running_agents()) if failed else 0

    if view.health_score == HEALTHY_SCORE:
        at_healthy_agent = Reading("gossip_fp_minus", TARGET, false_positives)
    else:
        why = f"not asked of a healthy member: {view.name} has the score {view.health_score}"
        at_healthy_agent = Reading("gossip_fp_minus", TARGET, None, why, code=ReasonCode.NOT_ASKED)
    return [Reading("gossip_fp", TARGET, false_positives), at_healthy_agent]
