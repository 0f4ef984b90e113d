"""Connects the probes and the log accounting to a cluster. Both back ends with real containers use it."""

from dataclasses import asdict
from typing import Any

from lab.adapters.kube import Kube, labelled
from lab.adapters.secrets import Deployer, VaultKeys
from lab.core import paths
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import runtime_for
from lab.platform.cluster import PlatformCluster
from lab.platform.shipped import tallies
from lab.probes.neighbour import by_pool
from lab.probes.table import ProbeContext
from lab.workload.accounting import account
from lab.workload.delivered import account_arrived


def probe_context(experiment: Experiment, cluster: PlatformCluster, kube: Kube) -> ProbeContext:
    """Return what the standard probes of this experiment need."""
    workload = experiment.workload
    living, _ = by_pool(cluster.nodes.consul_agents, experiment.neighbour)
    return ProbeContext(
        cluster.clock,
        kube,
        cluster.nodes,
        list(cluster.roles),
        cluster.app_nodes,
        deployer=_deployer(cluster),
        logging=workload.logging,
        shipper=workload.shipper,
        storage=experiment.vault.storage,
        runtime=runtime_for(experiment.shape.runtime, workload.shipper),
        living=living,
        canary=cluster.canary(),
    )


def accounting(experiment: Experiment, cluster: PlatformCluster, kube: Kube) -> dict[str, Any]:
    """Count where every log line of a run went."""
    living = {pod["metadata"]["name"] for pod in kube.pods(labelled("app"))}
    if not experiment.workload.logging:
        return asdict(account(tallies(cluster.nodes.counters()), {}, living))
    return asdict(account_arrived(cluster.clock, living, cluster.nodes.counters))


def _deployer(cluster: PlatformCluster) -> Deployer | None:
    """Return the deployer's credentials, if it was set up."""
    keys = VaultKeys.load(cluster.state / paths.VAULT_KEYS.name)
    return keys.deployer if keys else None
