"""Measures link 2 on a node with spare CPU: whether its runtime still reports, stops and starts containers, and the kubelet sees them.

These probes run only if the runtime has more work than usual: with a Docker daemon, or if the app logs to stdout.
"""

import itertools
import re
from collections.abc import Callable, Sequence
from datetime import datetime

from lab.adapters.kube import Kube
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.nodes import KUBELET, RUNTIME
from lab.core.protocols import Probe, Reading
from lab.probes.pods import PodWatch
from lab.probes.polling import FIRST_READING, Rate, SimpleProbe, measured, polling_probe, reason

POD_LATE_AFTER_S = 30.0
"""A pod is late this long after its grace period or its creation. On an idle node, pods stop within a second and start within 10 s."""

CGROUP_BY_SERIES = {"runtime_cpu_cores": RUNTIME, "kubelet_cpu_cores": KUBELET}
"""The runtime's cgroup contains the daemon, its shims and the few other systemd services of the node."""

LAST_RELIST_PATTERN = re.compile(r"^kubelet_pleg_last_seen_seconds (\S+)$", re.MULTILINE)
"""This metric holds the Unix time at which the kubelet last began to list its containers. Its PLEG (pod lifecycle event generator) does
so every second, and the node becomes NotReady after 3 minutes without (kubernetes pkg/kubelet/pleg/generic.go)."""


def stuck_pods(nodes: Sequence[str], watch: PodWatch, clock: Clock) -> Probe:
    """Return a probe that counts each node's pods that are `POD_LATE_AFTER_S` late to stop or to start."""

    def is_late(since: str) -> bool:
        return bool(since) and (clock.utc() - datetime.fromisoformat(since)).total_seconds() > POD_LATE_AFTER_S

    def sample() -> list[Reading]:
        problem, pods = watch.problem, watch.pods()
        late = {
            "pods_not_stopped": [pod.node for pod in pods if pod.terminating and is_late(pod.delete_by)],
            "pods_not_started": [pod.node for pod in pods if not pod.terminating and pod.phase == "Pending" and is_late(pod.created_at)],
        }
        return [Reading(series, node, None if problem else late[series].count(node), problem) for node in nodes for series in late]

    return SimpleProbe("stuck_pods", interval_s=2.0, timeout_s=1.0, sample=sample)


def container_status_latency(nodes: Sequence[str], watch: PodWatch, answer_s: Callable[[str, float, str], float]) -> Probe:
    """Time how long each node's runtime takes to report the status of a stopping container, in rotation. Nodes without one are skipped.

    The kubelet makes the same call pod by pod, and sees no other pod until it returns. `answer_s` makes one call, given a node, a
    time-out and a container. A round takes as long as the time-out; the kubelet itself waits for 2 minutes.
    """
    rotation, timeout_s = itertools.cycle(nodes), 10.0

    def measure() -> list[Reading]:
        node = next(rotation)
        stopping = [pod.container for pod in watch.pods() if pod.node == node and pod.terminating and pod.container]
        return [measured("container_status_ms", node, lambda: answer_s(node, timeout_s, stopping[0]) * 1000)] if stopping else []

    return polling_probe(
        "container_status", measure, interval_s=timeout_s / len(nodes), timeout_s=timeout_s, max_in_flight=len(nodes) + 1, wait_share=0.5
    )


def kubelet_relist_age(nodes: Sequence[str], kube: Kube, clock: Clock) -> Probe:
    """Measure how long ago each kubelet last began to list its containers, in rotation.

    A round takes 20 s, because the kubelet's threshold is 180 s and each response has 100 kB. A kubelet with CPU answers in
    milliseconds.
    """
    rotation, timeout_s = itertools.cycle(nodes), 3.0

    def age_s(node: str) -> float:
        match = LAST_RELIST_PATTERN.search(kube.text(f"/api/v1/nodes/{node}/proxy/metrics", timeout_s=timeout_s))
        if match is None:
            raise Unavailable(f"read when {node} listed its containers", "its metrics do not say it")
        return max(0.0, clock.utc().timestamp() - float(match[1]))

    def sample() -> list[Reading]:
        node = next(rotation)
        return [measured("kubelet_list_age_s", node, lambda: age_s(node))]

    return SimpleProbe("container_list", interval_s=20.0 / len(nodes), timeout_s=timeout_s, sample=sample)


def runtime_cpu(nodes: Sequence[str], used_s: Callable[[str, str], float], clock: Clock) -> Probe:
    """Measure the cores used by each node's runtime and kubelet. `used_s` reads the CPU seconds of a cgroup in a node.

    The interval is 10 s because a reading takes 20 ms where the processes must be read one by one.
    """
    rates = {(node, series): Rate(clock) for node in nodes for series in CGROUP_BY_SERIES}

    def read(node: str, series: str) -> Reading:
        try:
            cores = rates[node, series].of(used_s(node, CGROUP_BY_SERIES[series]))
        except Unavailable as error:
            return Reading(series, node, None, reason(error))
        return Reading(series, node, None, FIRST_READING) if cores is None else Reading(series, node, round(cores, 4))

    return SimpleProbe("runtime_cpu", interval_s=10.0, timeout_s=5.0, sample=lambda: [read(node, series) for node, series in rates])
