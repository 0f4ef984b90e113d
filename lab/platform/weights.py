"""Computes the CPU weights that make an app node behave like a large host.

A cgroup's *weight* is its share of a busy core. On a large host the pods far outweigh the kubelet
and the container runtime. With the kubelet's own values for a small host, a node would survive the
flood.
"""

from lab.core.nodes import KUBELET, PODS_SLICE, RUNTIME
from lab.experiments.model import Shape

# The default and the maximum of systemd's CPUWeight. Source: systemd.resource-control(5).
WEIGHT_DEFAULT = 100
WEIGHT_MAX = 10_000


def cpu_weights(pods_weight: float) -> dict[str, int]:
    """Return systemd's CPUWeight for each cgroup of an app node.

    The pods get `pods_weight` times the weight of the kubelet, and of the runtime.
    """
    # If the pods' weight would exceed the maximum, the other weights shrink instead.
    system = min(WEIGHT_DEFAULT, int(WEIGHT_MAX / pods_weight))
    pods = round(system * pods_weight)
    return {PODS_SLICE: pods, RUNTIME: system, KUBELET: system}


CPU_WEIGHTS = cpu_weights(Shape().pods_weight)
"""These weights apply if an experiment does not set `shape.pods_weight`."""
