"""Compares the members of Consul's gossip pool with the pods that exist.

Before a run, the pool must consist of exactly the servers and the agents of the workload's pods. A
member that is missing may still join, and one that is no longer wanted may still be shown as alive.
But a *stale* member, which is unwanted and has failed or left, stays listed for a day or more.
"""

from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass

from lab.adapters.consul import ConsulClient
from lab.adapters.kube import NAME_LABEL, Kube
from lab.core.agents import parse_member_name, pod_of_member

CONSUL_SERVERS = 3
"""manifests/core/consul.yaml starts this many servers."""
DEPARTED_STATES = ("failed", "left")


@dataclass(frozen=True, slots=True)
class PoolComparison:
    """Counts how the pool differs from the pods, and names its stale members."""

    alive: int
    missing: int
    unexpected: int
    stale_members: list[str]

    def describe_difference(self) -> str | None:
        """Return a text such as "26 alive, 2 missing, 0 unexpected", or None if the pool fits."""
        if not self.missing and not self.unexpected:
            return None
        return f"{self.alive} alive, {self.missing} missing, {self.unexpected} unexpected"


def alive_members(consul: ConsulClient) -> list[str]:
    """Return the names of the members that a server or an agent considers alive."""
    return [name for name, state in consul.members().items() if state == "alive"]


def compare_with_pods(consul: ConsulClient, kube: Kube, agents_per_pod: int) -> PoolComparison:
    """Compare the pool with the pods of the servers and of the workload."""
    wanted_by_pod = _wanted_members_by_pod(kube, agents_per_pod)
    states = consul.members()
    alive_by_pod = Counter(pod_of_member(name) for name in states if states[name] == "alive")

    missing = 0
    surplus = 0
    for pod, wanted in wanted_by_pod.items():
        missing += max(0, wanted - alive_by_pod[pod])
        surplus += max(0, alive_by_pod[pod] - wanted)

    # In a pod with several agents, one that died during the start is replaced. It counts as gone
    # only once its replacement is a member, because an agent marked as failed may still be alive.
    replaced = _replaced_members(states)
    gone = []
    for name, state in states.items():
        is_dead_and_replaced = state != "alive" and name in replaced
        if pod_of_member(name) not in wanted_by_pod or is_dead_and_replaced:
            gone.append(name)

    return PoolComparison(
        alive=alive_by_pod.total(),
        missing=missing,
        unexpected=len(gone) + surplus,
        stale_members=sorted(name for name in gone if states[name] in DEPARTED_STATES),
    )


def _wanted_members_by_pod(kube: Kube, agents_per_pod: int) -> dict[str, int]:
    members_by_component = {"app": agents_per_pod, "consul": 1}

    wanted_by_pod = {}
    for pod in kube.pods():
        component = pod["metadata"]["labels"].get(NAME_LABEL)
        if component in members_by_component:
            wanted_by_pod[pod["metadata"]["name"]] = members_by_component[component]
    return wanted_by_pod


def _replaced_members(names: Collection[str]) -> set[str]:
    """Return the members whose slot in their pod also has a member of a later generation."""
    members = {name: parse_member_name(name) for name in names}

    newest_generations: dict[tuple[str, int], int] = {}
    for member in members.values():
        slot = (member.pod, member.slot)
        newest_generations[slot] = max(member.generation, newest_generations.get(slot, 0))

    return {
        name
        for name, member in members.items()
        if member.generation < newest_generations[member.pod, member.slot]
    }
