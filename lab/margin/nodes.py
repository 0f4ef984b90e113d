"""Reads what a Node object and its kubelet's config (`/configz`) say about the node's CPU."""

import math
import posixpath
from dataclasses import dataclass
from typing import Literal, Self

from lab.adapters.kube import Object
from lab.adapters.scoped_kube import quantity_to_float
from lab.agent.nodes import parse_cpu_list
from lab.margin.result import NoMargin

SHARES_PER_CORE = 1024
SHARES_MIN = 2
SHARES_MAX = 262_144
"""The kubelet converts cores to the `cpu.shares` of cgroup v1 with these three figures."""

VIRTUAL_NODE_LABELS = {"type": "virtual-kubelet", "eks.amazonaws.com/compute-type": "fargate"}
VIRTUAL_NODE_TAINT = "virtual-kubelet.io/provider"
SOFTWARE_FIELDS = ("osImage", "kernelVersion", "kubeletVersion", "containerRuntimeVersion")
TRUE_WORDS = ("1", "t", "T", "true", "True", "TRUE")
"""Go's ParseBool reads these words as true."""

Platform = Literal["lab", "kind", "openshift", "talos", "volatile_etc", "other"]
"""A platform decides how a weight can be set. "lab" stands for the app nodes of the lab's cluster,
and "volatile_etc" for systems that keep /etc in memory."""


@dataclass(frozen=True, slots=True)
class Node:
    """Holds the parts of a Node object that matter. Nodes that differ only in name are equal."""

    cores: float
    software: tuple[str, ...]
    platform: Platform

    @classmethod
    def parse(cls, node: Object) -> Self:
        """Read a Node object, or raise `NoMargin` if there is no point in asking its kubelet."""
        status = node.get("status") or {}
        spec = node.get("spec") or {}
        system = status.get("nodeInfo") or {}
        labels = node["metadata"].get("labels") or {}
        taints = [taint["key"] for taint in spec.get("taints") or ()]
        conditions = status.get("conditions") or ()
        ready = [item["status"] for item in conditions if item["type"] == "Ready"]

        virtual_label = next(iter(VIRTUAL_NODE_LABELS.items() & labels.items()), None)
        if virtual_label or VIRTUAL_NODE_TAINT in taints:
            selector = "!=".join(virtual_label) if virtual_label else "LABEL!=VALUE"
            reason = "A virtual node shares no CPU between a kubelet and several pods."
            raise NoMargin(reason, f"Leave such nodes out with --selector '{selector}'.")
        if system.get("operatingSystem") == "windows":
            step = "Leave such nodes out with --selector kubernetes.io/os=linux."
            raise NoMargin("A Windows node has no cgroups, and so no CPU weights.", step)
        if ready != ["True"]:
            step = "Find out why, because it may be starving now:\nkubectl describe node NAME"
            raise NoMargin("The node is not Ready, so its kubelet was not asked.", step)

        cores = quantity_to_float(status["capacity"]["cpu"])
        if not 0 < cores < math.inf:
            raise ValueError(f"a capacity of {cores:g} cores")

        software = tuple(str(system.get(name)) for name in SOFTWARE_FIELDS)
        platform = _platform(system.get("osImage", ""), spec.get("providerID", ""), labels)
        return cls(cores, software, platform)


def _platform(system: str, provider: str, labels: Object) -> Platform:
    if system.startswith("Talos"):
        return "talos"
    if system.startswith(("Bottlerocket", "Container-Optimized OS")):
        return "volatile_etc"
    if "node.openshift.io/os_id" in labels:
        return "openshift"
    if provider.startswith("kind://docker/"):
        return "lab" if labels.get("lab.role") == "app" else "kind"
    return "other"


@dataclass(frozen=True, slots=True)
class KubeletConfig:
    """Holds the kubelet's settings that decide the CPU weights.

    Args:
        pods_shares: the `cpu.shares` that the kubelet gives to the cgroup of all pods.
        enforced_shares: the cgroup and the `cpu.shares` of each enforced reservation.
        kubelet_cgroup: the cgroup that the kubelet moves itself into, if any.
        system_cgroup: the cgroup whose use the kubelet reports as "misc", if any.
        reserved_cores: the number of whole cores that are set aside for the system, if any.
        is_strict: whether no pod runs on those cores.
    """

    pods_shares: int
    enforced_shares: tuple[tuple[str, int], ...]
    kubelet_cgroup: str | None
    system_cgroup: str | None
    reserved_cores: int | None
    is_strict: bool

    @classmethod
    def parse(cls, configz: Object, cores: float) -> Self:
        """Read the answer of `/configz` on a node with this many cores."""
        config = configz["kubeletconfig"]
        enforced = config.get("enforceNodeAllocatable") or ()
        reservations = _reserved_cores_by_kind(config)
        total_cores = sum(reservations.values())

        enforced_shares = []
        for kind, reserved in reservations.items():
            if f"{kind}-reserved" in enforced or f"{kind}-reserved-compressible" in enforced:
                enforced_shares.append((config[f"{kind}ReservedCgroup"], to_shares(reserved)))

        options = config.get("cpuManagerPolicyOptions") or {}
        is_static = config.get("cpuManagerPolicy") == "static"
        is_strict = is_static and options.get("strict-cpu-reservation") in TRUE_WORDS
        has_whole_cores = is_strict or config.get("reservedSystemCPUs")

        return cls(
            pods_shares=to_shares(cores - total_cores if "pods" in enforced else cores),
            enforced_shares=tuple(enforced_shares),
            kubelet_cgroup=_absolute_path(config.get("kubeletCgroups")),
            system_cgroup=_absolute_path(config.get("systemCgroups")),
            reserved_cores=math.ceil(total_cores) if has_whole_cores else None,
            is_strict=is_strict,
        )


def _absolute_path(cgroup: str | None) -> str | None:
    return posixpath.normpath("/" + cgroup.lstrip("/")) if cgroup else None


def _reserved_cores_by_kind(config: Object) -> dict[str, float]:
    """Return the reservations that name CPU, in the order in which the kubelet enforces them."""
    # A list of cores replaces the CPU of both reservations.
    if cpu_list := config.get("reservedSystemCPUs"):
        return {"system": len(set(parse_cpu_list(cpu_list)))}

    reservations = {}
    for kind in ("system", "kube"):
        if quantity := (config.get(f"{kind}Reserved") or {}).get("cpu"):
            reservations[kind] = quantity_to_float(quantity)
    return reservations


def to_shares(cores: float) -> int:
    """Return the `cpu.shares` that the kubelet gives to this many cores."""
    shares = round(cores * 1000) * SHARES_PER_CORE // 1000
    return min(max(shares, SHARES_MIN), SHARES_MAX)
