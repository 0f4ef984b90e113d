"""Sizes the nodes of one run, and keeps their CPU caps until the run ends.

A node's *cap* is its CPU limit, a *multiple* of its use at rest. The *calibration* measures the CPU
time for shipping one log line. From both follow *corrections* to the experiment, above all the
*backlog* of logs, which is chosen so that shipping it (the *flood*) takes equally long everywhere.

`NodeSizing.settle` has the steps in order, and docs/developing/sizing.md explains them.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from statistics import median

from lab.checkers.speed import describe_change
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, MachineCheck, SizingFigures, SizingRecord
from lab.platform.cluster import ManagedCluster
from lab.probes.speed import SpeedProbe
from lab.sizing import flood
from lab.sizing.calibration import Calibration, load_calibration, save_calibration
from lab.sizing.cgroup_caps import apply_caps, require_any_caps, verify_caps
from lab.sizing.corrections import CAP_MULTIPLE, Corrections, can_calibrate, needs_calibration
from lab.sizing.fit import values_for_line_cost
from lab.sizing.line_cost import SidecarTotals, measure_burst
from lab.sizing.loop import CappedUse, Reporter, SizingLoop
from lab.sizing.measure import CpuUse, Wait

_NO_CAP = 0.0


class NodeSizing:
    """Owns the caps, the calibration and the backlog of a run with `shape.capped`.

    Args:
        cluster: the nodes.
        requested: the experiment without its corrections.
        inherited: what is known in advance. With `caps`, the run adopts those of an earlier run.
            With only `sizing`, it keeps that run's multiple and the length of its flood. With
            neither, it is sized on its own.
        machine: identifies the machine of a calibration.
        console: shows the steps and the corrections.
        require_disk: raises if the backlog of an experiment does not fit the nodes' disk.

    Attributes:
        experiment: the experiment with the corrections so far.
        uses_calibration: whether this run plans its backlog from the cost of a line.
        burst_lines: the lines that the calibration wrote, which the run's totals leave out.
        record: the result for the history, which is empty until `settle` returns.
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

        self._corrections = Corrections(inherited.calibrated_values)
        self._are_caps_lifted = False
        self._follows_other_run = bool(inherited.caps or inherited.sizing)

        self.uses_calibration = False
        if not self._follows_other_run:
            self.uses_calibration = needs_calibration(requested) and can_calibrate(requested)
        self.experiment = self._corrections.apply(requested)
        self.calibration = load_calibration(machine)
        self.speed_probe = SpeedProbe(cluster.nodes.fixed_work_cpu_s)
        self.burst_lines = 0
        self.record = SizingRecord()

    def settle(
        self, load: LoadGenerator, wait: Wait, record_event: Callable[..., object]
    ) -> Experiment:
        """Cap the nodes under the running load, and return the experiment with its corrections.

        Raises:
            LabError: the requested caps cannot be reached, or the backlog does not fit the disk.
        """
        steady_from = SidecarTotals.read(self._cluster)
        fixed_caps = self._inherited.caps
        loop = SizingLoop(
            self._cluster,
            self.experiment,
            self._console,
            wait,
            record_event,
            may_lower_multiple=not self._follows_other_run,
        )

        use = loop.warm_up()
        if fixed_caps is None:
            use = loop.await_fit(use)
        if self.uses_calibration:
            calibration = self._calibrate(use, load, wait, steady_from)
            self._correct(values_for_line_cost(calibration))

        # The pods get their high CPU weight only now. With it, a core that the warm-up or the
        # calibration saturates would starve the kubelets, and its nodes would be lost.
        self._cluster.set_cpu_weights(self.experiment.shape.pods_weight)

        loop = replace(loop, experiment=self.experiment)  # It may have new corrections.
        final = loop.adopt(fixed_caps, use) if fixed_caps else loop.adjust(use)
        if final.target_multiple != self.experiment.shape.cap_multiple:
            self._correct({CAP_MULTIPLE: final.target_multiple})

        figures = final.figures().model_copy(update={"fixed": fixed_caps is not None})
        figures = self._adapt_backlog(final, figures)
        self._require_disk(self.experiment)

        self.record = self._make_record(final.caps, figures)
        self._print_corrections()
        if fixed_caps:
            self._warn_of_changed_speed()
        return self.experiment

    def verify(self) -> None:
        """Check all caps and the pinning again, just before the first fault.

        Raises:
            Aborted: another process has changed one of them.
        """
        verify_caps(self._cluster, self._caps, self.experiment.shape)

    def require_caps(self) -> None:
        """Check quickly that the app nodes still have caps, unless `lift` has removed them.

        Raises:
            Aborted: another process has removed a cap.
        """
        if not self._are_caps_lifted:
            require_any_caps(self._cluster)

    def lift(self) -> None:
        """Remove the caps of the app nodes until `restore`."""
        self._are_caps_lifted = True
        self._cluster.cap(dict.fromkeys(self._cluster.app_nodes, _NO_CAP))

    def restore(self) -> None:
        """Set the caps of the steady phase again.

        Raises:
            Aborted: a node does not have its cap afterwards.
        """
        apply_caps(self._cluster, self._caps, self.experiment.shape)
        self._are_caps_lifted = False

    def is_settled(self) -> bool:
        """Return whether the nodes have got their weights and their final caps."""
        return self.record.caps is not None

    def planned_caps(self) -> dict[str, float]:
        """Return each node's cap in cores, or nothing before `settle` and while caps are lifted."""
        if self._are_caps_lifted or not self.is_settled():
            return {}

        app_caps = dict.fromkeys(self._cluster.app_nodes, self._caps.app_cap_cores)
        return {self._cluster.core: self._caps.core_cap_cores, **app_caps}

    @property
    def _caps(self) -> CpuCaps:
        assert self.record.caps is not None
        return self.record.caps

    def _correct(self, values: Mapping[str, float]) -> None:
        """Add corrections, and derive `experiment` from the requested one again."""
        self._corrections = Corrections({**self._corrections.values, **values})
        self.experiment = self._corrections.apply(self._requested)

    def _calibrate(
        self, use: CpuUse, load: LoadGenerator, wait: Wait, steady_from: SidecarTotals
    ) -> Calibration:
        """Return the stored calibration if it fits this use, or else measure and store one."""
        if self.calibration and self.calibration.fits(use):
            return self.calibration

        with self._console.step("Measuring what a log line costs the sidecar") as step:
            burst = measure_burst(self._cluster, load, wait, steady_from)
            self.burst_lines = burst.lines
            step.set_detail(f"{1e6 * burst.line_cpu_s:.0f} microseconds of CPU")

        self.calibration = Calibration(machine=self._machine, use=use, line_cpu_s=burst.line_cpu_s)
        save_calibration(self.calibration)
        return self.calibration

    def _adapt_backlog(self, final: CappedUse, figures: SizingFigures) -> SizingFigures:
        """Correct the backlog for the final caps, and return `figures` with the planned flood."""
        caps = final.caps
        if self.uses_calibration and self.calibration:
            line_cpu_s = self.calibration.line_cpu_s
            self._correct(
                flood.backlog_for_final_caps(self._requested, caps, final.use, line_cpu_s)
            )
            flood_s = flood.planned_length_s(self.experiment, caps, final.use, line_cpu_s)
            return figures.model_copy(update={"line_cpu_s": line_cpu_s, "planned_flood_s": flood_s})

        # Any other single run, and a run with the caps of an earlier one, keeps its backlog.
        earlier = self._inherited.sizing
        if earlier is None or self._inherited.caps is not None:
            return figures

        # This run has caps of its own, but must get the same flood as the earlier run.
        cap_factor = caps.app_cap_cores / earlier.app_cap_cores
        self._correct(flood.backlog_for_same_flood(self._corrections, cap_factor, self._slowdown()))
        return figures.model_copy(update={"planned_flood_s": earlier.planned_flood_s})

    def _slowdown(self) -> float:
        """Return how many times as slow the machine is as in the earlier run, or 1 if unknown."""
        recent_ms = list(self.speed_probe.recent_ms)
        earlier_ms = self._inherited.caps_host_work_ms
        if not recent_ms or not earlier_ms:
            return 1.0
        return median(recent_ms) / earlier_ms

    def _make_record(self, caps: CpuCaps, figures: SizingFigures) -> SizingRecord:
        """Read the limits back from the nodes, which raises if they differ, and record them."""
        node_limits = verify_caps(self._cluster, caps, self.experiment.shape)

        # The earlier run's speeds are recorded only if its caps are in use.
        speeds = self._inherited if self._inherited.caps else SizingRecord()
        return SizingRecord(
            caps=caps,
            sizing=figures,
            machine_check=MachineCheck(nodes=node_limits),
            cpu_weights=self._cluster.cpu_weights(),
            calibrated_values=dict(self._corrections.values),
            corrections=dict(self._corrections.allowed_in(self._requested).values),
            correction_reasons=list(self._corrections.describe(self._requested)),
            caps_host_work_ms=speeds.caps_host_work_ms,
            caps_flood_host_work_ms=speeds.caps_flood_host_work_ms,
            control_flood_slowdown=self._inherited.control_flood_slowdown,
            is_compared=self._inherited.is_compared,
        )

    def _print_corrections(self) -> None:
        for reason in self._corrections.describe(self._requested):
            self._console.text(f"Adapted to this machine: {reason}.")

        for path in self._corrections.kept_by_user(self._requested):
            value = self._corrections.values[path]
            self._console.text(
                f"warning: {path} stays as you set it; the lab would change it to {value:g} here"
            )

    def _warn_of_changed_speed(self) -> None:
        """Warn if the caps that were taken from an earlier run no longer suit the machine."""
        change = describe_change(reference_ms=1.0, work_ms=self._slowdown())  # Only a ratio counts.
        if change:
            self._console.text(
                f"warning: the machine is {change} as in the run that set the caps. "
                "If that lasts, this run may end without a verdict; "
                "to compare two runs at the present speed, stop it with Ctrl-C, and repeat both"
            )
