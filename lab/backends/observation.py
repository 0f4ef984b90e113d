"""Connects the probes and the log accounting to a cluster. Both back ends with real containers use it."""

from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from lab.adapters.kafka_topic import TopicReader
from lab.adapters.kube import Kube, label_selector
from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.core import paths
from lab.core.series_types import Need
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import runtime_for
from lab.logs.accounting import account_for_lines
from lab.logs.arrivals import LineArrivals, TopicFollower
from lab.logs.counter import count_acknowledged, count_arrived
from lab.logs.deployment import Deployment
from lab.logs.no_lines import FIRST_LINE_TIMEOUT_S, nothing_delivered_error, nothing_shipped_error
from lab.logs.table import DEFAULT_SHIPPER, DEPLOYED_SHIPPER, OWN_SHIPPER
from lab.logs.tally import parse_tallies
from lab.platform.cluster import PlatformCluster
from lab.probes.neighbour import split_agents_by_pool
from lab.probes.table import ProbeContext


def probe_context(experiment: Experiment, cluster: PlatformCluster, kube: Kube, deployment: Deployment | None = None) -> ProbeContext:
    """Return what the standard probes of this experiment need."""
    workload = experiment.workload
    running_agents, _ = split_agents_by_pool(cluster.nodes.consul_agents, experiment)
    return ProbeContext(
        cluster.clock,
        kube,
        cluster.nodes,
        list(cluster.roles),
        cluster.app_nodes,
        deployer=_deployer_credentials(cluster),
        logging=workload.logging,
        consul_and_vault=workload.consul_and_vault,
        topics=topics_to_follow(experiment, cluster, deployment),
        storage=experiment.vault.storage,
        runtime=runtime_for(experiment.shape.runtime, workload.shipper),
        running_agents=running_agents,
        canary=cluster.canary(),
        endpoints=cluster.endpoints,
        core_nodes=cluster.nodes_with_role("core"),
    )


def topics_to_follow(experiment: Experiment, cluster: PlatformCluster, deployment: Deployment | None = None) -> TopicFollower | None:
    """Return the follower that measures the shippers from outside, or None if a tally does the job without load on Kafka.

    The lab's own logger keeps a tally. A component may have replaced it with a program that does not.
    """
    workload = experiment.workload
    if not workload.logging:
        return None
    if [shipper.name for shipper in workload.shippers] == [DEFAULT_SHIPPER] and not experiment.limits_that_need(Need.SHIPPERS):
        counted = parse_tallies(cluster.nodes.read_counter_files()).values() if experiment.components else None
        if counted is None or any(tally.logger_cpu_us or tally.shipped_lines for tally in counted):
            return None
    return _topic_follower(experiment, cluster, deployment)


def _topic_follower(experiment: Experiment, cluster: PlatformCluster, deployment: Deployment | None = None) -> TopicFollower:
    topics = {OWN_SHIPPER: [f"(?!{DEPLOYED_SHIPPER.topic}-)(?:{topic})" for topic in deployment.topics]} if deployment else None
    return TopicFollower(experiment.workload.shippers, TopicReader(cluster.clock, port=cluster.endpoints.kafka), cluster.clock, topics)


def logs_arrive(context: ProbeContext, waited_s: float, deployment: Deployment | None = None) -> bool:
    """Implement `World.logs_arrive`."""
    if (topics := context.topics) is None:
        return True
    silent = [shipper for shipper in topics.shippers if not topics.arrivals[shipper.name].seen]
    if silent and waited_s >= FIRST_LINE_TIMEOUT_S:
        if deployment and silent[0].deployed:
            raise nothing_delivered_error(context.kube, deployment, topics.arrivals[silent[0].name], waited_s)
        raise nothing_shipped_error(context.kube, silent[0], topics.arrivals[silent[0].name], waited_s)
    return not silent


def count_log_lines(
    experiment: Experiment, cluster: PlatformCluster, kube: Kube, topics: TopicFollower | None, further: Sequence[Kube] = ()
) -> dict[str, Any]:
    """Implement `World.count_log_lines`. `topics` is the follower that the probes have used, and `further` reaches further clusters."""

    def list_running() -> set[str]:
        pods = (pod["metadata"] for client in (kube, *further) for pod in client.pods(label_selector("app")))
        return {pod["name"] for pod in pods if not pod.get("deletionTimestamp")}

    counted = parse_tallies(cluster.nodes.read_counter_files())
    if not experiment.workload.logging:
        return asdict(account_for_lines(counted, LineArrivals(), list_running(), acks=True, settled=False))
    follower = topics or _topic_follower(experiment, cluster)
    try:
        if topics is None:
            return count_acknowledged(follower, counted, list_running(), cluster.clock)
        return count_arrived(follower, counted, list_running, cluster.clock, experiment.steady_s, experiment.workload.late_lines_s)
    finally:
        follower.close()


def _deployer_credentials(cluster: PlatformCluster) -> AppRoleCredentials | None:
    """Return the deployer's credentials, if it was set up."""
    keys = VaultKeys.load(cluster.state / paths.VAULT_KEYS.name)
    return keys.deployer if keys else None
