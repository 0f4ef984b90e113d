"""Sizes the nodes of one run, so that the experiment loads them equally on any machine.

A node's *cap* is its CPU limit, a *multiple* of its use at rest. The *calibration* measures the CPU
time for shipping one log line. From both follow *corrections* to the experiment, above all the
*backlog* of logs, which is chosen so that shipping it (the *flood*) takes equally long everywhere.

`NodeSizing.settle` has the steps in order, and lab/sizing/README.md explains them.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from lab.checkers.speed import describe_change
from lab.core.protocols import LoadGenerator
from lab.core.series import CORE_NODE_CORES_TARGET
from lab.experiments.experiment import Experiment
from lab.history.sizing import Inheritance, MachineCheck, SizingFigures, SizingRecord
from lab.platform.cluster import ManagedCluster
from lab.probes.speed import SpeedProbe
from lab.sizing import flood
from lab.sizing.calibration import Calibration, load_calibration, save_calibration
from lab.sizing.caps import CappedUse, CapPlanner
from lab.sizing.cgroup_caps import CapGuard, verify_caps
from lab.sizing.corrections import (
    BACKLOG_FIELD,
    CAP_MULTIPLE_FIELD,
    PODS_FIELD,
    Corrections,
    can_calibrate,
    may_correct,
    needs_calibration,
)
from lab.sizing.line_cost import SidecarTotals, measure_burst
from lab.sizing.loop import Reporter, SizingLoop
from lab.sizing.machine_values import backlog_and_consul_values
from lab.sizing.measure import CpuUse, Wait
from lab.sizing.neighbour_caps import cap_neighbour

SIZING_S_MAX = 760.0
"""The runner allows `NodeSizing.settle` to lengthen the steady phase by this time."""

_FloodFigures = dict[str, float | None]
"""The fields of `SizingFigures` that say how the flood was planned."""


class _WorkTimes(NamedTuple):
    earlier_ms: float
    now_ms: float


class NodeSizing:
    """Owns the caps, the calibration and the backlog of a run with `shape.capped`.

    Args:
        cluster: the nodes.
        requested: the experiment without its corrections.
        inherited: the corrections to start with, and any earlier run's sizing to follow.
        machine: identifies the machine of a calibration.
        console: shows the steps and the corrections.
        require_disk: raises if the backlog of an experiment does not fit the nodes' disk.

    Attributes:
        experiment: the experiment with the corrections so far.
        guard: keeps the final caps in place for the rest of the run.
        uses_calibration: whether this run calibrates the machine, unless its calibration fits.
        burst_lines: the lines that the calibration wrote, which the run's totals leave out.
        record: the result for the history, which is empty until `settle` returns.
        neighbours: the run's small further clusters, which `settle` caps too.
        neighbour_caps: the use at rest and the cap of each of them, by its name.
    """

    def __init__(
        self,
        cluster: ManagedCluster,
        requested: Experiment,
        inherited: SizingRecord,
        machine: str,
        console: Reporter,
        require_disk: Callable[[Experiment], None],
    ) -> None:
        self._cluster = cluster
        self._requested = requested
        self._inherited = inherited
        self._machine = machine
        self._console = console
        self._require_disk = require_disk

        self._inheritance = inherited.inheritance
        self.uses_calibration = (
            self._inheritance is Inheritance.NOTHING
            and needs_calibration(requested)
            and can_calibrate(requested)
        )
        self._corrections = Corrections(inherited.calibrated_values)

        self.guard = CapGuard(cluster)
        self.experiment = self._corrections.apply(requested)
        self.calibration = load_calibration(machine)
        self._app_speed = SpeedProbe(cluster.nodes.fixed_work_cpu_s)
        self._core_node_speed = SpeedProbe(cluster.nodes.fixed_work_cpu_s, CORE_NODE_CORES_TARGET)
        self.burst_lines = 0
        self.record = SizingRecord()
        self.neighbours: Sequence[ManagedCluster] = ()
        self.neighbour_caps: dict[str, dict[str, float]] = {}

    def speed_probes(
        self, app_cores: Sequence[int], core_node_cores: Sequence[int]
    ) -> list[SpeedProbe]:
        """Return a probe for each group of cores. The runner must sample them during `settle`."""
        self._app_speed.cores = app_cores
        self._core_node_speed.cores = core_node_cores
        return [self._app_speed, self._core_node_speed] if core_node_cores else [self._app_speed]

    def is_settled(self) -> bool:
        """Return whether the nodes have got their CPU weights and their final caps."""
        return self.record.caps is not None

    def settle(
        self, load: LoadGenerator, wait: Wait, record_event: Callable[..., object]
    ) -> Experiment:
        """Cap the nodes under the running load, and return the experiment with its corrections.

        Raises:
            LabError: the requested caps cannot be reached, or the backlog does not fit the disk.
        """
        steady_from = SidecarTotals.read(self._cluster)
        use = self._warm_up(self._new_loop(wait, record_event))
        if self.uses_calibration:
            calibration = self._calibrate(use, load, wait, steady_from)
            drain_s = self._requested.workload.drain_s
            self._correct_experiment(backlog_and_consul_values(calibration, drain_s))

        # The pods get their high CPU weight only now. With it, a core that the warm-up or the
        # calibration saturates would starve the kubelets, and its nodes would be lost.
        self._cluster.set_cpu_weights(self.experiment.shape.pods_weight)
        final = self._set_caps(self._new_loop(wait, record_event), use)
        self._cap_neighbours(wait)

        flood_figures = self._plan_backlog(final)
        self._require_disk(self.experiment)

        self.record = self._make_record(final, flood_figures)
        self.guard.keep(final.caps, self.experiment.shape)
        self._print_corrections()
        if self._inheritance is Inheritance.CAPS:
            self._warn_of_changed_speed()
        return self.experiment

    def _new_loop(self, wait: Wait, record_event: Callable[..., object]) -> SizingLoop:
        """Return a loop for the experiment with the corrections so far."""
        is_on_its_own = self._inheritance is Inheritance.NOTHING
        planner = CapPlanner(self._cluster, self.experiment, may_lower_multiple=is_on_its_own)
        return SizingLoop(
            self._cluster, self.experiment, planner, self._console, wait, record_event
        )

    def _correct_experiment(self, values: Mapping[str, float]) -> None:
        self._corrections = Corrections({**self._corrections.values, **values})
        self.experiment = self._corrections.apply(self._requested)

    def _warm_up(self, loop: SizingLoop) -> CpuUse:
        use = loop.warm_up()
        return use if self._inheritance is Inheritance.CAPS else loop.await_fit(use)

    def _calibrate(
        self, use: CpuUse, load: LoadGenerator, wait: Wait, steady_from: SidecarTotals
    ) -> Calibration:
        slowdown = self._core_node_slowdown()
        if self.calibration and self.calibration.fits(use, slowdown):
            return self.calibration

        with self._console.step("Measuring what a log line costs the sidecar"):
            burst = measure_burst(self._cluster, load, wait, steady_from)
            self.burst_lines = burst.lines
        self._console.details(f"A line costs {1e6 * burst.line_cpu_s:.0f} microseconds of CPU.")

        self.calibration = Calibration(
            machine=self._machine,
            use=use,
            line_cpu_s=burst.line_cpu_s,
            core_node_slowdown=slowdown,
            host_work_ms=self._app_speed.recent_median_ms(),
        )
        save_calibration(self.calibration)
        return self.calibration

    def _core_node_slowdown(self) -> float:
        app_ms = self._app_speed.recent_median_ms()
        core_node_ms = self._core_node_speed.recent_median_ms()
        return core_node_ms / app_ms if app_ms and core_node_ms else 1.0

    def _set_caps(self, loop: SizingLoop, use: CpuUse) -> CappedUse:
        """Set the final caps, and correct the experiment if their multiple had to be lowered."""
        if self._inherited.caps:
            return loop.adopt(self._inherited.caps, use)

        final = loop.adjust(use)
        if final.asked_multiple != self.experiment.shape.cap_multiple:
            self._correct_experiment({CAP_MULTIPLE_FIELD: final.asked_multiple})
        return final

    def _cap_neighbours(self, wait: Wait) -> None:
        for neighbour in self.neighbours:
            with self._console.step(f"Measuring the CPU use of {neighbour.name}"):
                figures = cap_neighbour(neighbour, self.experiment, wait)
            self.neighbour_caps[neighbour.name] = figures
            self._console.text(
                f"The app node of {neighbour.name} uses {figures['use_cores']:.3f} cores, "
                f"and has a cap of {figures['cap_cores']:.3f}."
            )

    def _plan_backlog(self, final: CappedUse) -> _FloodFigures:
        if self._inheritance is Inheritance.CAPS:
            return {}
        if self._inherited.sizing:
            return self._plan_same_flood(final, earlier=self._inherited.sizing)

        # Another load can use the line's cost of the last calibration.
        may_adapt = may_correct(self._requested, BACKLOG_FIELD)
        has_cost = may_adapt and flood.has_calibrated_line_cost(self._requested)
        if self.calibration and (self.uses_calibration or has_cost):
            line_cpu_s = self.calibration.line_cpu_s_at(self._app_speed.recent_median_ms())
            return self._plan_calibrated_backlog(final, line_cpu_s)
        return {}

    def _plan_calibrated_backlog(self, final: CappedUse, line_cpu_s: float) -> _FloodFigures:
        workload = self.experiment.workload
        backlog = flood.backlog_for_run(
            self._requested, workload, final.caps, final.use, line_cpu_s
        )
        self._correct_experiment(backlog.by_field())

        flood_s = flood.planned_length_s(self.experiment, final.caps, final.use, line_cpu_s)
        return {"line_cpu_s": line_cpu_s, "planned_flood_s": flood_s}

    def _plan_same_flood(self, final: CappedUse, earlier: SizingFigures) -> _FloodFigures:
        """Scale the earlier run's backlog up for a larger cap, and down for a slower machine."""
        if BACKLOG_FIELD in self._corrections.values:
            cap_factor = final.caps.app_cap_cores / earlier.app_cap_cores
            times = self._work_times()
            slowdown = times.now_ms / times.earlier_ms if times else 1.0
            backlog_s = self._corrections.values[BACKLOG_FIELD] * cap_factor / slowdown
            self._correct_experiment(flood.plan_backlog(backlog_s).by_field())
        return {"planned_flood_s": earlier.planned_flood_s}

    def _work_times(self) -> _WorkTimes | None:
        """Return the speed probe's time in the earlier run and now, if both are known."""
        earlier_ms = self._inherited.caps_host_work_ms
        now_ms = self._app_speed.recent_median_ms()
        return _WorkTimes(earlier_ms, now_ms) if earlier_ms and now_ms else None

    def _make_record(self, final: CappedUse, flood_figures: _FloodFigures) -> SizingRecord:
        """Read the limits back from the nodes, which raises if they differ, and record them."""
        node_limits = verify_caps(self._cluster, final.caps, self.experiment.shape)
        inherits_caps = self._inheritance is Inheritance.CAPS

        # With these fields, the checkers tell whether the machine's speed spoils a comparison.
        passed_on = {"is_compared", "control_flood_slowdown"}
        if inherits_caps:
            passed_on |= {"caps_host_work_ms", "caps_flood_host_work_ms", "caps_core_node_work_ms"}

        return SizingRecord(
            caps=final.caps,
            sizing=final.figures().model_copy(update={"fixed": inherits_caps, **flood_figures}),
            machine_check=MachineCheck(nodes=node_limits),
            cpu_weights=self._cluster.cpu_weights(),
            # All values for this machine, and then those that the experiment has taken.
            calibrated_values=dict(self._corrections.values),
            corrections=dict(self._corrections.allowed_in(self._requested).values),
            correction_reasons=list(self._corrections.describe(self._requested)),
            **self._inherited.model_dump(include=passed_on),
        )

    def _print_corrections(self) -> None:
        # Fewer pods or smaller nodes change the experiment. The rest keeps it as it was meant.
        values = self._corrections.values
        shrinking = {
            path: values[path] for path in (PODS_FIELD, CAP_MULTIPLE_FIELD) if path in values
        }
        important = list(Corrections(shrinking).describe(self._requested))
        for reason in self._corrections.describe(self._requested):
            show = self._console.text if reason in important else self._console.details
            show(f"Adapted to this machine: {reason}.")

        for path in self._corrections.kept_by_user(self._requested):
            value = self._corrections.values[path]
            self._console.text(
                f"warning: {path} stays as you set it; the lab would change it to {value:g} here"
            )

    def _warn_of_changed_speed(self) -> None:
        """Warn if the caps that were taken from an earlier run no longer suit the machine."""
        times = self._work_times()
        if times and (change := describe_change(times.earlier_ms, times.now_ms)):
            self._console.text(
                f"warning: the machine is {change} as in the run that set the caps. "
                "If that lasts, this run may end without a verdict; "
                "to compare two runs at the present speed, stop it with Ctrl-C, and repeat both"
            )
