"""Sets up the system under test of a run on kind: its clusters, CPU limits, probes and load."""

import platform
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from functools import cached_property
from importlib.metadata import version
from pathlib import Path
from typing import Any

from lab.adapters.clock import SystemClock
from lab.backends import observation, time_lapse
from lab.backends.kind import prepare
from lab.backends.kind.machine import host_facts, machine_key
from lab.backends.service_logs import save_service_logs
from lab.backends.shipper_input import deployment_facts
from lab.clusters.kind import doctor
from lab.clusters.kind.cluster import KindCluster, open_clusters
from lab.clusters.kind.group import ClusterGroup
from lab.core.errors import Refused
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
from lab.logs.deployment import Deployment
from lab.logs.table import OWN_SHIPPER
from lab.platform import evictions, fidelity
from lab.platform.overlays import Overlay
from lab.platform.weights import cpu_weights
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.consul import applied_index, consul_cpu_probe
from lab.probes.cpu_limits import CpuSettingsWatch, CpuWeightWatch
from lab.probes.neighbour import NeighbourContext, neighbour_probes, neighbour_watches, split_agents_by_pool
from lab.probes.nodes import core_wait_probe, idle_cpu_probe
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner import cpu_limits
from lab.sizing.node_sizing import NodeSizing
from lab.workload.locust import LoadSettings, LocalLoadGenerator

PACKAGES = ("cascade-lab", "docker", "kubernetes", "py-consul", "kafka-python", "locust")


