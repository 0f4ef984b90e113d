"""Sets up the system under test of a run on kind: its clusters, CPU limits, probes and load."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from functools import cached_property
from pathlib import Path
from statistics import fmean
from typing import Any

from lab.adapters.clock import SystemClock
from lab.adapters.consul import Consul
from lab.adapters.niceness import at_niceness
from lab.backends import observation
from lab.backends.kind import adapt, prepare, program_versions
from lab.checkers import trust
from lab.checkers.links import nodes_not_ready
from lab.clusters.kind import doctor
from lab.clusters.kind.cluster import KindCluster, open_all
from lab.clusters.kind.group import ClusterGroup
from lab.core.errors import Aborted, Refused
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment
from lab.images import shippers
from lab.live.console import LabConsole
from lab.platform import calibrate, caps, evictions, fidelity, neighbour, node_check, sizing
from lab.platform.overlays import Overlay
from lab.platform.sizing import Sizing
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.idle_cpu import idle_cpu_probe
from lab.probes.neighbour import NeighbourContext, neighbour_probes, neighbour_watches, split_agents_by_pool
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from lab.workload.locust import LoadSettings, LocalLoadGenerator

CALIBRATION_DRIFT_FACTOR_MAX = 1.5
"""A cached calibration is dropped if the steady phase differs from it by more than this factor, because other work has disturbed it.
With a smaller difference it is kept, so that the control gets the same caps.
"""


class KindWorld:
    """Implements `lab.runner.phases.World` on the lab's kind cluster.

    Args:
        console: shows the steps.
        experiment: the experiment to run.
        clusters: the main cluster and its possible neighbours, or None for those of this machine.
        given: the sizing that a study shares between its runs, or None to use the cached one or to measure.
    """

    def __init__(
        self, console: LabConsole, experiment: Experiment, clusters: Sequence[KindCluster] | None = None, given: Sizing | None = None
    ) -> None:
        self._console = console
        self._requested = self._experiment = experiment
        self._given = given
        self._clusters = clusters or open_all()
        self.cluster = prepare.cluster_for(experiment, self._clusters)
        self._group = self.cluster if isinstance(self.cluster, ClusterGroup) else None
        self._neighbours = self._clusters[1 : 1 + experiment.neighbour.clusters] if experiment.neighbour.pods else []
        if not self._group and not self.cluster.exists():
            raise Refused("run an experiment", "the lab is not running", "lab up")
        self._measured_now = False
        self._checked: dict[str, Any] = {}
        self._cpu_at_start: Mapping[str, calibrate.CpuReading] = {}

    def prepare_machine(self) -> Experiment:
        """Build missing images, size the nodes, and return the experiment as it was corrected for this machine."""
        for cluster in self._neighbours:
            if not cluster.exists():
                doctor.require_free_ports(cluster.config.host_ports, f"create the cluster {cluster.name}")
        self._requested, left_out = shippers.without_unavailable_shippers(self._console, self._requested)
        self._experiment = self._requested
        for line in left_out:
            self._console.line(line)
        with at_niceness(0, self.cluster.nodes.transport):  # A run has a high priority, but compilers must not starve the cluster.
            prepare.build_images(self._console, self.cluster, self._requested)
            if not self._group:  # A group removes all other clusters when it starts.
                prepare.remove_temporary_clusters(self._console, self._clusters)
            if not self._requested.shape.capped:
                return self._requested
            known = self._given or sizing.load_cached(self._requested, self.cluster.clock.utc())
            self._sizing = known or adapt.calibrate_and_correct(self._console, self.cluster, self._requested)
        self._measured_now = known is None
        self._experiment = experiment = self._sizing.apply(self._requested)
        for reason in self._sizing.reasons:
            self._console.line(f"Adapted to this machine: {reason}.")
        if kept := sorted(self._sizing.corrections.keys() & self._requested.user_set):
            self._console.line(f"Not adapted, because you set it: {', '.join(kept)}.")
        use = self._sizing.calibration.use
        self._plan = caps.plan_cpu_caps(
            use, experiment.shape, len(self.cluster.app_nodes), self.cluster.cores, experiment.neighbour, clusters=experiment.clusters.count
        )
        if self._measured_now:  # A calibration that does not fit is not cached, because the host may have been busy.
            sizing.save_to_cache(self._requested, self._sizing)
        return experiment

    def reset(self, pods: int) -> None:  # noqa: ARG002  # The corrected experiment has this number.
        """Start the pods, limit the nodes, and check the limits."""
        cluster, experiment, overlay = self.cluster, self._experiment, Overlay.from_experiment(self._experiment)
        prepare.reset_cluster(self._console, cluster, experiment, overlay, self._neighbours)
        self._start_neighbours()
        self._checked = evictions.read_kubernetes_settings(cluster, experiment.kubernetes)
        if not experiment.shape.capped:
            return
        if not self._measured_now or self._neighbours or overlay != Overlay.from_workload(experiment.workload):
            calibrate.await_idle(cluster, self._console, self._plan)
        cluster.apply_cpu_limits(self._plan, experiment.shape)
        for other in self._neighbours:
            other.cap(dict.fromkeys(other.app_nodes, self._plan.neighbour_cap_cores))
        check: dict[str, Any] = {"nodes": self._checked_settings()}
        if experiment.shape.pinned and self._sizing.calibration.system_cores:
            share = node_check.measure_system_cpu_share(self._console, cluster, self._sizing.calibration.system_cores)
            check["system_cpu_share"] = share
            if share > trust.SAFE_SYSTEM_CPU_SHARE and nodes_not_ready.LINK.number in experiment.expected.links:
                self._console.line(f"warning: this run will probably lose no node, because {trust.explain_surviving_nodes(share)}")
        self._checked |= {"cpu_weights": cluster.cpu_weights(), "machine_check": check}
        self._cpu_at_start = calibrate.read_cpu(cluster, cluster.app_nodes)

    def verify_setup(self) -> None:
        """Check the nodes' limits again before the first fault. Docker or systemd may have changed them in the meantime."""
        if not self._experiment.shape.capped:
            return
        self._checked_settings()
        uses = calibrate.cpu_use_between(self._cpu_at_start, calibrate.read_cpu(self.cluster, self.cluster.app_nodes))
        drift = fmean(uses.values()) / self._sizing.calibration.use_cores
        comparable = self._given is None and Overlay.from_experiment(self._experiment) == Overlay.from_workload(self._experiment.workload)
        if comparable and not 1 / CALIBRATION_DRIFT_FACTOR_MAX <= drift <= CALIBRATION_DRIFT_FACTOR_MAX:
            sizing.save_to_cache(self._requested, None)

    def probes(self) -> Sequence[Probe]:
        """Return the standard probes, that of the machine's idle CPU, and those of the neighbours."""
        nodes = self._checked.get("machine_check", {}).get("nodes", {}).values()
        idle = idle_cpu_probe(self.cluster.nodes.idle_cpu_by_core, {node["cpus"][0] for node in nodes if len(node["cpus"]) == 1})
        if self._group:
            return [*group_probes([self._context, *self._further_contexts]), idle]
        return [*standard_probes(self._context), idle, *(probe for other in self._neighbour_contexts for probe in neighbour_probes(other))]

    def watches(self) -> Sequence[Watch]:
        """Return the standard watches, and those of the neighbours."""
        if self._group:
            return group_watches([self._context, *self._further_contexts])
        return [*standard_watches(self._context), *(watch for other in self._neighbour_contexts for watch in neighbour_watches(other))]

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return Locust, with its log in `folder`."""
        return LocalLoadGenerator(
            LoadSettings.for_workload(self._experiment.workload, folder, self.cluster.clock.now_s(), self.cluster.endpoints)
        )

    def facts(self) -> dict[str, Any]:
        """Return the host, versions, settings and fidelity statement. After `reset` the settings include what was read back."""
        experiment, runtime = self._experiment, prepare.runtime_of(self._experiment)
        settings = {
            **({"caps": asdict(self._plan), **self._sizing.as_facts()} if experiment.shape.capped else {}),
            **self._checked,
            **({"app_nodes_by_cluster": [member.app_nodes for member in self._group.members]} if self._group else {}),
            "timers": fidelity.timers_of(experiment),
            "workload": experiment.workload.model_dump(),
        }
        ahead = self.cluster.clock.utc() - SystemClock().utc()
        return {
            "host": {**_host_facts(self.cluster.docker.info()), "nodes_clock_ahead_s": round(ahead.total_seconds(), 2)},
            "versions": program_versions.versions_of_run(experiment, runtime.display_name),
            "settings": settings,
            "fidelity": fidelity.notes_for_kind(experiment),
        }

    def logs_arrive(self, waited_s: float) -> bool:
        """Return whether each shipper has delivered a line."""
        return observation.logs_arrive(self._context, waited_s)

    def count_log_lines(self) -> dict[str, Any]:
        """Count where every log line went."""
        further = [context.kube for context in self._further_contexts]
        return observation.count_log_lines(self._experiment, self.cluster, self._context.kube, self._context.topics, further)

    @cached_property
    def _context(self) -> ProbeContext:
        return observation.probe_context(self._experiment, self.cluster, self.cluster.kube())

    @cached_property
    def _further_contexts(self) -> list[ProbeContext]:
        return [replace(self._context, kube=member.kube()) for member in self._group.members_with_pods[1:]] if self._group else []

    @cached_property
    def _neighbour_contexts(self) -> list[NeighbourContext]:
        _, running = split_agents_by_pool(self.cluster.nodes.consul_agents, self._experiment)
        return [
            NeighbourContext(number, other, other.kube(), other.agents_port, running) for number, other in enumerate(self._neighbours, 1)
        ]

    def _checked_settings(self) -> Any:
        """Read the nodes' CPU settings back and return them.

        Raises:
            Aborted: they are not as planned.
        """
        found = node_check.read_cpu_settings(self.cluster)
        if wrong := list(node_check.describe_mismatches(found, self._plan, self._experiment.shape, self.cluster.core)):
            raise Aborted(
                "keep the nodes' CPU limits until the fault",
                "; ".join(wrong),
                "run it again, and do not use `docker update` or `systemctl daemon-reload` meanwhile",
            )
        return node_check.settings_for_history(found)

    def _start_neighbours(self) -> None:
        """Start the neighbours' pods, and wait until their agents are in the intended gossip pool."""
        wanted = self._experiment.neighbour
        for cluster in self._neighbours:
            with self._console.step(f"Starting the pods of {cluster.name}"):
                neighbour.apply_neighbour_manifests(
                    cluster, wanted, self._experiment.consul.version, cluster.config.networking["serviceSubnet"]
                )
        for cluster in self._neighbours:
            own = Consul(cluster.agents_port, keep=False)
            neighbour.await_members(self._console, cluster.clock, wanted, own, self.cluster.consul())
            cluster.set_cpu_weights(self._experiment.shape.pods_weight)


def _host_facts(engine_info: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the nodes' machine from the engine's information."""
    return {
        "cores": engine_info["NCPU"],
        "memory_gib": round(engine_info["MemTotal"] / 2**30, 1),
        "kernel": engine_info["KernelVersion"],
        "machine": engine_info["Architecture"],
        "cgroup": f"v{engine_info['CgroupVersion']}",
    }
