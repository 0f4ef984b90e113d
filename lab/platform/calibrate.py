"""Measures the CPU use of idle nodes, so that caps are multiples of it and work on any machine.

The result is cached, because it depends on the machine and the workload, not on the cluster.
"""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from statistics import fmean
from typing import Any

from lab.core import paths
from lab.core.files import write_whole
from lab.core.progress import Progress
from lab.experiments.experiment import LINES_PER_REQUEST, Workload
from lab.platform.caps import Plan, Use
from lab.platform.cluster import PlatformCluster
from lab.platform.settle import until

WINDOW_S = 20.0
"""Length of the measurement in seconds. Chosen: covers the periodic work of the pods several times."""

SETTLED_SHARE = 0.95
LOOKS_MAX = 8
"""The use under load counts once it is not a twentieth lower than 10 s before. Chosen: two measurements differ by 6 %. This does not notice other work
that goes on during the whole measurement."""

CALM_WINDOW_S = 5.0
PERIOD_WINDOWS = 2
"""These cover one period of the pods' probes and Consul's checks (10 s), which all run at the same time."""

CALM_SHARE = 0.9
"""Chosen: an idle node uses 0.6 of its cap, one that is still starting pods all of it."""
LEVEL_SHARE = 0.9
LEVEL_WINDOWS = 4
"""Chosen: the use is steady if it was less than a tenth higher 20 s ago. Before a run with known caps one period is enough, because the
steady phase follows."""
TRUE_SHARE = 0.9
"""Chosen: a cap that is a quarter too high can prevent the cascade, and two measurements differ by 6 %."""

GOOD_FOR = timedelta(minutes=15)
"""Chosen: the speed of a virtual machine changes within the hour, and a new measurement takes half a minute."""

KEPT = "steady-use.json"
"""File in the cache. The older `calibration.json` has values that are a quarter too high."""

CALM_ALLOWED_S = 120.0
"""Chosen: Consul's agents and the loggers settle within half a minute after the last pod starts."""


@dataclass(frozen=True, slots=True)
class Calibration:
    """Steady CPU use of an app node in cores, mean and maximum, measured without caps under this workload; the time is in ISO 8601."""

    pods: int
    requests_per_s: float
    use_cores: float
    use_cores_max: float
    window_s: float
    measured_utc: str
    agents_per_pod: int = 1
    logging: bool = True
    gossip_slowdown: float = 1.0
    calm_cores: float = 0.0
    """Mean use without load, measured just before. Later runs use it to check the calibration; 0 if an older version did not store it."""
    core_use_cores: float = 0.0
    """Use of the core node; 0 if an older version did not store it."""
    lines_per_request: int = LINES_PER_REQUEST

    @property
    def use(self) -> Use:
        """The use that caps are computed from."""
        return Use(self.use_cores, self.core_use_cores)

    def is_stale(self, calm_cores: float) -> bool:
        """Is the current use without load so much lower that the calibration was disturbed by other work?"""
        return calm_cores < TRUE_SHARE * self.calm_cores


def measure(cluster: PlatformCluster, workload: Workload, calm_cores: float) -> Calibration:
    """Measure the settled use of the nodes over `WINDOW_S`, under load and without caps; `calm_cores` is their use without load."""
    by_node = _settled(cluster, [*cluster.app_nodes, cluster.core])
    core_use = round(by_node.pop(cluster.core), 4)
    uses = list(by_node.values())
    use, most = round(sum(uses) / len(uses), 4), round(max(uses), 4)
    return Calibration(
        workload.pods,
        workload.requests_per_s,
        use,
        most,
        WINDOW_S,
        cluster.clock.utc().isoformat(timespec="seconds"),
        agents_per_pod=workload.agents_per_pod,
        logging=workload.logging,
        gossip_slowdown=workload.gossip_slowdown,
        calm_cores=calm_cores,
        core_use_cores=core_use,
        lines_per_request=workload.lines_per_request,
    )


def _settled(cluster: PlatformCluster, nodes: Sequence[str]) -> dict[str, float]:
    """Mean use of each node over the first `WINDOW_S` in which their total does not fall, or over the last one after `LOOKS_MAX`."""
    uses = [uses_cores(cluster, WINDOW_S / 2, nodes)]
    while len(uses) < 2 or (len(uses) < LOOKS_MAX and sum(uses[-1].values()) < SETTLED_SHARE * sum(uses[-2].values())):
        uses.append(uses_cores(cluster, WINDOW_S / 2, nodes))
    return {name: fmean(use[name] for use in uses[-2:]) for name in nodes}


