"""Identifies the machine on which the kind nodes run, for the history and for the calibration.

The facts come from the Docker daemon, which may be in a virtual machine or on another host. They
need no running cluster.
"""

from collections.abc import Mapping
from importlib.metadata import version
from typing import Any

from lab.clusters.kind.cluster import KindCluster


def host_facts(engine_info: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the nodes' machine, given the result of `docker info`."""
    return {
        "cores": engine_info["NCPU"],
        "memory_gib": round(engine_info["MemTotal"] / 2**30, 1),
        "kernel": engine_info["KernelVersion"],
        "machine": engine_info["Architecture"],
        "cgroup": f"v{engine_info['CgroupVersion']}",
    }


def machine_key(cluster: KindCluster) -> str:
    """Return a text that changes whenever the lab may need a new calibration.

    For example: "1.0.0 laptop 8 15.5 6.8.0 x86_64 v2".
    """
    engine_info = cluster.docker.info()
    parts = [version("cascade-lab"), engine_info.get("Name"), *host_facts(engine_info).values()]
    return " ".join(str(part) for part in parts)
