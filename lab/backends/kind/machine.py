"""Identifies the machine of the kind nodes, and looks up how an experiment is adapted to it. This needs the engine, but no cluster."""

from collections.abc import Mapping
from typing import Any

from lab.clusters.kind.cluster import KindCluster
from lab.experiments.experiment import Experiment
from lab.sizing import fit
from lab.sizing.corrections import Corrections, load_corrections
from lab.sizing.record import Sizing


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
    """Return a text that differs between machines that may need other corrections."""
    engine_info = cluster.docker.info()
    return " ".join(map(str, (engine_info.get("Name"), *host_facts(engine_info).values())))


def known_corrections(cluster: KindCluster, experiment: Experiment, given: Sizing | None) -> tuple[Corrections, Corrections]:
    """Return the change to fewer pods, and the corrections that are stored or `given`. They are applied in this order.

    Raises:
        DoesNotFit: the caps are expected to need more cores than the machine has.
    """
    if not experiment.shape.capped:
        return Corrections(), Corrections()
    if given:
        return Corrections(), given.corrections
    machine = machine_key(cluster)
    stored, ratios = load_corrections(machine, experiment), fit.known_use_ratios(machine, experiment)
    if not ratios:
        return Corrections(), stored
    return fit.fit_pods(experiment, len(cluster.app_nodes), cluster.cores, ratios), stored
