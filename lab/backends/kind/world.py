"""Sets up the system under test of a run on kind: its clusters, CPU limits, probes and load."""

import platform
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, replace
from functools import cached_property
from importlib.metadata import version
from pathlib import Path
from statistics import median
from typing import Any

from lab.adapters.clock import SystemClock
from lab.backends import observation, time_lapse
from lab.backends.kind import prepare
from lab.backends.kind.machine import host_facts, machine_key
from lab.backends.service_logs import save_service_logs
from lab.backends.shipper_input import deployment_facts
from lab.checkers import speed
from lab.clusters.kind import doctor
from lab.clusters.kind.cluster import KindCluster, open_clusters
from lab.clusters.kind.group import ClusterGroup
from lab.core.errors import Refused
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment
from lab.experiments.vault import DEFAULT_STORAGE
from lab.images import shippers, versions
from lab.images.linked import linked_modules_of_image
from lab.images.table import image_of_part
from lab.live.console import LabConsole
from lab.logs.deployment import Deployment
from lab.logs.table import OWN_SHIPPER
from lab.platform import evictions, fidelity, priority
from lab.platform.overlays import Overlay
from lab.platform.weights import cpu_weights
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.consul import applied_index, consul_cpu_probe
from lab.probes.cpu_weights import CpuWeightWatch
from lab.probes.neighbour import NeighbourContext, neighbour_probes, neighbour_watches, split_agents_by_pool
from lab.probes.nodes import idle_cpu_probe
from lab.probes.speed import SpeedProbe
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.runner import cpu_limits
from lab.sizing import check
from lab.sizing.adaptation import Adaptation
from lab.sizing.calibration import Calibration, save_calibration
from lab.sizing.caps import CpuCaps
from lab.sizing.corrections import CAP_MULTIPLE, Corrections
from lab.sizing.fit import values_for_line_cost
from lab.sizing.line_cost import SidecarTotals, measure_burst
from lab.sizing.loop import SizingLoop
from lab.sizing.measure import CpuUse, Wait
from lab.workload.locust import LoadSettings, LocalLoadGenerator

PACKAGES = ("cascade-lab", "docker", "kubernetes", "py-consul", "kafka-python", "locust")


