"""Supplies the system under test of a run on kind: its clusters, CPU caps, probes and load.

Most experiments use only the lab's cluster. Some add *neighbours*, which are small clusters beside
it. Others replace it with a *group* of several clusters, which acts as one.
"""

import platform
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from functools import cached_property
from importlib.metadata import version
from pathlib import Path
from typing import Any, NamedTuple

from lab.adapters.clock import SystemClock
from lab.adapters.pool_stand_in import PoolStandIn
from lab.backends import observation, time_lapse
from lab.backends.kind import prepare
from lab.backends.kind.machine import host_facts, machine_key
from lab.backends.own_shipper import OwnShipper
from lab.backends.service_logs import save_service_logs
from lab.clusters.kind import doctor
from lab.clusters.kind.cluster import KindCluster, open_clusters
from lab.clusters.kind.group import ClusterGroup
from lab.core.errors import Command, Refused
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment
from lab.experiments.vault import DEFAULT_STORAGE
from lab.history.sizing import SizingRecord
from lab.images import shippers, versions
from lab.images.linked import linked_modules_of_image
from lab.images.table import image_of_part
from lab.live.console import LabConsole
from lab.logs.table import OWN_SHIPPER
from lab.platform import evictions, fidelity
from lab.platform.overlays import Overlay
from lab.platform.weights import cpu_weights
from lab.probes.agent_cpu import agent_cpu
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.consul import applied_index, consul_cpu_probe
from lab.probes.cpu_limits import CpuSettingsWatch, CpuWeightWatch
from lab.probes.neighbour import (
    NeighbourContext,
    neighbour_probes,
    neighbour_watches,
    split_agents_by_pool,
)
from lab.probes.nodes import core_wait_probe, idle_cpu_probe
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner import cpu_limits
from lab.sizing.node_sizing import NodeSizing
from lab.workload.locust import LocalLoadGenerator
from lab.workload.rest_of_pool import StandInSteering
from lab.workload.settings import LoadSettings

PACKAGES = ("cascade-lab", "docker", "kubernetes", "py-consul", "kafka-python", "locust")
"""The history records the versions of these Python packages."""


class _PinnedCores(NamedTuple):
    """Lists the cores that the nodes are pinned to. Nodes that may run on any core have none."""

    app_nodes: list[int]
    core_node: list[int]


