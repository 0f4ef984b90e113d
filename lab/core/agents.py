"""Tells from the name of a gossip member which pod it runs in.

Each Consul agent is a member of the gossip pool. Usually a pod has one agent, which is named after
the pod. With manifests/factors/many-agents, a pod has several *slots* with one agent each, named
POD-aSLOT-GENERATION. The replacement of a dead agent has the same slot and the next generation.
"""

import re
from dataclasses import dataclass

_MULTI_AGENT_NAME = re.compile(r"^(?P<pod>.+)-a(?P<slot>\d+)-(?P<generation>\d+)$")
"""A plain pod name never matches, because the suffixes that Kubernetes generates have only
consonants and digits (apimachinery rand.go)."""


@dataclass(frozen=True, slots=True)
class GossipMember:
    """Identifies one Consul agent in the gossip pool.

    Args:
        pod: the name of the pod that runs the agent.
        slot: the agent's number within the pod, from 1, or 0 if the pod has only one agent.
        generation: the number of earlier agents in this slot.
    """

    pod: str
    slot: int = 0
    generation: int = 0


def parse_member_name(name: str) -> GossipMember:
    """Split a member's name: `app-x7k2p-a2-0` is the first agent in slot 2 of `app-x7k2p`."""
    match = _MULTI_AGENT_NAME.match(name)
    if match is None:
        return GossipMember(pod=name)
    return GossipMember(match["pod"], int(match["slot"]), int(match["generation"]))


def pod_of_member(name: str) -> str:
    """Return the name of the pod that runs the member with this name."""
    return parse_member_name(name).pod
