"""Adjusts the nodes' caps under the run's own load until they are the multiple of their use that the experiment asks for."""

import math
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass, replace
from typing import Any

from lab.checkers.headroom import CORE_THROTTLED_SHARE_MAX
from lab.core.progress import Progress, Step
from lab.experiments.experiment import Experiment
from lab.platform.cluster import ManagedCluster
from lab.sizing import check, corrections
from lab.sizing.caps import CORE_CAP_STEP, CORE_MULTIPLE_MIN, CpuCaps, DoesNotFit, SizingMissed, cores_for_caps, plan_caps, plan_consul_cap
from lab.sizing.measure import WARM_UP_WINDOWS_MAX, WINDOW_S, CpuUse, Wait, is_level, mean_use, measure_window

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the one asked for by this share of it."""
CONSUL_CAP_TOLERANCE = 0.2
"""The same holds for the cap of Consul's servers, whose small use scatters more."""
CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the app nodes' cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop would follow that noise for minutes.
"""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""
SLOWDOWN_S_MAX = 300.0
"""A shared machine can be slow for minutes. The loop waits this long for the speed of the calibration, if its caps need that."""
IDLE_SHARE_MIN = 0.2
"""On a busier machine, the nodes use less than they need, and their kubelets do not catch up after a fill."""
SLOWDOWN_DETAIL = "the machine is slower than in its calibration; waiting up to 5 minutes for that to pass"
SIZING_S_MAX = 600.0
"""This loop, or a calibration, lengthens the steady phase by at most this time."""


@dataclass(slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, with their weights and pinning, and without caps.
        experiment: with its corrections.
        host_cores: the cores of the machine.
        wait: waits, and raises if the run must stop.
        record: writes the fields of a `sizing` event.
        calibrated_use_cores: the use of an app node, if the calibration predicts it.
    """

    cluster: ManagedCluster
    experiment: Experiment
    host_cores: int
    wait: Wait
    record: Callable[..., object]
    calibrated_use_cores: float | None = None
    _wait_until_s: float = 0.0
    _core_cores_min: float = 0.0
    _consul_cgroups: Collection[str] = ()

    def run(self, progress: Progress, fixed: CpuCaps | None = None, system_cpu_share: float | None = None) -> dict[str, Any]:
        """Return the settings for the history, once the nodes have been steady for `steady_s` under their caps.

        With `fixed` caps, the multiple is only measured. Without the `system_cpu_share` of a calibration, that share is measured too.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple or a healthy core node could not be had within `ADJUST_TIMEOUT_S`.
            Aborted: a node does not have the limits that were set.
        """
        self._wait_until_s = self.cluster.clock.now_s() + SLOWDOWN_S_MAX
        self._core_cores_min = corrections.core_cores_min(self.experiment)
        if self.experiment.shape.consul_cap_multiple:
            self._consul_cgroups = self.cluster.nodes.consul_cgroups(self.cluster.core).values()
        with progress.step("Measuring the nodes' CPU use after their warm-up", WARM_UP_WINDOWS_MAX * WINDOW_S) as step:
            use = self._warm_up(step)
            step.set_detail(f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node")
        caps = fixed or self._plan(use)
        machine_check: dict[str, Any] = {}
        if system_cpu_share is not None:
            machine_check = {"system_cpu_share": system_cpu_share, "share_from_earlier_run": True}
        elif self.experiment.shape.pinned:
            with progress.step("Measuring the CPU that kubelet and runtime keep on a full node") as step:
                check.apply_caps(self.cluster, caps, self.experiment.shape)
                machine_check["system_cpu_share"] = share = check.measure_system_cpu_share(self.cluster, self.wait, use.system_cores)
                step.set_detail(f"{share:.0%} of their normal use")
        with progress.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.experiment.steady_s) as step:
            caps, use = self._converge(step, caps, use, adjust=fixed is None)
        return {
            "caps": asdict(caps),
            "sizing": {**self._figures(caps, use), "fixed": fixed is not None},
            "machine_check": {**machine_check, "nodes": check.read_back(self.cluster, caps, self.experiment.shape)},
        }

    def _measure(self) -> CpuUse:
        return measure_window(self.cluster, self.wait, self._consul_cgroups)

    def _warm_up(self, step: Step) -> CpuUse:
        """Return the use once it is level and its caps fit the machine. For a minute after the start, it can be half too high."""
        windows = [self._measure()]
        while True:
            windows.append(use := self._measure())
            fits = self._fits(use)
            if not fits and self._is_slowed(use):
                step.set_detail(SLOWDOWN_DETAIL)
            elif (fits and is_level(*windows[-2:])) or len(windows) >= WARM_UP_WINDOWS_MAX:
                return use

    def _converge(self, step: Step, caps: CpuCaps, use: CpuUse, *, adjust: bool) -> tuple[CpuCaps, CpuUse]:
        """Return the final caps, and the use during the last `steady_s`. At least the last window was measured under these caps."""
        steady_windows = math.ceil(self.experiment.steady_s / WINDOW_S)
        kept_windows = max(2, steady_windows)
        deadline_s, seen = self.cluster.clock.now_s() + ADJUST_TIMEOUT_S, list[float]()
        measured = list[tuple[CpuCaps, CpuUse]]()
        self._set_caps(caps, use)
        while True:
            measured = [*measured, (caps, self._measure())][-kept_windows:]
            windows = [window for _, window in measured]
            seen.append(windows[-1].app_cores)
            use = mean_use(windows)
            step.set_detail(
                f"the cap of {caps.app_cap_cores:.3f} cores is {caps.app_cap_cores / use.app_cores:.2f} times the use; "
                f"the core node is throttled in {use.core_throttled_share:.0%} of its periods"
            )
            problem = self._describe_miss(caps, use) if adjust else None
            is_steady = not adjust or is_level(windows[0], windows[-1])
            if adjust and self._is_slowed(use):
                step.set_detail(SLOWDOWN_DETAIL)
                deadline_s = self.cluster.clock.now_s() + ADJUST_TIMEOUT_S
            elif not problem and is_steady and len(windows) >= steady_windows:
                return caps, use
            if (problem or not is_steady) and self.cluster.clock.now_s() > deadline_s + (0 if problem else self.experiment.steady_s):
                raise SizingMissed(
                    f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
                    f"{problem or 'the use keeps changing'}; in windows of {WINDOW_S:g} s, an app node used "
                    f"{', '.join(f'{cores:.3f}' for cores in seen)} cores",
                    "stop other work on this machine, and run it again",
                )
            if problem and len(windows) >= 2:
                latest = mean_use(windows[1 - kept_windows :])
                if self._is_slowed(latest) and not self._fits(latest):
                    continue
                if use.core_throttled_share >= CORE_THROTTLED_SHARE_MAX:
                    self._core_cores_min = CORE_CAP_STEP * caps.core_cap_cores
                    measured.clear()
                caps = self._plan(latest)
                self._set_caps(caps, latest)
                while any(abs(earlier.app_cap_cores / caps.app_cap_cores - 1) > CAP_CHANGE_MAX for earlier, _ in measured):
                    del measured[0]

    def _describe_miss(self, caps: CpuCaps, use: CpuUse) -> str | None:
        multiple, asked = caps.app_cap_cores / use.app_cores, self.experiment.shape.cap_multiple
        if abs(multiple / asked - 1) > MULTIPLE_TOLERANCE:
            return f"the app nodes' cap is {multiple:.2f} times their use instead of {asked:g} times"
        wanted_cores = plan_consul_cap(use, self.experiment.shape.consul_cap_multiple, caps.core_cap_cores)
        if abs(caps.consul_cap_cores - wanted_cores) > CONSUL_CAP_TOLERANCE * wanted_cores:
            return f"the Consul servers' cap is {caps.consul_cap_cores:.3f} cores instead of {wanted_cores:.3f}"
        if use.core_throttled_share >= CORE_THROTTLED_SHARE_MAX:
            return f"the core node is throttled in {use.core_throttled_share:.0%} of its periods"
        return None

    def _is_slowed(self, use: CpuUse) -> bool:
        """Return whether to wait, because the machine is busy, or caps that follow a use above the calibration's could saturate it."""
        if not self.calibrated_use_cores or self.cluster.clock.now_s() >= self._wait_until_s:
            return False
        caps_cores = len(self.cluster.app_nodes) * self.experiment.shape.cap_multiple * use.app_cores + CORE_MULTIPLE_MIN * use.core_cores
        is_above = use.app_cores > (1 + MULTIPLE_TOLERANCE) * self.calibrated_use_cores
        return use.idle_share < IDLE_SHARE_MIN or (is_above and caps_cores > cores_for_caps(self.experiment, self.host_cores))

    def _fits(self, use: CpuUse) -> bool:
        try:
            self._plan(use)
        except DoesNotFit:
            return False
        return use.idle_share >= IDLE_SHARE_MIN

    def _plan(self, use: CpuUse) -> CpuCaps:
        room_cores, app_nodes = cores_for_caps(self.experiment, self.host_cores), len(self.cluster.app_nodes)
        caps = plan_caps(use, self.experiment.shape.cap_multiple, app_nodes, room_cores, self._core_cores_min)
        return replace(caps, consul_cap_cores=plan_consul_cap(use, self.experiment.shape.consul_cap_multiple, caps.core_cap_cores))

    def _set_caps(self, caps: CpuCaps, use: CpuUse) -> None:
        """Set the caps, and record them with the use that led to them."""
        check.apply_caps(self.cluster, caps, self.experiment.shape)
        self.record(**self._figures(caps, use))

    def _figures(self, caps: CpuCaps, use: CpuUse) -> dict[str, float]:
        return {
            **asdict(caps),
            "app_use_cores": round(use.app_cores, 4),
            "core_use_cores": round(use.core_cores, 4),
            "consul_use_cores": round(use.consul_cores, 4),
            "asked_multiple": self.experiment.shape.cap_multiple,
            "achieved_multiple": round(caps.app_cap_cores / use.app_cores, 3),
            "core_throttled_share": round(use.core_throttled_share, 3),
        }
