"""Connects the probes and the count of log lines to a cluster, for both back ends with containers.

There are two ways to measure a shipper. The lab's own logger keeps a *tally* of its lines in a
file, which puts no load on Kafka. Any other shipper is measured from outside, by a *follower* that
reads its topic during the run.
"""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import asdict
from functools import partial
from typing import Any

from lab.adapters.kafka_topic import TopicReader
from lab.adapters.kube import Kube, label_selector
from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.backends.own_shipper import PreparedDeployment
from lab.core import paths
from lab.core.series_types import Need
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import runtime_for
from lab.logs.accounting import account_for_lines
from lab.logs.arrivals import LineArrivals
from lab.logs.counter import count_acknowledged, count_arrived
from lab.logs.follower import TopicFollower
from lab.logs.no_lines import FIRST_LINE_TIMEOUT_S, nothing_shipped_error
from lab.logs.table import DEFAULT_SHIPPER, DEPLOYED_SHIPPER, OWN_SHIPPER
from lab.logs.tally import parse_tallies
from lab.platform.cluster import PlatformCluster
from lab.probes.neighbour import split_agents_by_pool
from lab.probes.table import ProbeContext


def probe_context(
    experiment: Experiment,
    cluster: PlatformCluster,
    kube: Kube,
    deployment: PreparedDeployment | None = None,
) -> ProbeContext:
    """Return the clients and settings that the standard probes need for this experiment."""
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


def _deployer_credentials(cluster: PlatformCluster) -> AppRoleCredentials | None:
    keys = VaultKeys.load(cluster.state / paths.VAULT_KEYS.name)
    return keys.deployer if keys else None


def topics_to_follow(
    experiment: Experiment, cluster: PlatformCluster, deployment: PreparedDeployment | None = None
) -> TopicFollower | None:
    """Return a follower of the shippers' topics, or None if the run needs none."""
    if not experiment.workload.logging or _are_tallies_enough(experiment, cluster):
        return None
    return _new_follower(experiment, cluster, deployment)


def _are_tallies_enough(experiment: Experiment, cluster: PlatformCluster) -> bool:
    shippers = [shipper.name for shipper in experiment.workload.shippers]
    if shippers != [DEFAULT_SHIPPER] or experiment.limits_that_need(Need.SHIPPERS):
        return False
    if not experiment.components:
        return True

    # A component may have replaced the lab's logger with a program that keeps no tally.
    tallies = parse_tallies(cluster.nodes.read_counter_files())
    return any(tally.logger_cpu_us or tally.shipped_lines for tally in tallies.values())


def _new_follower(
    experiment: Experiment, cluster: PlatformCluster, deployment: PreparedDeployment | None = None
) -> TopicFollower:
    patterns = None
    if deployment:
        # A deployment's topics are regular expressions, which must not match those of the shippers
        # that it is compared with.
        not_compared = f"(?!{DEPLOYED_SHIPPER.topic}-)"
        patterns = {OWN_SHIPPER: [f"{not_compared}(?:{topic})" for topic in deployment.topics]}

    reader = TopicReader(cluster.clock, port=cluster.endpoints.kafka)
    return TopicFollower(experiment.workload.shippers, reader, cluster.clock, patterns)


def logs_arrive(
    context: ProbeContext, waited_s: float, deployment: PreparedDeployment | None = None
) -> bool:
    """Return whether each followed shipper has delivered a line, as in `World.logs_arrive`."""
    follower = context.topics
    if follower is None:
        return True

    silent = [shipper for shipper in follower.shippers if not follower.arrivals[shipper.name].seen]
    if not silent:
        return True
    if waited_s < FIRST_LINE_TIMEOUT_S:
        return False

    shipper = silent[0]
    arrivals = follower.arrivals[shipper.name]
    if deployment and shipper.deployed:
        raise deployment.no_lines_error(context.kube, arrivals, waited_s)
    raise nothing_shipped_error(context.kube, shipper, arrivals, waited_s)


def count_log_lines(
    experiment: Experiment,
    cluster: PlatformCluster,
    kube: Kube,
    topics: TopicFollower | None,
    further: Sequence[Kube] = (),
) -> dict[str, Any]:
    """Count where every log line went, and return the fields of the `accounting` event.

    `topics` is the follower that the probes have used, if any. `further` has the clients of the
    other clusters with pods, if the experiment has several.
    """
    list_running_pods = partial(_running_pod_names, [kube, *further])
    tallies = parse_tallies(cluster.nodes.read_counter_files())

    if not experiment.workload.logging:
        running = list_running_pods()
        return asdict(account_for_lines(tallies, LineArrivals(), running, acks=True, settled=False))

    with closing(topics or _new_follower(experiment, cluster)) as follower:
        if topics is None:
            return count_acknowledged(follower, tallies, list_running_pods(), cluster.clock)

        wait_s = experiment.workload.late_lines_s
        return count_arrived(
            follower, tallies, list_running_pods, cluster.clock, experiment.steady_s, wait_s
        )


def _running_pod_names(clients: Sequence[Kube]) -> set[str]:
    """Return the workload's pods that are not being deleted."""
    names = set()
    for kube in clients:
        for pod in kube.pods(label_selector("app")):
            if not pod["metadata"].get("deletionTimestamp"):
                names.add(pod["metadata"]["name"])
    return names
