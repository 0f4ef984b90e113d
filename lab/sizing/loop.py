"""Adjusts the nodes' CPU caps until they are the requested multiple of the nodes' use.

A *cap* is the most CPU that a node may use, and its *multiple* is the cap divided by the use. The
use is measured in *windows* of `WINDOW_S`, and is *level* if two windows agree. It changes over
time, so the caps come from a feedback loop under the run's own load:

1. `warm_up` measures the use without caps until it is level.
2. `await_fit` waits for the use to fall if the caps would not fit the machine.
3. `run` sets the caps, measures, and sets them again, until the multiple holds for `steady_s`.
   If the use never settles, the caps follow its mean instead.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Protocol

from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.core.progress import Progress, ProgressStep
from lab.experiments.experiment import Experiment
from lab.history.sizing import CpuCaps, SizingFigures
from lab.platform.cluster import ManagedCluster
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
from lab.sizing.cgroup_caps import apply_caps
from lab.sizing.corrections import CAP_MULTIPLE, may_correct
from lab.sizing.measure import (
    WARM_UP_WINDOWS_MAX,
    WINDOW_S,
    CpuUse,
    Wait,
    is_level,
    mean_use,
    measure_window,
)

MULTIPLE_TOLERANCE = 0.05
"""The achieved multiple may differ from the requested one by this share."""
CONSUL_SPARE_TOLERANCE = 0.4
"""The CPU that Consul's cap leaves to its idle leader may be off by this share, because the
leader's small use scatters more."""
CAP_CHANGE_MAX = 0.15
"""A window still counts towards `steady_s` if the cap has since changed by at most this share.

Windows of a steady workload scatter by about 6 %. If each small adjustment discarded them, the loop
would follow that noise for minutes.
"""
ADJUST_TIMEOUT_S = 180.0
"""After the warm-up, the caps are adjusted for at most this long."""

SWING_SHARE_MAX = 0.3
"""The caps follow the mean of an unsettled use, as on a shared host, if it stays this close."""
SWING_WAIT_S = 60.0
"""The lab then waits this long for the use to return to its mean."""
SWINGING_MULTIPLE_TOLERANCE = 0.15
"""After that wait, the multiple may differ by this share, with a warning."""

FIT_WAIT_S = 90.0
"""If the caps do not fit the machine, the lab waits this long for the use to fall. The use can be a
third too high for a minute or two."""
SIZING_S_MAX = 760.0
"""The warm-up, a calibration and this loop lengthen the steady phase by at most this time."""


class Reporter(Progress, Protocol):
    """Shows the steps of the sizing, and prints lines between them."""

    def text(self, *texts: str) -> None: ...


@dataclass(frozen=True, slots=True)
class CappedUse:
    """Holds a set of caps, and the nodes' use under them."""

    caps: CpuCaps
    use: CpuUse

    @property
    def multiple(self) -> float:
        """Return the multiple that the app nodes really have."""
        return self.caps.app_cap_cores / self.use.app_cores