def uses_cores(cluster: PlatformCluster, window_s: float, nodes: Sequence[str]) -> dict[str, float]:
    """Mean use of each of these nodes over `window_s`, in cores."""
    before = {name: _read(cluster, name) for name in nodes}
    cluster.clock.sleep(window_s)
    after = {name: _read(cluster, name) for name in nodes}
    return {name: (after[name][1] - before[name][1]) / (after[name][0] - before[name][0]) for name in nodes}


def _read(cluster: PlatformCluster, name: str) -> tuple[float, float]:
    """The time, and the CPU seconds used until then. Nodes are read one after another, so each has its own time."""
    used_s = cluster.nodes.cpu(name).used_s
    return cluster.clock.now_s(), used_s


def await_calm(cluster: PlatformCluster, progress: Progress, plan: Plan | None = None) -> float:
    """Wait until the pods have finished starting: their start must not count as steady use, nor run into a cap.

    A large gossip pool that is capped before it is calm does not recover.

    Args:
        cluster: the cluster, without caps and without load.
        progress: shows one step.
        plan: the planned caps, which no app node may nearly reach; None if unknown.

    Returns:
        Mean use of an app node in cores over the last `PERIOD_WINDOWS`.

    Raises:
        Aborted: a node stays busy, or its use is still falling.
    """
    means: list[float] = []
    back = LEVEL_WINDOWS if plan is None else PERIOD_WINDOWS

    def busy() -> str:
        uses = uses_cores(cluster, CALM_WINDOW_S, cluster.app_nodes)
        means.append(sum(uses.values()) / len(uses))
        if plan is not None and (most := {name: use for name, use in uses.items() if use > CALM_SHARE * plan.app_cap_cores}):
            return ", ".join(f"{name} uses {use:.2f} of {plan.app_cap_cores:.2f} cores" for name, use in most.items())
        level = len(means) > back and means[-1] >= LEVEL_SHARE * means[-1 - back]
        return "" if level else f"a node uses {means[-1]:.3f} cores, and this may still be falling"

    until(progress, cluster.clock, "calm nodes", busy, CALM_ALLOWED_S)
    return round(fmean(means[-PERIOD_WINDOWS:]), 4)


def remember(calibration: Calibration) -> None:
    """Store it for later runs of the same workload on this machine."""
    kept = {**_kept(), _key(calibration): asdict(calibration)}
    path = paths.cache() / KEPT
    path.parent.mkdir(parents=True, exist_ok=True)
    write_whole(path, json.dumps(kept, indent=1))


def forget_stale(now: datetime) -> None:
    """Delete calibrations that are too old, so that the next run measures again."""
    kept = _kept()
    good = {key: stored for key, stored in kept.items() if now - datetime.fromisoformat(stored["measured_utc"]) <= GOOD_FOR}
    if len(good) < len(kept):
        write_whole(paths.cache() / KEPT, json.dumps(good, indent=1))


def forget(workload: Workload) -> None:
    """Delete the calibration of this workload, so that the next run measures again."""
    kept = _kept()
    if kept.pop(_key(workload), None) is not None:
        write_whole(paths.cache() / KEPT, json.dumps(kept, indent=1))


def recall(workload: Workload) -> Calibration | None:
    """The stored calibration of this workload, or None. Ignores unknown fields of newer versions."""
    stored = _kept().get(_key(workload))
    try:
        return Calibration(**stored) if stored else None
    except TypeError:
        return None


def _key(measured: Workload | Calibration) -> str:
    """Everything that a node's steady use depends on, except Consul's version and the container runtime: those are compared under the same caps."""
    agents = f", {measured.agents_per_pod} agents each" if measured.agents_per_pod > 1 else ""
    slow = f", gossip {measured.gossip_slowdown:g} times as slow" if measured.gossip_slowdown > 1 else ""
    lines = f" of {measured.lines_per_request} lines" if measured.lines_per_request != LINES_PER_REQUEST else ""
    return f"{measured.pods} pods{agents}{slow}, {measured.requests_per_s:g} requests/s{lines}{'' if measured.logging else ', no Kafka'}"


def _kept() -> dict[str, Any]:
    """All stored calibrations; none if the file is damaged, as they can be measured again."""
    path = paths.cache() / KEPT
    try:
        return dict(json.loads(path.read_text(encoding="utf-8"))) if path.exists() else {}
    except ValueError:
        return {}
