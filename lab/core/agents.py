"""Maps names of gossip members to pods.

The only agent of a pod has the pod's name. If a pod has several (manifests/factors/many-agents), they are named POD-aSLOT-GENERATION.
The replacement of a dead agent has the same slot and the next generation.
"""

import re
from dataclasses import dataclass

_MULTI_AGENT_NAME = re.compile(r"^(?P<pod>.+)-a(?P<slot>\d+)-(?P<generation>\d+)$")
"""This cannot match the end of a pod's own name, where Kubernetes uses only consonants and digits (apimachinery rand.go)."""


@dataclass(frozen=True, slots=True)
class GossipMember:
    """Describes a member of the gossip pool.

    Args:
        pod: its pod.
        slot: numbers the agent within its pod, from 1. It is 0 if the pod has only one agent.
        generation: the number of earlier agents in this slot.
    """

    pod: str
    slot: int = 0
    generation: int = 0


def parse_member_name(name: str) -> GossipMember:
    """Parse a member's name."""
    match = _MULTI_AGENT_NAME.match(name)
    return GossipMember(match["pod"], int(match["slot"]), int(match["generation"])) if match else GossipMember(name)


def pod_of_member(name: str) -> str:
    """Return the name of a member's pod."""
    return parse_member_name(name).pod