@dataclass(slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, which are already pinned, but have no caps.
        experiment: the experiment with its corrections.
        console: shows the steps.
        wait: waits, and raises if the run must stop.
        record_event: writes its keyword arguments to the history, as a `sizing` event.
        may_lower_multiple: whether the multiple may be lowered to fit the machine.
    """

    cluster: ManagedCluster
    experiment: Experiment
    console: Reporter
    wait: Wait
    record_event: Callable[..., object]
    may_lower_multiple: bool
    multiple: float = field(init=False)
    """The multiple that the loop aims at. It is below the experiment's if that does not fit."""

    def __post_init__(self) -> None:
        self.multiple = self.experiment.shape.cap_multiple

    def warm_up(self) -> CpuUse:
        """Measure the use without caps until it is level, and return the last window.

        For a minute after the pods have started, the use can be 50 % too high.
        """
        longest_s = WARM_UP_WINDOWS_MAX * WINDOW_S
        with self.console.step("Measuring the nodes' CPU use", longest_s) as step:
            windows = [self._measure(), self._measure()]
            while not is_level(windows[-2], windows[-1]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(self._measure())
            step.set_detail(_describe_use(windows[-1]))
        return windows[-1]

    def await_fit(self, use: CpuUse) -> CpuUse:
        """Wait up to `FIT_WAIT_S` until the caps fit the machine, and return the latest use.

        If they still do not fit, this lowers `multiple`.

        Raises:
            DoesNotFit: the machine has too few cores, even for the lowest multiple.
        """
        asked = self.experiment.shape.cap_multiple
        if not self._budget.fits(use, asked):
            title = (
                f"Waiting up to {FIT_WAIT_S:g} s for the nodes' CPU use to fall, "
                "so that their caps fit"
            )
            with self.console.step(title, FIT_WAIT_S) as step:
                windows = [use]
                while not self._budget.fits(use, asked) and len(windows) <= FIT_WAIT_S / WINDOW_S:
                    windows.append(self._measure())
                    use = mean_use(windows[-2:])
                    step.set_detail(_describe_use(use))

        self._choose_multiple(use)
        return use

    def run(self, warm_up_use: CpuUse, fixed_caps: CpuCaps | None) -> CappedUse:
        """Set and adjust the caps. Return the final ones, and the use during the last `steady_s`.

        At least the last window was measured under the final caps. With `fixed_caps`, which come
        from another run, nothing is adjusted, and the use is only measured.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple was not reached in time.
            Aborted: a node does not have the limits that were set.
        """
        longest_s = ADJUST_TIMEOUT_S + self.experiment.steady_s
        with self.console.step("Sizing the nodes", longest_s) as step:
            if fixed_caps:
                self._set_caps(fixed_caps, warm_up_use)
                return CappedUse(fixed_caps, mean_use(self._measure_steady_phase()))
            final = self._converge(step, warm_up_use)

        if self._multiple_error(final) > MULTIPLE_TOLERANCE:
            problem = self._describe_multiple(final)
            self.console.text(f"warning: the nodes' use keeps swinging, and {problem}")
        return final

    def figures(self, capped: CappedUse) -> SizingFigures:
        """Return the caps and the use in the form that the history stores."""
        use = capped.use
        return SizingFigures(
            **asdict(capped.caps),
            app_use_cores=round(use.app_cores, 4),
            core_use_cores=round(use.core_cores, 4),
            consul_use_cores=round(use.consul_cores, 4),
            consul_leader_use_cores=round(use.consul_leader_cores, 4),
            asked_multiple=self.multiple,
            achieved_multiple=round(capped.multiple, 3),
            core_throttled_share=round(use.core_throttled_share, 3),
        )

    def _converge(self, step: ProgressStep, warm_up_use: CpuUse) -> CappedUse:
        """Adjust the caps until they have had their multiple for `steady_s`.

        Each round measures one window, and judges the caps by the mean of the recent windows.
        """
        recent_max = max(2, self._steady_windows)
        deadline_s = self.cluster.clock.now_s() + ADJUST_TIMEOUT_S
        all_windows: list[CpuUse] = []  # These serve only if the use never settles.
        recent: list[CappedUse] = []
        caps = self._resize(warm_up_use)

        while True:
            window = self._measure()
            all_windows.append(window)
            recent.append(CappedUse(caps, window))
            recent = recent[-recent_max:]

            windows = [entry.use for entry in recent]
            current = CappedUse(caps, mean_use(windows))
            step.set_detail(
                f"the cap of {caps.app_cap_cores:.3f} cores is {current.multiple:.2f} times the use"
            )

            problem = self._describe_miss(current)
            is_steady = is_level(windows[0], windows[-1])
            if not problem and is_steady and len(windows) >= self._steady_windows:
                return current

            # Caps that are right at the deadline get one more `steady_s` for the use to level out.
            overtime_s = self.cluster.clock.now_s() - deadline_s
            if problem and overtime_s > 0:
                return self._follow_mean(all_windows, problem)
            if not is_steady and overtime_s > self.experiment.steady_s:
                return self._follow_mean(all_windows, "the use keeps changing")

            if problem and len(windows) >= 2:  # A single window never changes the caps.
                # Plan for the windows that will still be among the recent ones in the next round.
                remaining_windows = windows[-(recent_max - 1) :]
                caps = self._resize(mean_use(remaining_windows))
                recent = _since_last_large_change(recent, caps)

    def _follow_mean(self, all_windows: Sequence[CpuUse], problem: str) -> CappedUse:
        """Set the caps for the mean of an unsettled use, and wait until the use is near that mean.

        Raises:
            SizingMissed: the use swings too widely, or does not return to its mean.
        """
        mean = mean_use(all_windows)
        swing_share = max(abs(window.app_cores / mean.app_cores - 1) for window in all_windows)
        if swing_share > SWING_SHARE_MAX:
            raise _sizing_missed(problem, all_windows)

        caps = self._resize(mean)
        windows = self._measure_steady_phase()
        current = CappedUse(caps, mean_use(windows))

        clock = self.cluster.clock
        deadline_s = clock.now_s() + SWING_WAIT_S
        while self._multiple_error(current) > MULTIPLE_TOLERANCE and clock.now_s() < deadline_s:
            windows = [*windows[1:], self._measure()]
            current = CappedUse(caps, mean_use(windows))

        if self._multiple_error(current) > SWINGING_MULTIPLE_TOLERANCE:
            raise _sizing_missed(self._describe_multiple(current), [*all_windows, *windows])
        return current

    @property
    def _steady_windows(self) -> int:
        """Return the number of windows that cover the experiment's `steady_s`."""
        return max(1, math.ceil(self.experiment.steady_s / WINDOW_S))

    def _measure(self) -> CpuUse:
        """Wait for one window, and return its use, with Consul's servers if those get caps."""
        consul_cgroups = {}
        if self.experiment.shape.consul_cap_multiple:
            consul_cgroups = self.cluster.nodes.consul_cgroups(self.cluster.core)
        return measure_window(self.cluster, self.wait, consul_cgroups.values())

    def _measure_steady_phase(self) -> list[CpuUse]:
        return [self._measure() for _ in range(self._steady_windows)]

    def _multiple_error(self, capped: CappedUse) -> float:
        """Return the share by which the app nodes' multiple is off."""
        return abs(capped.multiple / self.multiple - 1)

    def _describe_multiple(self, capped: CappedUse) -> str:
        return (
            f"the app nodes' cap is {capped.multiple:.2f} times their use "
            f"instead of {self.multiple:g} times"
        )

    def _describe_miss(self, capped: CappedUse) -> str | None:
        """Return why the caps must be set again, or None if they are within the tolerances."""
        if self._multiple_error(capped) > MULTIPLE_TOLERANCE:
            return self._describe_multiple(capped)

        consul_multiple = self.experiment.shape.consul_cap_multiple
        actual_cores = capped.caps.consul_cap_cores
        wanted_cores = plan_consul_cap(capped.use, consul_multiple, capped.caps.core_cap_cores)
        spare_cores = wanted_cores - capped.use.consul_leader_cores
        if abs(actual_cores - wanted_cores) > CONSUL_SPARE_TOLERANCE * spare_cores:
            return (
                f"the Consul servers' cap is {actual_cores:.3f} cores instead of {wanted_cores:.3f}"
            )
        return None

    @property
    def _budget(self) -> CpuBudget:
        host_cores = self.cluster.cores
        app_nodes = len(self.cluster.app_nodes)

        sharing_nodes = 0
        if self.experiment.shape.pinned:
            sharing_nodes = nodes_per_core(app_nodes, self.experiment.workload.pods, host_cores)
        return CpuBudget(cores_for_caps(self.experiment, host_cores), app_nodes, sharing_nodes)

    def _choose_multiple(self, use: CpuUse) -> None:
        """Set `multiple` to the highest one that is allowed and fits the machine at this use."""
        asked = self.experiment.shape.cap_multiple
        lowest = asked
        if self.may_lower_multiple and may_correct(self.experiment, CAP_MULTIPLE):
            lowest = min(asked, CAP_MULTIPLE_LOWEST)
        self.multiple = self._budget.highest_multiple(use, asked, lowest)

    def _resize(self, use: CpuUse) -> CpuCaps:
        """Plan all caps for this use, set them, and return them."""
        self._choose_multiple(use)

        shape = self.experiment.shape
        core_multiple = CORE_MULTIPLE_GENEROUS if shape.consul_cap_multiple else CORE_MULTIPLE
        caps = plan_caps(use, self.multiple, self._budget, shape.core_cap_cores, core_multiple)
        consul_cap_cores = plan_consul_cap(use, shape.consul_cap_multiple, caps.core_cap_cores)
        caps = replace(caps, consul_cap_cores=consul_cap_cores)

        self._set_caps(caps, use)
        return caps

    def _set_caps(self, caps: CpuCaps, use: CpuUse) -> None:
        """Set the caps, and record them with the use that led to them."""
        apply_caps(self.cluster, caps, self.experiment.shape)
        figures = self.figures(CappedUse(caps, use))
        self.record_event(**figures.model_dump(exclude_unset=True))


def _since_last_large_change(windows: list[CappedUse], caps: CpuCaps) -> list[CappedUse]:
    """Return the windows after the last one whose cap differs too much from these caps."""
    kept: list[CappedUse] = []
    for window in windows:
        change_share = abs(window.caps.app_cap_cores / caps.app_cap_cores - 1)
        if change_share > CAP_CHANGE_MAX:
            kept.clear()
        else:
            kept.append(window)
    return kept


def _describe_use(use: CpuUse) -> str:
    return f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node"


def _sizing_missed(problem: str, windows: Sequence[CpuUse]) -> SizingMissed:
    uses = ", ".join(f"{window.app_cores:.3f}" for window in windows)
    return SizingMissed(
        f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
        f"{problem}; in windows of {WINDOW_S:g} s, an app node used {uses} cores",
        "run it again. Plug a laptop in and select its performance mode first, so that the CPU's "
        "clock stays steady. On a virtual machine, wait until `top` shows little steal time (st)",
    )