class KindWorld:
    """Implements `lab.runner.phases.World` on the lab's kind cluster.

    Args:
        console: shows the steps.
        experiment: the experiment to run, without its corrections.
        clusters: the main cluster and its possible neighbours, or None for those of this machine.
        start: the record from which its sizing starts, or None for an empty one.
        deployment: the loaded `workload.deployment`, if the experiment has one.
    """

    def __init__(
        self,
        console: LabConsole,
        experiment: Experiment,
        clusters: Sequence[KindCluster] | None = None,
        start: SizingRecord | None = None,
        deployment: Deployment | None = None,
    ) -> None:
        self._console = console
        self._requested = experiment
        self._start = start or SizingRecord()
        self._deployment = deployment
        self._clusters = clusters or open_clusters()
        self.cluster = prepare.cluster_for(experiment, self._clusters)
        self._group = self.cluster if isinstance(self.cluster, ClusterGroup) else None
        self._neighbours = self._clusters[1 : 1 + experiment.neighbour.clusters] if experiment.neighbour.pods else []
        if not self._group and not self.cluster.exists():
            raise Refused("run an experiment", "the lab is not running", "lab up")
        self._checked: dict[str, Any] = {}
        self._load: LocalLoadGenerator | None = None
        self.sizing = self._new_sizing()

    @property
    def _experiment(self) -> Experiment:
        return self.sizing.experiment if self.sizing else self._requested

    def _new_sizing(self) -> NodeSizing | None:
        if not self._requested.shape.capped:
            return None
        return NodeSizing(self.cluster, self._requested, self._start, machine_key(self.cluster), self._console, self._require_disk)

    def prepare_machine(self) -> Experiment:
        """Build missing images, and return the experiment with its corrections and without unavailable shippers."""
        self._require_disk(self._experiment)
        for cluster in self._neighbours:
            if not cluster.exists():
                doctor.require_free_ports(cluster.config.host_ports, f"create the cluster {cluster.name}")
        self._requested, left_out = shippers.without_unavailable_shippers(self._console, self._requested)
        if left_out:
            self._console.text(*left_out)
            self.sizing = self._new_sizing()
        prepare.build_images(self._console, self.cluster, self._experiment)
        if not self._group:  # A group removes all other clusters when it starts.
            prepare.remove_temporary_clusters(self._console, self._clusters)
        return self._experiment

    def _require_disk(self, experiment: Experiment) -> None:
        if experiment.time_lapse:
            free_kib = self.cluster.nodes.shell(self.cluster.core, "df -Pk /var").split()[-3]
            time_lapse.require_disk(experiment, 1024 * int(free_kib))

    def reset(self, pods: int) -> None:  # noqa: ARG002  # The corrected experiment has this number.
        """Put the lab before other work, and take the steps of the preparation."""
        experiment, overlay = self._experiment, Overlay.from_experiment(self._experiment)
        cpu_limits.raise_priority(self.cluster, is_capped=experiment.shape.capped)
        prepare.reset_cluster(
            prepare.Preparation(self._console, self.cluster, experiment, overlay, self._neighbours, self._deployment, self._load)
        )
        raised = cpu_limits.raise_priority(self.cluster, is_capped=experiment.shape.capped)  # A new cluster has new proxies for its ports.
        if raised.refusal:
            self._console.text(f"warning: the lab cannot come before other work here, so that work may spoil the run: {raised.refusal}")
        self._checked = {**evictions.read_kubernetes_settings(self.cluster, experiment), "priority": asdict(raised)}

    def probes(self) -> Sequence[Probe]:
        """Return the standard probes, those of the machine and of each Consul server, and those of the neighbours."""
        cpus = [self.cluster.nodes.cpu_settings(node).cpus for node in self.cluster.app_nodes if self._experiment.shape.capped]
        pinned_cores = {cores[0] for cores in cpus if len(cores) == 1}
        machine = [idle_cpu_probe(self.cluster.nodes.idle_cpu_by_core, pinned_cores)]
        if self.sizing:
            self.sizing.speed_probe.cores = sorted(pinned_cores)
            machine.append(self.sizing.speed_probe)
            machine.append(core_wait_probe(self.cluster.app_nodes, self.cluster.nodes.cpu_stalls, self.cluster.clock))
        if self._group:
            return [*group_probes([self._context, *self._further_contexts]), *machine]
        has_consul = self._experiment.workload.consul_and_vault
        consul = [consul_cpu_probe(self.cluster.nodes, self.cluster.core, self.cluster.clock)] if has_consul else []
        servers = self.cluster.nodes.consul_cgroups(self.cluster.core) if has_consul else {}
        return [
            *standard_probes(self._context),
            *machine,
            *consul,
            *(applied_index(self._context.kube, server) for server in servers),
            *(probe for other in self._neighbour_contexts for probe in neighbour_probes(other)),
        ]

    def watches(self) -> Sequence[Watch]:
        """Return the standard watches, those of the CPU settings, and those of the neighbours."""
        nodes = self.cluster.nodes
        planned_caps = self.sizing.planned_caps if self.sizing else dict
        cpu: list[Watch] = [CpuSettingsWatch(nodes, nodes.priority_weight(), planned_caps, Ledger(FAULT_LEDGER_FILE))]
        if self.sizing:
            wanted = cpu_weights(self._experiment.shape.pods_weight)
            cpu.append(CpuWeightWatch(nodes, self.cluster.app_nodes, wanted, self.sizing.is_settled))
        if self._group:
            return [*group_watches([self._context, *self._further_contexts]), *cpu]
        neighbours = (watch for other in self._neighbour_contexts for watch in neighbour_watches(other))
        return [*standard_watches(self._context), *cpu, *neighbours]

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return Locust, with its log in `folder`."""
        self._load = LocalLoadGenerator(
            LoadSettings.for_workload(self._experiment.workload, folder, self.cluster.clock.now_s(), self.cluster.load_endpoints())
        )
        return self._load

    def facts(self) -> dict[str, Any]:
        """Return the host, versions, settings and fidelity statement. The settings include what `reset` and the sizing found."""
        experiment, runtime = self._experiment, prepare.runtime_of(self._experiment)
        settings = {
            **self._checked,
            **(self.sizing.record.to_settings() if self.sizing else {}),
            **({"app_nodes_by_cluster": [member.app_nodes for member in self._group.members]} if self._group else {}),
            "timers": fidelity.timers_of(experiment),
            "workload": experiment.workload.model_dump(),
        }
        ahead = self.cluster.clock.utc() - SystemClock().utc()
        return {
            "host": {**host_facts(self.cluster.docker.info()), "nodes_clock_ahead_s": round(ahead.total_seconds(), 2)},
            "versions": versions_of_run(experiment, runtime.display_name),
            "settings": settings,
            **({"deployment": deployment_facts(self._deployment)} if self._deployment else {}),
            "real_time_differences": time_lapse.real_time_differences(experiment, self._deployment),
            "fidelity": fidelity.notes_for_kind(experiment),
        }

    def logs_arrive(self, waited_s: float) -> bool:
        """Return whether each shipper has delivered a line."""
        return observation.logs_arrive(self._context, waited_s, self._deployment)

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        """Store the logs of the services and of the kubelets."""
        with closing(self.cluster.kube()) as kube:
            return save_service_logs(self.cluster, kube, folder, last_s, on_kind=True)

    def count_log_lines(self) -> dict[str, Any]:
        """Count where every log line went, except those of a calibration, which were all delivered before the fault."""
        further = [context.kube for context in self._further_contexts]
        counts = observation.count_log_lines(self._experiment, self.cluster, self._context.kube, self._context.topics, further)
        burst_lines = self.sizing.burst_lines if self.sizing else 0
        return counts | {name: counts[name] - burst_lines for name in ("written", "delivered")}

    @cached_property
    def _context(self) -> ProbeContext:
        return observation.probe_context(self._experiment, self.cluster, self.cluster.kube(), self._deployment)

    @cached_property
    def _further_contexts(self) -> list[ProbeContext]:
        return [replace(self._context, kube=member.kube()) for member in self._group.members_with_pods[1:]] if self._group else []

    @cached_property
    def _neighbour_contexts(self) -> list[NeighbourContext]:
        _, running = split_agents_by_pool(self.cluster.nodes.consul_agents, self._experiment)
        return [
            NeighbourContext(number, other, other.kube(), other.agents_port, running) for number, other in enumerate(self._neighbours, 1)
        ]


def versions_of_run(experiment: Experiment, runtime: str) -> Mapping[str, str]:
    """Return the version of each program in a run of `experiment` with this container runtime."""
    consul = experiment.consul.version
    shippers = experiment.workload.shippers
    return {
        "python": platform.python_version(),
        "Kubernetes": versions.KUBERNETES,
        "Consul": consul,
        "linked into Consul": linked_modules_of_image(image_of_part(versions.CONSUL_RECIPES[consul]).tag),
        "Kafka": versions.KAFKA,
        "Vault": versions.VAULT if experiment.vault.storage == DEFAULT_STORAGE else versions.VAULT_RAFT,
        "HAProxy": versions.HAPROXY,
        "consul-template": versions.CONSUL_TEMPLATE,
        "kind": versions.KIND,
        **{name: version(name) for name in PACKAGES},
        "runtime of the app nodes": runtime,
        **({"rsyslog": versions.RSYSLOG} if any("rsyslog" in shipper.image for shipper in shippers) else {}),
        **{shipper.name: shipper.image for shipper in shippers if shipper.image and (shipper.config or shipper.name == OWN_SHIPPER)},
    }
