"""Identifies the machine of the kind nodes. This needs the engine, but no cluster."""

from collections.abc import Mapping
from importlib.metadata import version
from typing import Any

from lab.clusters.kind.cluster import KindCluster


def host_facts(engine_info: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the nodes' machine from the engine's information."""
    return {
        "cores": engine_info["NCPU"],
        "memory_gib": round(engine_info["MemTotal"] / 2**30, 1),
        "kernel": engine_info["KernelVersion"],
        "machine": engine_info["Architecture"],
        "cgroup": f"v{engine_info['CgroupVersion']}",
    }


def machine_key(cluster: KindCluster) -> str:
    """Return a text that differs between machines that may need another calibration."""
    engine_info = cluster.docker.info()
    return " ".join(map(str, (version("cascade-lab"), engine_info.get("Name"), *host_facts(engine_info).values())))
