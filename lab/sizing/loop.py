"""Adjusts the nodes' caps under the run's own load until they are the multiple of their use that the experiment asks for."""

import contextlib
import math
from collections.abc import Callable, Collection
from dataclasses import asdict, dataclass, replace
from typing import Any

from lab.checkers.headroom import CORE_THROTTLED_SHARE_MAX
from lab.checkers.trust import SYSTEM_CPU_SHARE_MAX
from lab.core.errors import Aborted
from lab.core.progress import Progress, Step
from lab.experiments.experiment import Experiment, Shape
from lab.platform.cluster import ManagedCluster
from lab.sizing import check, corrections, fit
from lab.sizing.caps import CpuCaps, DoesNotFit, cores_for_caps, largest_multiple, plan_caps, plan_consul_cap
from lab.sizing.corrections import Corrections
from lab.sizing.measure import WINDOW_S, CpuUse, Wait, is_level, mean_use, measure_window

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the one asked for by this share of it."""
CONSUL_CAP_TOLERANCE = 0.2
"""The same holds for the cap of Consul's servers, whose small use scatters more."""
CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the app nodes' cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop would follow that noise for minutes.
"""
CORE_CAP_STEP = 1.25
"""A core node that is throttled too often gets this much more."""
WARM_UP_WINDOWS_MAX = 6
KUBELET_START_S = 8.0
"""A kubelet answers its health check before it has set up the pods' cgroup, and gets this long for that."""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""
SIZING_S_MAX = 420.0
"""Warm-up, corrections and adjustments together lengthen the steady phase by at most this time."""


class SizingMissed(Aborted):
    """The nodes' use did not stay steady enough for the multiple that was asked for. No fault was injected."""


