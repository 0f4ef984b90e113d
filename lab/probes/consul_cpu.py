"""Measures the CPU use of Consul's servers, and how often their own caps throttle them."""

from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import CpuCounters, Nodes
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, reason

SERIES = ("consul_cpu_cores", "consul_throttled_ratio")


def consul_cpu_probe(nodes: Nodes, core: str, clock: Clock) -> Probe:
    """Return a probe of each server that runs on the core node now. A pod keeps its cgroup when its server restarts."""
    servers = nodes.consul_cgroups(core)
    previous: dict[str, tuple[float, CpuCounters]] = {}

    def sample_server(server: str) -> list[Reading]:
        before = previous.pop(server, None)
        try:
            at_s, now = previous[server] = clock.now_s(), nodes.cgroup_cpu(core, servers[server])
        except Unavailable as error:
            return [Reading(series, server, None, reason(error)) for series in SERIES]
        if before is None or at_s <= before[0]:
            return [Reading(series, server, None, FIRST_READING) for series in SERIES]
        earlier_s, earlier = before
        cores = (now.used_s - earlier.used_s) / (at_s - earlier_s)
        throttled_ratio = (now.throttled_periods - earlier.throttled_periods) / max(1, now.periods - earlier.periods)
        return [Reading(series, server, round(value, 4)) for series, value in zip(SERIES, (cores, throttled_ratio), strict=True)]

    def sample() -> list[Reading]:
        return [reading for server in servers for reading in sample_server(server)]

    return SimpleProbe("consul_cpu", interval_s=2.0, timeout_s=5.0, sample=sample)