class KindWorld:
    """Implements `lab.runner.phases.World` on the lab's kind cluster.

    Args:
        console: shows the steps.
        experiment: the experiment to run, without its corrections.
        clusters: the main cluster and its possible neighbours, or None for those of this machine.
        adaptation: how the run is adapted to this machine, or None for not at all.
        deployment: the loaded `workload.deployment`, if the experiment has one.
    """

    def __init__(
        self,
        console: LabConsole,
        experiment: Experiment,
        clusters: Sequence[KindCluster] | None = None,
        adaptation: Adaptation | None = None,
        deployment: Deployment | None = None,
    ) -> None:
        self._console = console
        self._requested = experiment
        self._adaptation = adaptation or Adaptation()
        self._experiment = self._adaptation.corrections.apply(experiment)
        self._deployment = deployment
        self._clusters = clusters or open_clusters()
        self.cluster = prepare.cluster_for(experiment, self._clusters)
        self._group = self.cluster if isinstance(self.cluster, ClusterGroup) else None
        self._neighbours = self._clusters[1 : 1 + experiment.neighbour.clusters] if experiment.neighbour.pods else []
        if not self._group and not self.cluster.exists():
            raise Refused("run an experiment", "the lab is not running", "lab up")
        self._checked: dict[str, Any] = {}
        self._load: LocalLoadGenerator | None = None
        self._burst_lines = 0
        self._are_caps_lifted = False
        self._speed_probe = SpeedProbe(self.cluster.nodes.fixed_work_cpu_s)
        self._announced: set[str] = set()
        self._weights_are_set = threading.Event()

    def prepare_machine(self) -> Experiment:
        """Build missing images, and return the experiment with its corrections and without unavailable shippers."""
        self._require_disk()
        for cluster in self._neighbours:
            if not cluster.exists():
                doctor.require_free_ports(cluster.config.host_ports, f"create the cluster {cluster.name}")
        self._experiment, left_out = shippers.without_unavailable_shippers(self._console, self._experiment)
        for line in left_out:
            self._console.text(line)
        prepare.build_images(self._console, self.cluster, self._experiment)
        if not self._group:  # A group removes all other clusters when it starts.
            prepare.remove_temporary_clusters(self._console, self._clusters)
        if not self._adaptation.may_calibrate:
            self._announce_corrections()
        return self._experiment

    def _require_disk(self) -> None:
        if self._experiment.time_lapse:
            free_kib = self.cluster.nodes.shell(self.cluster.core, "df -Pk /var").split()[-3]
            time_lapse.require_disk(self._experiment, 1024 * int(free_kib))

    def _announce_corrections(self) -> None:
        """Print the corrections that have not been printed yet."""
        corrections = self._adaptation.corrections
        lines = [f"Adapted to this machine: {reason}." for reason in corrections.describe(self._requested)]
        kept = corrections.kept_by_user(self._requested)
        lines += (f"warning: {path} stays as you set it; the lab would change it to {corrections.values[path]:g} here" for path in kept)
        self._console.text(*(line for line in lines if line not in self._announced))
        self._announced.update(lines)

    def reset(self, pods: int) -> None:  # noqa: ARG002  # The corrected experiment has this number.
        """Put the lab before other work, and take the steps of the preparation."""
        experiment, overlay = self._experiment, Overlay.from_experiment(self._experiment)
        cpu_limits.raise_priority(self.cluster)
        prepare.reset_cluster(
            prepare.Preparation(self._console, self.cluster, experiment, overlay, self._neighbours, self._deployment, self._load)
        )
        raised = priority.raise_priority(self.cluster.nodes)  # A new cluster has new proxies for its ports.
        if raised.refusal:
            self._console.text(f"warning: the lab cannot come before other work here, so that work may spoil the run: {raised.refusal}")
        self._checked = {**evictions.read_kubernetes_settings(self.cluster, experiment), "priority": asdict(raised)}

    def size_nodes(self, wait: Wait, record: Callable[..., object]) -> Experiment | None:
        """Cap the nodes under the running load, and return the experiment with its corrections for this machine.

        The pods get their CPU weight only after the warm-up and the calibration, because with it a full core takes its nodes down.
        """
        if not self._experiment.shape.capped:
            return None
        steady_from, kept_caps = SidecarTotals.read(self.cluster), self._adaptation.caps
        loop = SizingLoop(self.cluster, self._experiment, self.cluster.cores, wait, record)
        use = loop.warm_up(self._console)
        if kept_caps is None:
            use = loop.await_fit(self._console, use)
        if self._adaptation.may_calibrate:
            if not ((stored := self._adaptation.calibration) and stored.fits(use)):
                self._calibrate(use, wait, steady_from)
            self._announce_corrections()
        self.cluster.set_cpu_weights(self._experiment.shape.pods_weight)
        self._weights_are_set.set()
        loop.experiment = self._experiment
        found = loop.run(self._console, use, kept_caps)
        if loop.multiple != self._experiment.shape.cap_multiple:
            self._correct({**self._adaptation.corrections.values, CAP_MULTIPLE: loop.multiple})
            self._announce_corrections()
        self._store_sizing(found)
        self._warn_of_other_speed()
        return self._experiment

    def _store_sizing(self, found: dict[str, Any]) -> None:
        adaptation = self._adaptation
        if adaptation.calibration:
            found["sizing"]["line_cpu_s"] = adaptation.calibration.line_cpu_s
        self._checked |= {
            **found,
            **adaptation.speed,
            speed.COMPARED_SETTING: adaptation.is_compared,
            "calibrated_values": dict(adaptation.corrections.values),
            "corrections": dict(adaptation.corrections.allowed_in(self._requested).values),
            "correction_reasons": list(adaptation.corrections.describe(self._requested)),
            "cpu_weights": self.cluster.cpu_weights(),
        }

    def _warn_of_other_speed(self) -> None:
        """Say before the fault that the machine no longer has the speed of the run whose caps this one keeps."""
        reference_ms, recent_ms = self._adaptation.speed.get(speed.STEADY_SETTING), list(self._speed_probe.recent_ms)
        if reference_ms and recent_ms and (change := speed.describe_change(reference_ms, median(recent_ms))):
            self._console.text(
                f"warning: the machine is {change} as in the run that set the caps. If that lasts, this run may end without a verdict; "
                "to compare two runs at the present speed, stop it with Ctrl-C, and repeat both"
            )

    def _correct(self, values: Mapping[str, float]) -> None:
        self._adaptation = replace(self._adaptation, corrections=Corrections(values))
        self._experiment = self._adaptation.corrections.apply(self._requested)

    def _calibrate(self, use: CpuUse, wait: Wait, steady_from: SidecarTotals) -> None:
        """Measure and store the cost of a line, and correct the experiment for it."""
        assert self._load is not None
        with self._console.step("Measuring what a log line costs the sidecar") as step:
            self._burst_lines, line_cpu_s = measure_burst(self.cluster, self._load, wait, steady_from)
            step.set_detail(f"{1e6 * line_cpu_s:.0f} microseconds of CPU")
        save_calibration(calibration := Calibration(machine=machine_key(self.cluster), use=use, line_cpu_s=line_cpu_s))
        self._adaptation = replace(self._adaptation, calibration=calibration)
        self._correct(values_for_line_cost(calibration))
        self._require_disk()

    def verify_setup(self) -> None:
        """Check the nodes' limits again before the first fault."""
        if self._experiment.shape.capped:
            check.read_back(self.cluster, CpuCaps(**self._checked["caps"]), self._experiment.shape)

    def verify_caps(self) -> None:
        """Check that no other process has removed the caps of the app nodes."""
        if self._experiment.shape.capped and not self._are_caps_lifted:
            check.require_any_caps(self.cluster)

    def lift_caps(self) -> None:
        """Remove the caps of the app nodes."""
        self._are_caps_lifted = True
        if self._experiment.shape.capped:
            self.cluster.cap(dict.fromkeys(self.cluster.app_nodes, 0.0))

    def restore_caps(self) -> None:
        """Set the caps of the steady phase again, and read them back."""
        self._are_caps_lifted = False
        if self._experiment.shape.capped:
            check.apply_caps(self.cluster, CpuCaps(**self._checked["caps"]), self._experiment.shape)

    def probes(self) -> Sequence[Probe]:
        """Return the standard probes, those of the machine and of each Consul server, and those of the neighbours."""
        cpus = [self.cluster.nodes.cpu_settings(node).cpus for node in self.cluster.app_nodes if self._experiment.shape.capped]
        machine = [idle_cpu_probe(self.cluster.nodes.idle_cpu_by_core, {cores[0] for cores in cpus if len(cores) == 1})]
        if self._experiment.shape.capped:
            machine.append(self._speed_probe)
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
        """Return the standard watches, that of the CPU weights, and those of the neighbours."""
        shape = self._experiment.shape
        wanted = cpu_weights(shape.pods_weight)
        weights = [CpuWeightWatch(self.cluster.nodes, self.cluster.app_nodes, wanted, self._weights_are_set)] if shape.capped else []
        if self._group:
            return [*group_watches([self._context, *self._further_contexts]), *weights]
        neighbours = (watch for other in self._neighbour_contexts for watch in neighbour_watches(other))
        return [*standard_watches(self._context), *weights, *neighbours]

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return Locust, with its log in `folder`."""
        self._load = LocalLoadGenerator(
            LoadSettings.for_workload(self._experiment.workload, folder, self.cluster.clock.now_s(), self.cluster.load_endpoints())
        )
        return self._load

    def facts(self) -> dict[str, Any]:
        """Return the host, versions, settings and fidelity statement. The settings include what `reset` and `size_nodes` found."""
        experiment, runtime = self._experiment, prepare.runtime_of(self._experiment)
        settings = {
            **self._checked,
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
        return counts | {name: counts[name] - self._burst_lines for name in ("written", "delivered")}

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
