"""Sizes the nodes of one run, and keeps their caps until it ends."""

from collections.abc import Callable, Mapping
from statistics import median

from lab.checkers.speed import describe_change
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, MachineCheck, SizingRecord
from lab.platform.cluster import ManagedCluster
from lab.probes.speed import SpeedProbe
from lab.sizing import check, flood
from lab.sizing.calibration import Calibration, load_calibration, save_calibration
from lab.sizing.corrections import CAP_MULTIPLE, Corrections, can_calibrate, needs_calibration
from lab.sizing.fit import values_for_line_cost
from lab.sizing.line_cost import SidecarTotals, measure_burst
from lab.sizing.loop import Reporter, SizingLoop
from lab.sizing.measure import CpuUse, Wait


class NodeSizing:
    """Owns the caps, the calibration and the backlog of a run with `shape.capped`.

    Args:
        cluster: the nodes.
        requested: the experiment without its corrections.
        start: the record of the run that this one is compared with, or else one with only the values from the calibration.
        machine: identifies the machine of a calibration.
        console: shows the steps and the corrections.
        require_disk: raises if the backlog of an experiment does not fit the nodes' disk.
    """

    def __init__(
        self,
        cluster: ManagedCluster,
        requested: Experiment,
        start: SizingRecord,
        machine: str,
        console: Reporter,
        require_disk: Callable[[Experiment], None],
    ) -> None:
        self._cluster = cluster
        self._requested = requested
        self._start = start
        self._machine = machine
        self._console = console
        self._require_disk = require_disk
        self._corrections = Corrections(start.calibrated_values)
        self._are_caps_lifted = False
        self._follows_other_run = bool(start.caps or start.sizing)
        self.uses_calibration = not self._follows_other_run and needs_calibration(requested) and can_calibrate(requested)
        self.experiment = self._corrections.apply(requested)
        self.calibration = load_calibration(machine)
        self.speed_probe = SpeedProbe(cluster.nodes.fixed_work_cpu_s)
        self.burst_lines = 0
        self.record = SizingRecord()

    def settle(self, load: LoadGenerator, wait: Wait, record_event: Callable[..., object]) -> Experiment:
        """Cap the nodes under the running load, and return the experiment with its corrections for this machine.

        The pods get their CPU weight only after the warm-up and the calibration, because with it a full core takes its nodes down.

        Raises:
            LabError: the caps that the experiment asks for cannot be had, or the backlog does not fit the disk.
        """
        steady_from = SidecarTotals.read(self._cluster)
        loop = SizingLoop(self._cluster, self.experiment, self._console, wait, record_event, may_lower=not self._follows_other_run)
        use = loop.warm_up()
        if self._start.caps is None:
            use = loop.await_fit(use)
        if self.uses_calibration:
            self._correct(values_for_line_cost(self._calibrate(use, load, wait, steady_from)))
        self._cluster.set_cpu_weights(self.experiment.shape.pods_weight)
        loop.experiment = self.experiment
        caps, use = loop.run(use, self._start.caps)
        if loop.multiple != self.experiment.shape.cap_multiple:
            self._correct({CAP_MULTIPLE: loop.multiple})
        planned = self._plan_flood(caps, use)
        self._require_disk(self.experiment)
        figures = loop.figures(caps, use).model_copy(update={"fixed": self._start.caps is not None, **planned})
        self.record = self._describe_settings(caps).model_copy(update={"sizing": figures})
        self._announce()
        return self.experiment

    def verify(self) -> None:
        """Check all limits again, just before the first fault.

        Raises:
            Aborted: one has changed.
        """
        check.read_back(self._cluster, self._caps, self.experiment.shape)

    def require_caps(self) -> None:
        """Check quickly that the app nodes still have caps, unless `lift` has removed them.

        Raises:
            Aborted: another process has removed one.
        """
        if not self._are_caps_lifted:
            check.require_any_caps(self._cluster)

    def lift(self) -> None:
        """Remove the caps of the app nodes."""
        self._are_caps_lifted = True
        self._cluster.cap(dict.fromkeys(self._cluster.app_nodes, 0.0))

    def restore(self) -> None:
        """Set the caps of the steady phase again.

        Raises:
            Aborted: a node does not have its cap afterwards.
        """
        check.apply_caps(self._cluster, self._caps, self.experiment.shape)
        self._are_caps_lifted = False

    def is_settled(self) -> bool:
        """Return whether the nodes have got their weights and their final caps."""
        return self.record.caps is not None

    def planned_caps(self) -> dict[str, float]:
        """Return the cap in cores that each node should have now, or nothing before `settle` and while the caps are lifted."""
        if self._are_caps_lifted or not self.is_settled():
            return {}
        return {self._cluster.core: self._caps.core_cap_cores, **dict.fromkeys(self._cluster.app_nodes, self._caps.app_cap_cores)}

    @property
    def _caps(self) -> CpuCaps:
        assert self.record.caps is not None
        return self.record.caps

    def _correct(self, values: Mapping[str, float]) -> None:
        self._corrections = Corrections({**self._corrections.values, **values})
        self.experiment = self._corrections.apply(self._requested)

    def _calibrate(self, use: CpuUse, load: LoadGenerator, wait: Wait, steady_from: SidecarTotals) -> Calibration:
        """Return the stored calibration, or measure the cost of a line and store it if none fits this use."""
        if self.calibration and self.calibration.fits(use):
            return self.calibration
        with self._console.step("Measuring what a log line costs the sidecar") as step:
            self.burst_lines, line_cpu_s = measure_burst(self._cluster, load, wait, steady_from)
            step.set_detail(f"{1e6 * line_cpu_s:.0f} microseconds of CPU")
        self.calibration = Calibration(machine=self._machine, use=use, line_cpu_s=line_cpu_s)
        save_calibration(self.calibration)
        return self.calibration

    def _plan_flood(self, caps: CpuCaps, use: CpuUse) -> dict[str, float | None]:
        """Correct the backlog for the final caps, and return the figures of that plan. Other loads keep the backlog that they have."""
        if self.uses_calibration and self.calibration:
            line_cpu_s = self.calibration.line_cpu_s
            self._correct(flood.values_for_caps(self._requested, caps, use, line_cpu_s))
            return {"line_cpu_s": line_cpu_s, "planned_flood_s": flood.planned_length_s(self.experiment, caps, use, line_cpu_s)}
        first = self._start.sizing
        if first is None or self._start.caps is not None:
            return {}
        self._correct(flood.values_for_same_flood(self._corrections, caps.app_cap_cores / first.app_cap_cores, self._slowdown()))
        return {"planned_flood_s": first.planned_flood_s}

    def _slowdown(self) -> float:
        """Return how many times as slow the machine is as in the steady phase of the run that this one follows, or 1 if that is unknown."""
        recent_ms = list(self.speed_probe.recent_ms)
        if not (recent_ms and self._start.caps_host_work_ms):
            return 1.0
        return median(recent_ms) / self._start.caps_host_work_ms

    def _describe_settings(self, caps: CpuCaps) -> SizingRecord:
        speed_from = self._start if self._start.caps else SizingRecord()
        return SizingRecord(
            caps=caps,
            machine_check=MachineCheck(nodes=check.read_back(self._cluster, caps, self.experiment.shape)),
            cpu_weights=self._cluster.cpu_weights(),
            calibrated_values=dict(self._corrections.values),
            corrections=dict(self._corrections.allowed_in(self._requested).values),
            correction_reasons=list(self._corrections.describe(self._requested)),
            caps_host_work_ms=speed_from.caps_host_work_ms,
            caps_flood_host_work_ms=speed_from.caps_flood_host_work_ms,
            control_flood_slowdown=self._start.control_flood_slowdown,
            is_compared=self._start.is_compared,
        )

    def _announce(self) -> None:
        """Print the corrections, and warn if the machine no longer has the speed of the run whose caps this one keeps."""
        for reason in self._corrections.describe(self._requested):
            self._console.text(f"Adapted to this machine: {reason}.")
        for path in self._corrections.kept_by_user(self._requested):
            self._console.text(f"warning: {path} stays as you set it; the lab would change it to {self._corrections.values[path]:g} here")
        if self._start.caps and (change := describe_change(1.0, self._slowdown())):
            self._console.text(
                f"warning: the machine is {change} as in the run that set the caps. If that lasts, this run may end without a verdict; "
                "to compare two runs at the present speed, stop it with Ctrl-C, and repeat both"
            )
