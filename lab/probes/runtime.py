"""Measures whether each node's container runtime and kubelet still do their work.

`runtime_latency` shows a runtime that waits for CPU, and is part of every run. The other probes
show a runtime that is blocked although its node has CPU to spare. They run only if the runtime has
more work than usual: with a Docker daemon, or if the app logs to stdout.

The probes that make a call ask one node after another. A *round* is the time for all nodes.
"""

import itertools
import math
import re
from collections import Counter
from collections.abc import Callable, Sequence
from datetime import datetime

from lab.adapters.kube import Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import KUBELET, RUNTIME
from lab.core.protocols import Probe, Reading
from lab.probes.pods import PodWatch
from lab.probes.polling import FIRST_READING, SimpleProbe, measured, polling_probe, reason
from lab.probes.reflector import cached_reading
from lab.probes.snapshots import CounterTracker

POD_LATE_AFTER_S = 30.0
"""A pod is late this long after its grace period or its creation. On an idle node, pods stop within
a second, and start within 10 s."""

CGROUP_BY_SERIES = {"runtime_cpu_cores": RUNTIME, "kubelet_cpu_cores": KUBELET}
"""The runtime's cgroup has the daemon, its shims, and the node's few other systemd services."""

LAST_RELIST_PATTERN = re.compile(r"^kubelet_pleg_last_seen_seconds (\S+)$", re.MULTILINE)
"""This metric is the Unix time at which the kubelet last began to list its containers. Its PLEG
(pod lifecycle event generator) does so every second, and the node becomes NotReady after 3 minutes
without a list. Source: kubernetes pkg/kubelet/pleg/generic.go."""


def runtime_latency(nodes: Sequence[str], time_call_s: Callable[[str, float], float]) -> Probe:
    """Return a probe that times a call to each runtime, made by `time_call_s(node, timeout_s)`.

    The call needs very little CPU, so anything above a few milliseconds is time spent waiting.
    """
    round_s = 4.0  # A starving node is measured three times before it becomes NotReady.
    timeout_s = 10.0  # After this time, a kubelet considers its runtime broken.
    interval_s = round_s / len(nodes)
    rotation = itertools.cycle(nodes)

    def measure() -> list[Reading]:
        node = next(rotation)
        return [measured("cri_latency_ms", node, lambda: time_call_s(node, timeout_s) * 1000)]

    # The probe keeps its rate even if every call hangs until its time-out.
    max_in_flight = math.ceil(timeout_s / interval_s)
    return polling_probe(
        "cri", measure, interval_s=interval_s, timeout_s=timeout_s, max_in_flight=max_in_flight
    )


def stuck_pods(nodes: Sequence[str], watch: PodWatch, clock: Clock) -> Probe:
    """Return a probe that counts each node's pods that are late to stop or to start."""

    def is_long_ago(timestamp: str) -> bool:
        if not timestamp:
            return False
        age = clock.utc() - datetime.fromisoformat(timestamp)
        return age.total_seconds() > POD_LATE_AFTER_S

    def sample() -> list[Reading]:
        problem = watch.problem
        not_stopped: Counter[str] = Counter()
        not_started: Counter[str] = Counter()
        for pod in watch.pods():
            if pod.terminating:
                if is_long_ago(pod.delete_by):
                    not_stopped[pod.node] += 1
            elif pod.phase == "Pending" and is_long_ago(pod.created_at):
                not_started[pod.node] += 1

        readings = []
        for node in nodes:
            readings.append(cached_reading("pods_not_stopped", node, not_stopped[node], problem))
            readings.append(cached_reading("pods_not_started", node, not_started[node], problem))
        return readings

    return SimpleProbe("stuck_pods", interval_s=2.0, timeout_s=1.0, sample=sample)


def container_status_latency(
    nodes: Sequence[str], watch: PodWatch, time_call_s: Callable[[str, float, str], float]
) -> Probe:
    """Return a probe that times each runtime's answer about the status of a stopping container.

    The kubelet makes the same call pod by pod, and sees no other pod until it returns or 2 minutes
    have passed. `time_call_s(node, timeout_s, container)` makes one call. A node without a stopping
    container is skipped.
    """
    timeout_s = 10.0
    round_s = timeout_s
    rotation = itertools.cycle(nodes)

    def measure() -> list[Reading]:
        node = next(rotation)
        container = _find_stopping_container(watch, node)
        if container is None:
            return []

        def time_call_ms() -> float:
            return time_call_s(node, timeout_s, container) * 1000

        return [measured("container_status_ms", node, time_call_ms)]

    return polling_probe(
        "container_status",
        measure,
        interval_s=round_s / len(nodes),
        timeout_s=timeout_s,
        max_in_flight=len(nodes) + 1,
        wait_share=0.5,
    )


def _find_stopping_container(watch: PodWatch, node: str) -> str | None:
    for pod in watch.pods():
        if pod.node == node and pod.terminating and pod.container:
            return pod.container
    return None


def kubelet_relist_age(nodes: Sequence[str], kube: Kube, clock: Clock) -> Probe:
    """Return a probe of how long ago each kubelet last began to list its containers."""
    round_s = 20.0  # The kubelet's own threshold is 180 s, and each response has 100 kB.
    timeout_s = 3.0  # A kubelet that has CPU answers in milliseconds.
    rotation = itertools.cycle(nodes)

    def read_age_s(node: str) -> float:
        metrics = kube.text(f"/api/v1/nodes/{node}/proxy/metrics", timeout_s=timeout_s)
        last_relist = LAST_RELIST_PATTERN.search(metrics)
        if last_relist is None:
            tried = f"read when {node} listed its containers"
            raise Unavailable(tried, "its metrics do not say it")
        return max(0.0, clock.utc().timestamp() - float(last_relist[1]))

    def sample() -> list[Reading]:
        node = next(rotation)
        return [measured("kubelet_list_age_s", node, lambda: read_age_s(node))]

    return SimpleProbe("container_list", round_s / len(nodes), timeout_s, sample)


def runtime_cpu(
    nodes: Sequence[str], read_cpu_s: Callable[[str, str], float], clock: Clock
) -> Probe:
    """Return a probe of the cores used by each node's runtime and kubelet.

    `read_cpu_s(node, cgroup)` returns the CPU seconds so far. The interval is 10 s, because a
    reading takes 20 ms where the processes must be read one by one.
    """
    trackers = {series: CounterTracker[float](clock) for series in CGROUP_BY_SERIES}

    def read_cores(node: str, series: str) -> Reading:
        cgroup = CGROUP_BY_SERIES[series]
        try:
            change = trackers[series].read_change(node, lambda: read_cpu_s(node, cgroup))
        except Unavailable as error:
            return Reading(series, node, None, reason(error))

        if change is None or change.now < change.before:
            return Reading(series, node, None, FIRST_READING)
        return Reading(series, node, round((change.now - change.before) / change.elapsed_s, 4))

    def sample() -> list[Reading]:
        return [read_cores(node, series) for node in nodes for series in CGROUP_BY_SERIES]

    return SimpleProbe("runtime_cpu", interval_s=10.0, timeout_s=5.0, sample=sample)
