"""Computes the CPU weights of an app node's cgroups."""

from lab.core.nodes import KUBELET, PODS_SLICE, RUNTIME
from lab.experiments.experiment import Shape

WEIGHT_DEFAULT, WEIGHT_MAX = 100, 10_000
"""These are the default and the maximum of systemd's CPUWeight (systemd.resource-control)."""


def cpu_weights(pods_weight: float) -> dict[str, int]:
    """Return systemd's CPUWeight for the slices of an app node. The pods get `pods_weight` times that of the kubelet, and of the runtime.

    With the kubelet's own values for a small host, a node would survive the flood.
    """
    system = min(WEIGHT_DEFAULT, int(WEIGHT_MAX / pods_weight))
    pods = round(system * pods_weight)
    return {PODS_SLICE: pods, RUNTIME: system, KUBELET: system}


CPU_WEIGHTS = cpu_weights(Shape().pods_weight)
"""These weights apply if an experiment does not set `shape.pods_weight`."""
