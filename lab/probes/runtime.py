"""Link 2 on a node with spare CPU: does its runtime still report, stop and start containers, and does the kubelet still see them?

Measured only in runs in which the runtime has more work than usual: with a Docker daemon, or if the app logs to stdout.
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
from lab.probes.ask import FIRST_READING, Rate, SimpleProbe, measured, paced, reason
from lab.probes.pods import PodWatch

LATE_S = 30.0
"""A pod is late this long after its grace period, or after it was created. Chosen: at rest, pods stop within a second and start within 10 s; on a node
that is short of CPU it takes longer."""

SLICES = {"runtime_cpu_cores": RUNTIME, "kubelet_cpu_cores": KUBELET}
"""Control groups in a node: daemon, shims and what little else systemd runs; the kubelet."""

LAST_LIST = re.compile(r"^kubelet_pleg_last_seen_seconds (\S+)$", re.MULTILINE)
"""When the kubelet last began to list its containers, in seconds since 1970. Its PLEG (pod lifecycle event generator) does so every second, and
the node is not Ready once that is 3 minutes ago. Source: kubernetes pkg/kubelet/pleg/generic.go."""


def stuck_pods(nodes: Sequence[str], watch: PodWatch, clock: Clock) -> Probe:
    """Pods of each node that are `LATE_S` late to stop, and to start. Interval chosen: these numbers change over minutes."""

    def is_late(since: str) -> bool:
        return bool(since) and (clock.utc() - datetime.fromisoformat(since)).total_seconds() > LATE_S

    def sample() -> list[Reading]:
        problem, pods = watch.problem, watch.pods()
        late = {
            "pods_not_stopped": [pod.node for pod in pods if pod.terminating and is_late(pod.gone_by)],
            "pods_not_started": [pod.node for pod in pods if not pod.terminating and pod.phase == "Pending" and is_late(pod.made)],
        }
        return [Reading(series, node, None if problem else late[series].count(node), problem) for node in nodes for series in late]

    return SimpleProbe("stuck_pods", interval_s=2.0, timeout_s=1.0, sample=sample)


def status_latency(nodes: Sequence[str], watch: PodWatch, answer_s: Callable[[str, float, str], float]) -> Probe:
    """How long a runtime takes to report the state of a container that is being stopped, one node after the other. Nodes without one are skipped.

    The kubelet asks the same question, pod by pod, and sees no other pod until it has the answer. `answer_s` measures it, given a node, a
    time-out and a container. Time-out as for the runtime's version; the kubelet itself waits for 2 minutes. A round takes as long.
    """
    turns, timeout_s = itertools.cycle(nodes), 10.0

    def ask() -> list[Reading]:
        node = next(turns)
        ending = [pod.container for pod in watch.pods() if pod.node == node and pod.terminating and pod.container]
        return [measured("container_status_ms", node, lambda: answer_s(node, timeout_s, ending[0]) * 1000)] if ending else []

    return paced("container_status", ask, interval_s=timeout_s / len(nodes), timeout_s=timeout_s, most=len(nodes) + 1, wait_share=0.5)


def list_age(nodes: Sequence[str], kube: Kube, clock: Clock) -> Probe:
    """How long ago each kubelet last began to list its containers, one node after the other.

    A round of 20 s chosen: the limit is 180 s, and the answer has 100 kB. Time-out chosen: a kubelet with CPU answers in milliseconds.
    """
    turns, timeout_s = itertools.cycle(nodes), 3.0

    def age_s(node: str) -> float:
        match = LAST_LIST.search(kube.text(f"/api/v1/nodes/{node}/proxy/metrics", timeout_s=timeout_s))
        if match is None:
            raise Unavailable(f"read when {node} listed its containers", "its metrics do not say it")
        return max(0.0, clock.utc().timestamp() - float(match[1]))

    def sample() -> list[Reading]:
        node = next(turns)
        return [measured("kubelet_list_age_s", node, lambda: age_s(node))]

    return SimpleProbe("container_list", interval_s=20.0 / len(nodes), timeout_s=timeout_s, sample=sample)


def runtime_cpu(nodes: Sequence[str], used_s: Callable[[str, str], float], clock: Clock) -> Probe:
    """Cores used by the runtime and by the kubelet of each node; `used_s` reads the CPU seconds of a control group in a node.

    Interval chosen: a reading takes 20 ms where the processes are read one by one.
    """
    rates = {(node, series): Rate(clock) for node in nodes for series in SLICES}

    def read(node: str, series: str) -> Reading:
        try:
            cores = rates[node, series].of(used_s(node, SLICES[series]))
        except Unavailable as error:
            return Reading(series, node, None, reason(error))
        return Reading(series, node, None, FIRST_READING) if cores is None else Reading(series, node, round(cores, 4))

    return SimpleProbe("runtime_cpu", interval_s=10.0, timeout_s=5.0, sample=lambda: [read(node, series) for node, series in rates])
