"""Measures the CPU use of the Consul agents on each app node.

Together with the CPU use of the sidecars, and of kubelet and runtime, it shows what keeps a starved
node busy. The agents are found in the machine's process table, because a starved kubelet does not
report the containers of the pods that have moved to its node.
"""

from collections.abc import Callable, Mapping, Sequence

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, reason
from lab.probes.snapshots import CounterTracker

SERIES = "consul_agent_cpu_cores"
INTERVAL_S = 4.0
"""A process's CPU time has steps of 10 ms, so the error for one agent is below 0.005 cores."""

AgentCounters = Mapping[str, Mapping[str, float]]
"""These are the CPU seconds of each agent so far, by its node and its process id."""


def agent_cpu(
    nodes: Sequence[str], read_cpu_s: Callable[[Sequence[str]], AgentCounters], clock: Clock
) -> Probe:
    """Return a probe of the cores that all Consul agents of a node use together."""
    tracker = CounterTracker[AgentCounters](clock)

    def sample() -> list[Reading]:
        try:
            change = tracker.read_change("all nodes", lambda: read_cpu_s(nodes))
        except Unavailable as error:
            return [Reading(SERIES, node, None, reason(error)) for node in nodes]
        if change is None:
            return [Reading(SERIES, node, None, FIRST_READING) for node in nodes]

        readings = []
        for node in nodes:
            used_s = _used_between_s(change.before[node], change.now[node])
            readings.append(Reading(SERIES, node, round(used_s / change.elapsed_s, 4)))
        return readings

    return SimpleProbe("agent_cpu", INTERVAL_S, timeout_s=5.0, sample=sample)


def _used_between_s(before: Mapping[str, float], now: Mapping[str, float]) -> float:
    """Add up the agents' CPU time. A new agent counts from its start; an ended one is left out."""
    return sum(max(0.0, used_s - before.get(pid, 0.0)) for pid, used_s in now.items())
