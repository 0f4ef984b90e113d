"""Adjusts the nodes' caps under the run's own load until they are the multiple of their use that the experiment asks for."""

import math
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Protocol

from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.core.progress import Progress, Step
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, SizingFigures
from lab.platform.cluster import ManagedCluster
from lab.sizing import check
from lab.sizing.caps import (
    CORE_MULTIPLE,
    CORE_MULTIPLE_GENEROUS,
    CpuBudget,
    SizingMissed,
    cores_for_caps,
    nodes_per_core,
    plan_caps,
    plan_consul_cap,
)
from lab.sizing.corrections import CAP_MULTIPLE, may_correct
from lab.sizing.measure import WARM_UP_WINDOWS_MAX, WINDOW_S, CpuUse, Wait, is_level, mean_use, measure_window

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the one asked for by this share of it."""
CONSUL_SPARE_TOLERANCE = 0.4
"""The same holds for the CPU that Consul's cap leaves to its idle leader, whose small use scatters more."""
CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the app nodes' cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop would follow that noise for minutes.
"""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""

SWING_SHARE_MAX = 0.3
"""If the use then still swings around its mean by at most this share, as on a shared host, the caps follow that mean."""
SWINGING_MULTIPLE_TOLERANCE = 0.15
"""If the use has not returned to that mean after `SWING_WAIT_S`, the multiple may differ by this share, with a warning."""
SWING_WAIT_S = 60.0
FIT_WAIT_S = 90.0
"""If the caps do not fit the machine, the lab waits this long for the use to fall. It can be a third too high for a minute or two."""

SIZING_S_MAX = 760.0
"""The warm-up, a calibration and this loop lengthen the steady phase by at most this time."""


class Reporter(Progress, Protocol):
    """Shows the steps, and prints lines between them."""

    def text(self, *texts: str) -> None: ...


@dataclass(slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, with their pinning, and without caps.
        experiment: with its corrections.
        console: shows the steps.
        wait: waits, and raises if the run must stop.
        record: writes the fields of a `sizing` event.
        may_lower: the multiple may be lowered to fit the machine.
    """

    cluster: ManagedCluster
    experiment: Experiment
    console: Reporter
    wait: Wait
    record: Callable[..., object]
    may_lower: bool
    multiple: float = field(init=False)
    """The app nodes get this multiple of their use. It is lower than the experiment's if that does not fit the machine."""

    def __post_init__(self) -> None:
        self.multiple = self.experiment.shape.cap_multiple

    @property
    def _budget(self) -> CpuBudget:
        app_nodes = len(self.cluster.app_nodes)
        sharing = nodes_per_core(app_nodes, self.experiment.workload.pods, self.cluster.cores) if self.experiment.shape.pinned else 0
        return CpuBudget(cores_for_caps(self.experiment, self.cluster.cores), app_nodes, sharing)

    def warm_up(self) -> CpuUse:
        """Return the use without caps once it is level. For a minute after the start, it can be half too high."""
        with self.console.step("Measuring the nodes' CPU use", WARM_UP_WINDOWS_MAX * WINDOW_S) as step:
            windows = [self._measure(), self._measure()]
            while not is_level(*windows[-2:]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(self._measure())
            step.set_detail(_describe_use(windows[-1]))
        return windows[-1]

    def await_fit(self, use: CpuUse) -> CpuUse:
        """Return the use once the experiment's caps fit the machine, or after `FIT_WAIT_S`.

        Raises:
            DoesNotFit: the machine has too few cores, even for the lowest multiple.
        """
        asked = self.experiment.shape.cap_multiple
        if not self._budget.fits(use, asked):
            title = f"Waiting up to {FIT_WAIT_S:g} s for the nodes' CPU use to fall, so that their caps fit"
            with self.console.step(title, FIT_WAIT_S) as step:
                windows = [use]
                while not self._budget.fits(use, asked) and len(windows) <= FIT_WAIT_S / WINDOW_S:
                    windows.append(self._measure())
                    use = mean_use(windows[-2:])
                    step.set_detail(_describe_use(use))
        self._choose_multiple(use)
        return use

    def run(self, use: CpuUse, kept: CpuCaps | None) -> tuple[CpuCaps, CpuUse]:
        """Return the final caps, and the use during the last `steady_s`. At least the last window was measured under these caps.

        `use` is that of the warm-up. With `kept` caps, the multiple is only measured.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple could not be had in time.
            Aborted: a node does not have the limits that were set.
        """
        with self.console.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.experiment.steady_s) as step:
            if kept:
                self._set_caps(kept, use)
                return kept, mean_use([self._measure() for _ in range(self._steady_windows)])
            caps, use = self._converge(step, use)
        if self._multiple_error(caps, use) > MULTIPLE_TOLERANCE:
            self.console.text(f"warning: the nodes' use keeps swinging, and {self._describe_multiple(caps, use)}")
        return caps, use

    def figures(self, caps: CpuCaps, use: CpuUse) -> SizingFigures:
        """Return the caps and this use under them, for the history."""
        return SizingFigures(
            **asdict(caps),
            app_use_cores=round(use.app_cores, 4),
            core_use_cores=round(use.core_cores, 4),
            consul_use_cores=round(use.consul_cores, 4),
            consul_leader_use_cores=round(use.consul_leader_cores, 4),
            asked_multiple=self.multiple,
            achieved_multiple=round(caps.app_cap_cores / use.app_cores, 3),
            core_throttled_share=round(use.core_throttled_share, 3),
        )

    @property
    def _steady_windows(self) -> int:
        return max(1, math.ceil(self.experiment.steady_s / WINDOW_S))

    def _measure(self) -> CpuUse:
        servers = self.cluster.nodes.consul_cgroups(self.cluster.core) if self.experiment.shape.consul_cap_multiple else {}
        return measure_window(self.cluster, self.wait, servers.values())

    def _converge(self, step: Step, use: CpuUse) -> tuple[CpuCaps, CpuUse]:
        """Adjust the caps until they have had their multiple for `steady_s`."""
        kept_windows = max(2, self._steady_windows)
        deadline_s = self.cluster.clock.now_s() + ADJUST_TIMEOUT_S
        seen: list[CpuUse] = []
        measured: list[tuple[CpuCaps, CpuUse]] = []
        caps = self._resize(use)
        while True:
            seen.append(self._measure())
            measured = [*measured, (caps, seen[-1])][-kept_windows:]
            windows = [window for _, window in measured]
            use = mean_use(windows)
            step.set_detail(f"the cap of {caps.app_cap_cores:.3f} cores is {caps.app_cap_cores / use.app_cores:.2f} times the use")
            problem = self._describe_miss(caps, use)
            is_steady = is_level(windows[0], windows[-1])
            if not problem and is_steady and len(windows) >= self._steady_windows:
                return caps, use
            overtime_s = self.cluster.clock.now_s() - deadline_s
            if problem and overtime_s > 0:
                return self._follow_mean(seen, problem)
            if not is_steady and overtime_s > self.experiment.steady_s:
                return self._follow_mean(seen, "the use keeps changing")
            if problem and len(windows) >= 2:
                caps = self._resize(mean_use(windows[1 - kept_windows :]))
                while any(abs(earlier.app_cap_cores / caps.app_cap_cores - 1) > CAP_CHANGE_MAX for earlier, _ in measured):
                    del measured[0]

    def _follow_mean(self, seen: Sequence[CpuUse], problem: str) -> tuple[CpuCaps, CpuUse]:
        """Set the caps for the mean of a use that has not settled, and wait until the use has been near that mean for `steady_s`."""
        mean = mean_use(seen)
        if any(abs(window.app_cores / mean.app_cores - 1) > SWING_SHARE_MAX for window in seen):
            raise _missed(problem, seen)
        caps = self._resize(mean)
        windows = [self._measure() for _ in range(self._steady_windows)]
        deadline_s = self.cluster.clock.now_s() + SWING_WAIT_S
        while self._multiple_error(caps, mean_use(windows)) > MULTIPLE_TOLERANCE and self.cluster.clock.now_s() < deadline_s:
            windows = [*windows[1:], self._measure()]
        use = mean_use(windows)
        if self._multiple_error(caps, use) > SWINGING_MULTIPLE_TOLERANCE:
            raise _missed(self._describe_multiple(caps, use), [*seen, *windows])
        return caps, use

    def _multiple_error(self, caps: CpuCaps, use: CpuUse) -> float:
        return abs(caps.app_cap_cores / use.app_cores / self.multiple - 1)

    def _describe_multiple(self, caps: CpuCaps, use: CpuUse) -> str:
        return f"the app nodes' cap is {caps.app_cap_cores / use.app_cores:.2f} times their use instead of {self.multiple:g} times"

    def _describe_miss(self, caps: CpuCaps, use: CpuUse) -> str | None:
        if self._multiple_error(caps, use) > MULTIPLE_TOLERANCE:
            return self._describe_multiple(caps, use)
        wanted_cores = plan_consul_cap(use, self.experiment.shape.consul_cap_multiple, caps.core_cap_cores)
        if abs(caps.consul_cap_cores - wanted_cores) > CONSUL_SPARE_TOLERANCE * (wanted_cores - use.consul_leader_cores):
            return f"the Consul servers' cap is {caps.consul_cap_cores:.3f} cores instead of {wanted_cores:.3f}"
        return None

    def _choose_multiple(self, use: CpuUse) -> None:
        asked = self.experiment.shape.cap_multiple
        may_lower = self.may_lower and may_correct(self.experiment, CAP_MULTIPLE)
        lowest = min(asked, CAP_MULTIPLE_LOWEST) if may_lower else asked
        self.multiple = self._budget.highest_multiple(use, asked, lowest)

    def _resize(self, use: CpuUse) -> CpuCaps:
        self._choose_multiple(use)
        shape = self.experiment.shape
        core_multiple = CORE_MULTIPLE_GENEROUS if shape.consul_cap_multiple else CORE_MULTIPLE
        caps = plan_caps(use, self.multiple, self._budget, shape.core_cap_cores, core_multiple)
        caps = replace(caps, consul_cap_cores=plan_consul_cap(use, shape.consul_cap_multiple, caps.core_cap_cores))
        self._set_caps(caps, use)
        return caps

    def _set_caps(self, caps: CpuCaps, use: CpuUse) -> None:
        """Set the caps, and record them with the use that led to them."""
        check.apply_caps(self.cluster, caps, self.experiment.shape)
        self.record(**self.figures(caps, use).model_dump(exclude_unset=True))


def _describe_use(use: CpuUse) -> str:
    return f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node"


def _missed(problem: str, windows: Sequence[CpuUse]) -> SizingMissed:
    uses = ", ".join(f"{window.app_cores:.3f}" for window in windows)
    return SizingMissed(
        f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
        f"{problem}; in windows of {WINDOW_S:g} s, an app node used {uses} cores",
        "run it again. Plug a laptop in and select its performance mode first, so that the CPU's "
        "clock stays steady. On a virtual machine, wait until `top` shows little steal time (st)",
    )
