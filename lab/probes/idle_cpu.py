"""Measures how much CPU the machine of a kind cluster has left."""

from collections.abc import Callable, Iterable, Mapping, Sequence

from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.probes.polling import FIRST_READING, SimpleProbe, reason

SERIES = "host_idle_ratio"
INTERVAL_S = 2.0
"""CPU time has steps of 10 ms, so the error for one core is 0.5 %."""


def idle_cpu_probe(read_counters: Callable[[], Mapping[str, Sequence[float]]], pinned_cores: Iterable[int]) -> Probe:
    """Return a probe of the idle share since its last sample, for the whole machine (`host`) and for each of these cores (`cpu0`).

    Args:
        read_counters: returns the idle and the total CPU seconds, by the names of /proc/stat.
        pinned_cores: lists the cores that nodes are pinned to. Such a node cannot use the idle time of other cores.
    """
    targets = {"cpu": "host", **{f"cpu{core}": f"cpu{core}" for core in sorted(pinned_cores)}}
    previous: dict[str, Sequence[float]] = {}

    def reading(name: str, now: Sequence[float] | None) -> Reading:
        before = previous.get(name)
        if before is None or now is None or now[1] <= before[1]:
            return Reading(SERIES, targets[name], None, FIRST_READING)
        return Reading(SERIES, targets[name], round(max(0.0, now[0] - before[0]) / (now[1] - before[1]), 3))

    def sample() -> list[Reading]:
        try:
            counters = read_counters()
        except Unavailable as error:
            return [Reading(SERIES, target, None, reason(error)) for target in targets.values()]
        readings = [reading(name, counters.get(name)) for name in targets]
        previous.update(counters)
        return readings

    return SimpleProbe("idle_cpu", interval_s=INTERVAL_S, timeout_s=INTERVAL_S, sample=sample)