@dataclass(slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, with their weights and pinning, and without caps.
        requested: the experiment before any correction.
        corrections: what is known about this machine. `run` adds what it finds.
        host_cores: the cores of the machine.
        wait: waits, and raises if the run must stop.
        record: writes the fields of a `sizing` event.
    """

    cluster: ManagedCluster
    requested: Experiment
    corrections: Corrections
    host_cores: int
    wait: Wait
    record: Callable[..., object]
    _core_cores_min: float = 0.0
    _consul_cgroups: Collection[str] = ()

    @property
    def shape(self) -> Shape:
        """Return the corrected shape."""
        return self.corrections.apply(self.requested).shape

    def run(self, progress: Progress, fixed: CpuCaps | None = None) -> dict[str, Any]:
        """Return the settings for the history, once the nodes have been steady for `steady_s` under their caps.

        With `fixed` caps, the multiple is only measured.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple or a healthy core node could not be had within `ADJUST_TIMEOUT_S`.
            Aborted: a node does not have the limits that were set.
        """
        self._core_cores_min = corrections.core_cores_min(self.requested)
        if self.shape.consul_cap_multiple:
            self._consul_cgroups = self.cluster.nodes.consul_cgroups(self.cluster.core).values()
        with progress.step("Measuring the nodes' CPU use after their warm-up", WARM_UP_WINDOWS_MAX * WINDOW_S) as step:
            use = self._warm_up()
            step.set_detail(f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node")
        self._remember_use(use)
        caps = fixed or self._plan(use)
        machine_check: dict[str, Any] = {}
        is_reference = fixed is None and corrections.has_reference_shape(self.requested)
        if is_reference and self.corrections.system_cpu_share is not None:
            machine_check = {"system_cpu_share": self.corrections.system_cpu_share, "share_from_earlier_run": True}
        elif self.shape.pinned:
            with progress.step("Measuring the CPU that kubelet and runtime keep on a full node") as step:
                machine_check["system_cpu_share"] = share = self._check_starvation(use, caps, may_correct=fixed is None)
                step.set_detail(f"{share:.0%} of their normal use")
            if is_reference:
                self.corrections = self.corrections.model_copy(update={"system_cpu_share": share})
        with progress.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.requested.steady_s) as step:
            caps, use = self._converge(step, caps, use, adjust=fixed is None)
        self._remember_use(use)
        return {
            "caps": asdict(caps),
            "sizing": {**self._figures(caps, use), "fixed": fixed is not None},
            "machine_check": {**machine_check, "nodes": check.read_back(self.cluster, caps, self.shape)},
        }

    def _measure(self) -> CpuUse:
        return measure_window(self.cluster, self.wait, self._consul_cgroups)

    def _remember_use(self, use: CpuUse) -> None:
        reference = fit.reference_use(self.requested.workload.pods, len(self.cluster.app_nodes))
        ratios = round(use.app_cores / reference.app_cores, 3), round(use.core_cores / reference.core_cores, 3)
        self.corrections = self.corrections.model_copy(update={"use_ratios": ratios})

    def _warm_up(self) -> CpuUse:
        """Return the use once it is level and its caps fit the machine. For a minute after the start, it can be half too high."""
        windows = [self._measure()]
        while len(windows) < WARM_UP_WINDOWS_MAX:
            windows.append(self._measure())
            with contextlib.suppress(DoesNotFit):
                if is_level(*windows[-2:]) and self._plan(windows[-1], may_exceed=False):
                    break
        return windows[-1]

    def _check_starvation(self, use: CpuUse, caps: CpuCaps, *, may_correct: bool) -> float:
        """Return the share of their normal CPU that kubelet and runtime keep on a full node, after correcting a share that is too high.

        Only the shape of `cascade`, or a tighter one, finds corrections. In any other, they would undo the change that the user is testing.
        A slow machine gets only the first one: its caps cannot grow, so more housekeeping would take the nodes' spare CPU.
        """
        reference = corrections.reference_shape()
        is_reference = self.shape.cap_multiple <= reference.cap_multiple and self.shape.pods_weight == reference.pods_weight
        may_correct &= is_reference and all(corrections.may_correct(self.requested, path) for path, _ in corrections.STARVATION_STEPS)
        known, changes = self.corrections, dict[str, float]()
        check.apply_caps(self.cluster, caps, self.shape)
        first = share = check.measure_system_cpu_share(self.cluster, self.wait, use.system_cores)
        if not may_correct or known.starvation_checked:
            return share
        finding = f"on a full node, kubelet and runtime kept {first:.0%} of their normal CPU"
        for path, value in corrections.STARVATION_STEPS:
            if share <= SYSTEM_CPU_SHARE_MAX or (changes and self._largest_multiple(use) < reference.cap_multiple):
                break
            changes[path] = value
            self.corrections = known.extended(changes, f"{finding}, so {path} is {value:g}")
            if path == corrections.HOUSEKEEPING:
                self._restart_kubelets(value)
                use = self._warm_up()
            self._remember_use(use)  # If the caps no longer fit, the next run needs this to start fewer pods.
            check.apply_caps(self.cluster, self._plan(use), self.shape)
            share = check.measure_system_cpu_share(self.cluster, self.wait, use.system_cores)
        settings = " and ".join(f"{path}={value:g}" for path, value in changes.items())
        reason = f"{finding}; with {settings} they keep {share:.0%}"
        self.corrections = (known.extended(changes, reason) if changes else known).model_copy(update={"starvation_checked": True})
        return share

    def _restart_kubelets(self, housekeeping_s: float) -> None:
        """Restart the kubelets with this interval, and restore the nodes' weights and pinning. The nodes have no caps afterwards.

        A starting kubelet gives the pods' cgroup all cores and its own CPU weight. On a pinned node with cgroup v1 that fails, and the
        kubelet retries each minute, so it would reset the weight in a later run.
        """
        self.cluster.remove_cpu_limits()
        self.cluster.set_housekeeping(housekeeping_s)
        self.wait(KUBELET_START_S)
        self.cluster.set_cpu_weights(self.shape.pods_weight)
        self.cluster.pin_app_nodes()

    def _converge(self, step: Step, caps: CpuCaps, use: CpuUse, *, adjust: bool) -> tuple[CpuCaps, CpuUse]:
        """Return the final caps, and the use during the last `steady_s`. At least the last window was measured under these caps."""
        steady_windows = math.ceil(self.requested.steady_s / WINDOW_S)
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
            if not problem and is_steady and len(windows) >= steady_windows:
                return caps, use
            if (problem or not is_steady) and self.cluster.clock.now_s() > deadline_s + (0 if problem else self.requested.steady_s):
                raise SizingMissed(
                    f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
                    f"{problem or 'the use keeps changing'}; in windows of {WINDOW_S:g} s, an app node used "
                    f"{', '.join(f'{cores:.3f}' for cores in seen)} cores",
                    "stop other work on this machine, and run it again",
                )
            if problem and len(windows) >= 2:
                if use.core_throttled_share >= CORE_THROTTLED_SHARE_MAX:
                    self._core_cores_min = CORE_CAP_STEP * caps.core_cap_cores
                    measured.clear()
                use = mean_use(windows[1 - kept_windows :])
                self._remember_use(use)
                caps = self._plan(use)
                self._set_caps(caps, use)
                while any(abs(earlier.app_cap_cores / caps.app_cap_cores - 1) > CAP_CHANGE_MAX for earlier, _ in measured):
                    del measured[0]

    def _describe_miss(self, caps: CpuCaps, use: CpuUse) -> str | None:
        multiple, asked = caps.app_cap_cores / use.app_cores, self._multiple(use)
        if abs(multiple / asked - 1) > MULTIPLE_TOLERANCE:
            return f"the app nodes' cap is {multiple:.2f} times their use instead of {asked:g} times"
        wanted_cores = plan_consul_cap(use, self.shape.consul_cap_multiple, caps.core_cap_cores)
        if abs(caps.consul_cap_cores - wanted_cores) > CONSUL_CAP_TOLERANCE * wanted_cores:
            return f"the Consul servers' cap is {caps.consul_cap_cores:.3f} cores instead of {wanted_cores:.3f}"
        if use.core_throttled_share >= CORE_THROTTLED_SHARE_MAX:
            return f"the core node is throttled in {use.core_throttled_share:.0%} of its periods"
        return None

    def _largest_multiple(self, use: CpuUse) -> float:
        return largest_multiple(use, len(self.cluster.app_nodes), cores_for_caps(self.requested, self.host_cores))

    def _multiple(self, use: CpuUse) -> float:
        """Return the experiment's multiple, or a lower one if this machine needs that and the experiment allows it."""
        return max(corrections.multiple_min(self.requested), min(self.shape.cap_multiple, round(self._largest_multiple(use), 2)))

    def _plan(self, use: CpuUse, *, may_exceed: bool = True) -> CpuCaps:
        room_cores, app_nodes = cores_for_caps(self.requested, self.host_cores), len(self.cluster.app_nodes)
        caps = plan_caps(use, self._multiple(use), app_nodes, room_cores, self._core_cores_min, may_exceed=may_exceed)
        return replace(caps, consul_cap_cores=plan_consul_cap(use, self.shape.consul_cap_multiple, caps.core_cap_cores))

    def _set_caps(self, caps: CpuCaps, use: CpuUse) -> None:
        """Set the caps, and record them with the use that led to them."""
        check.apply_caps(self.cluster, caps, self.shape)
        self.record(**self._figures(caps, use))

    def _figures(self, caps: CpuCaps, use: CpuUse) -> dict[str, float]:
        return {
            **asdict(caps),
            "app_use_cores": round(use.app_cores, 4),
            "core_use_cores": round(use.core_cores, 4),
            "consul_use_cores": round(use.consul_cores, 4),
            "asked_multiple": self._multiple(use),
            "achieved_multiple": round(caps.app_cap_cores / use.app_cores, 3),
            "core_throttled_share": round(use.core_throttled_share, 3),
        }