class KindWorld:
    """Implements `lab.runner.world.World` on the lab's kind cluster.

    Args:
        experiment: the experiment as the user wrote it, without the corrections for this machine.
        clusters: the main cluster and its possible neighbours, or None for those of this machine.
        start: the record from which the sizing starts, or None for an empty one.
        own_shipper: the user's shipper, if the experiment has one.
    """

    def __init__(
        self,
        console: LabConsole,
        experiment: Experiment,
        clusters: Sequence[KindCluster] | None = None,
        start: SizingRecord | None = None,
        own_shipper: OwnShipper | None = None,
    ) -> None:
        self._console = console
        self._requested = experiment
        self._start = start or SizingRecord()
        self._own_shipper = own_shipper
        self._deployment = own_shipper.deployment if own_shipper else None
        self._settings_after_reset: dict[str, Any] = {}
        self._load: LocalLoadGenerator | None = None

        self._clusters = clusters or open_clusters()
        self.cluster = prepare.cluster_for(experiment, self._clusters)
        self._group = self.cluster if isinstance(self.cluster, ClusterGroup) else None
        self._neighbours: Sequence[KindCluster] = []
        if experiment.neighbour.pods:
            self._neighbours = self._clusters[1 : 1 + experiment.neighbour.clusters]

        # The clusters of a group do not exist yet, because `reset` creates them.
        if not self._group and not self.cluster.exists():
            raise Refused("run an experiment", "the lab is not running", Command("lab up"))
        self.sizing = self._new_sizing()

    @property
    def _experiment(self) -> Experiment:
        """Return the experiment with all corrections that the sizing has made so far."""
        return self.sizing.experiment if self.sizing else self._requested

    def _new_sizing(self) -> NodeSizing | None:
        if not self._requested.shape.capped:
            return None
        machine = machine_key(self.cluster)
        sizing = NodeSizing(
            self.cluster, self._requested, self._start, machine, self._console, self._require_disk
        )
        sizing.neighbours = self._neighbours
        return sizing

    def prepare_machine(self) -> Experiment:
        """Build missing images. Return the corrected experiment, without unavailable shippers."""
        self._require_disk(self._experiment)
        for neighbour in self._neighbours:
            if not neighbour.exists():
                purpose = f"create the cluster {neighbour.name}"
                doctor.require_free_ports(neighbour.config.host_ports, purpose)

        self._requested, notices = shippers.without_unavailable_shippers(
            self._console, self._requested
        )
        if notices:
            self._console.text(*notices)
            self.sizing = self._new_sizing()  # The old sizing still has all shippers.

        prepare.build_images(self._console, self.cluster, self._experiment)
        if not self._group:  # A group removes all other clusters when it starts.
            prepare.remove_temporary_clusters(self._console, self._clusters)
        return self._experiment

    def _require_disk(self, experiment: Experiment) -> None:
        if experiment.time_lapse:
            # The output ends with the columns "Available", "Capacity" and "Mounted on".
            free_kib = self.cluster.nodes.shell(self.cluster.core, "df -Pk /var").split()[-3]
            time_lapse.require_disk(experiment, 1024 * int(free_kib))

    def reset(self, pods: int) -> None:  # noqa: ARG002  # The corrected experiment has this number.
        """Give the lab priority over other work, and take the steps of `prepare.STEPS`."""
        experiment = self._experiment
        preparation = prepare.Preparation(
            self._console,
            self.cluster,
            experiment,
            Overlay.from_experiment(experiment),
            self._neighbours,
            self._deployment,
            self._load,
        )
        cpu_limits.raise_priority(self.cluster, is_capped=experiment.shape.capped)
        prepare.reset_cluster(preparation)

        # The priority is raised again, because a new cluster has new proxies for its ports.
        priority = cpu_limits.raise_priority(self.cluster, is_capped=experiment.shape.capped)
        if priority.refusal:
            self._console.text(
                "warning: the lab cannot come before other work here, "
                f"so that work may spoil the run: {priority.refusal}"
            )

        kubernetes_settings = evictions.read_kubernetes_settings(self.cluster, experiment)
        self._settings_after_reset = {**kubernetes_settings, "priority": asdict(priority)}

    def probes(self) -> Sequence[Probe]:
        """Return the standard probes, and those of the machine, of Consul and of the neighbours."""
        machine_probes = self._machine_probes()
        if self._group:
            return [*group_probes([self._context, *self._further_contexts]), *machine_probes]

        consul_probes = self._consul_server_probes()
        probes = [*standard_probes(self._context), *machine_probes, *consul_probes]
        for context in self._neighbour_contexts:
            probes += neighbour_probes(context)
        return probes

    def _machine_probes(self) -> list[Probe]:
        """Return the probes of the CPU that the machine had for the nodes, and of Consul's part."""
        nodes = self.cluster.nodes
        pinned = self._pinned_cores

        probes = [idle_cpu_probe(nodes.idle_cpu_by_core, pinned.app_nodes)]
        if self.sizing:
            probes += self.sizing.speed_probes(pinned.app_nodes, pinned.core_node)
            probes.append(
                core_wait_probe(self.cluster.app_nodes, nodes.cpu_stalls, self.cluster.clock)
            )
        if self._experiment.workload.consul_and_vault:
            read_cpu_s = nodes.consul_agents_cpu_s
            probes.append(agent_cpu(self.cluster.app_nodes, read_cpu_s, self.cluster.clock))
        return probes

    def _consul_server_probes(self) -> list[Probe]:
        if not self._experiment.workload.consul_and_vault:
            return []

        cluster = self.cluster
        cpu_probe = consul_cpu_probe(cluster.nodes, cluster.core, cluster.clock)
        servers = cluster.nodes.consul_cgroups(cluster.core)
        return [cpu_probe, *(applied_index(self._context.kube, server) for server in servers)]

    def watches(self) -> Sequence[Watch]:
        """Return the standard watches, and those of the CPU settings and of the neighbours."""
        cpu_watches = self._cpu_watches()
        if self._group:
            return [*group_watches([self._context, *self._further_contexts]), *cpu_watches]

        watches = [*standard_watches(self._context), *cpu_watches]
        for context in self._neighbour_contexts:
            watches += neighbour_watches(context)
        if self._steering:
            watches.append(self._steering)
        return watches

    def _cpu_watches(self) -> list[Watch]:
        nodes = self.cluster.nodes
        # `dict()` means no caps.
        planned_caps = self.sizing.guard.planned_caps if self.sizing else dict
        ledger = Ledger(FAULT_LEDGER_FILE)
        watches: list[Watch] = [
            CpuSettingsWatch(nodes, nodes.priority_weight(), planned_caps, ledger)
        ]

        if self.sizing:
            weights = cpu_weights(self._experiment.shape.pods_weight)
            app_nodes = self.cluster.app_nodes
            watches.append(CpuWeightWatch(nodes, app_nodes, weights, self.sizing.is_settled))
        return watches

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return Locust, which runs on this machine and writes its log into `folder`."""
        now_s = self.cluster.clock.now_s()
        endpoints = self.cluster.load_endpoints()
        settings = LoadSettings.for_workload(self._experiment.workload, folder, now_s, endpoints)
        self._load = LocalLoadGenerator(settings)
        return self._load

    def facts(self) -> dict[str, Any]:
        """Return the host, the versions, the settings, and how the run differs from production."""
        experiment = self._experiment
        runtime = prepare.runtime_of(experiment)
        settings = self._settings()

        clock_ahead = self.cluster.clock.utc() - SystemClock().utc()
        host = host_facts(self.cluster.docker.info())
        host["nodes_clock_ahead_s"] = round(clock_ahead.total_seconds(), 2)

        facts: dict[str, Any] = {
            "host": host,
            "versions": versions_of_run(experiment, runtime.display_name),
            "settings": settings,
        }
        if self._deployment:
            facts["deployment"] = self._deployment.facts()
        differences = time_lapse.real_time_differences(experiment, self._own_shipper)
        facts["real_time_differences"] = differences
        facts["fidelity"] = fidelity.notes_for_kind(experiment)
        return facts

    def _settings(self) -> dict[str, Any]:
        """Return the run's settings, with what `reset` and the sizing have found so far."""
        settings = dict(self._settings_after_reset)
        if self.sizing:
            settings |= self.sizing.record.to_settings()
        if self.sizing and self._neighbours:
            settings["neighbour_caps"] = self.sizing.neighbour_caps
        if self._group:
            settings["app_nodes_by_cluster"] = [member.app_nodes for member in self._group.members]
        settings["timers"] = fidelity.timers_of(self._experiment)
        settings["workload"] = self._experiment.workload.model_dump()
        return settings

    def logs_arrive(self, waited_s: float) -> bool:
        return observation.logs_arrive(self._context, waited_s, self._deployment)

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        with closing(self.cluster.kube()) as kube:
            return save_service_logs(self.cluster, kube, folder, last_s, on_kind=True)

    def count_log_lines(self) -> dict[str, Any]:
        further = [context.kube for context in self._further_contexts]
        counts = observation.count_log_lines(
            self._experiment, self.cluster, self._context.kube, self._context.topics, further
        )

        # The lines of a calibration do not count. They were all delivered before the fault.
        burst_lines = self.sizing.burst_lines if self.sizing else 0
        return counts | {name: counts[name] - burst_lines for name in ("written", "delivered")}

    # The probes' contexts need running pods, so they are built at their first use, after `reset`.

    @cached_property
    def _context(self) -> ProbeContext:
        kube = self.cluster.kube()
        context = observation.probe_context(self._experiment, self.cluster, kube, self._deployment)
        context.pinned_core_groups = [cores for cores in self._pinned_cores if cores]
        context.rest_of_pool = self._steering
        return context

    @cached_property
    def _steering(self) -> StandInSteering | None:
        experiment = self._experiment
        if not experiment.rest_of_pool.members:
            return None

        cluster = self.cluster
        address = cluster.docker.node_addresses(cluster.name)[cluster.core]
        settings = {"seed": experiment.seed, **experiment.rest_of_pool.model_dump()}
        stand_in = PoolStandIn(cluster.docker, cluster.core, address, settings)

        neighbours = self._neighbours if experiment.neighbour.shares_the_pool else []
        return StandInSteering(
            stand_in,
            lambda: self._context.pod_watch.waiting_replacements,
            experiment,
            clusters=[cluster, *neighbours],
        )

    @cached_property
    def _pinned_cores(self) -> _PinnedCores:
        if not self._experiment.shape.capped:
            return _PinnedCores(app_nodes=[], core_node=[])

        app_cores: set[int] = set()
        for node in self.cluster.app_nodes:
            cores = self.cluster.nodes.cpu_settings(node).cpus
            if len(cores) == 1:
                app_cores.update(cores)

        core_node = self.cluster.nodes.cpu_settings(self.cluster.core)
        has_own_cores = core_node.cpus != core_node.machine_cpus
        return _PinnedCores(sorted(app_cores), list(core_node.cpus) if has_own_cores else [])

    @cached_property
    def _further_contexts(self) -> list[ProbeContext]:
        """Return a context for each cluster of a group that has pods, except the first."""
        if not self._group:
            return []
        further_members = self._group.members_with_pods[1:]
        return [replace(self._context, kube=member.kube()) for member in further_members]

    @cached_property
    def _neighbour_contexts(self) -> list[NeighbourContext]:
        _, running_agents = split_agents_by_pool(self.cluster.nodes.consul_agents, self._experiment)
        stand_in = self._steering if self._experiment.neighbour.shares_the_pool else None
        return [
            NeighbourContext(
                number, cluster, cluster.kube(), cluster.agents_port, running_agents, stand_in
            )
            for number, cluster in enumerate(self._neighbours, 1)
        ]


def versions_of_run(experiment: Experiment, runtime: str) -> Mapping[str, str]:
    """Return the version of each program in a run of `experiment` with this container runtime."""
    consul_image = image_of_part(versions.CONSUL_RECIPES[experiment.consul.version])
    has_default_vault = experiment.vault.storage == DEFAULT_STORAGE
    programs = {
        "python": platform.python_version(),
        "Kubernetes": versions.KUBERNETES,
        "Consul": experiment.consul.version,
        "linked into Consul": linked_modules_of_image(consul_image.tag),
        "Kafka": versions.KAFKA,
        "Vault": versions.VAULT if has_default_vault else versions.VAULT_RAFT,
        "HAProxy": versions.HAPROXY,
        "consul-template": versions.CONSUL_TEMPLATE,
        "kind": versions.KIND,
        **{name: version(name) for name in PACKAGES},
        "runtime of the app nodes": runtime,
    }

    if any("rsyslog" in shipper.image for shipper in experiment.workload.shippers):
        programs["rsyslog"] = versions.RSYSLOG
    for shipper in experiment.workload.shippers:
        if shipper.image and (shipper.config or shipper.name == OWN_SHIPPER):
            programs[shipper.name] = shipper.image
    return programs
