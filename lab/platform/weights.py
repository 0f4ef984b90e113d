"""Computes the CPU weights of an app node's cgroups."""

from lab.core.nodes import KUBELET, PODS
from lab.experiments.experiment import Shape


def cpu_weights(pods_weight: float) -> dict[str, int]:
    """Return systemd's CPUWeight (default 100) for the cgroups of an app node. The pods get `pods_weight` times that of kubelet and
    runtime.

    With the kubelet's own values for a small host, a node would survive the flood.
    """
    pods = round(100 * pods_weight)
    return {PODS: pods, KUBELET: 100, "kubelet.slice": pods, "system.slice": 100}


CPU_WEIGHTS = cpu_weights(Shape().pods_weight)
"""These weights apply if an experiment does not set `shape.pods_weight`."""
