"""Adjusts the nodes' caps under the run's own load until they are the multiple of their use that the experiment asks for."""

import math
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from lab.core.nodes import CAP_MULTIPLE_LOWEST
from lab.core.progress import Progress, Step
from lab.experiments.experiment import Experiment
from lab.platform.cluster import ManagedCluster
from lab.sizing import check
from lab.sizing.caps import (
    CORE_MULTIPLE,
    CORE_MULTIPLE_GENEROUS,
    CpuBudget,
    CpuCaps,
    SizingMissed,
    cores_for_caps,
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
FIT_WAIT_S = 90.0
"""If the caps do not fit the machine, the lab waits this long for the use to fall. It can be a third too high for a minute or two."""

SIZING_S_MAX = 700.0
"""The warm-up, a calibration and this loop lengthen the steady phase by at most this time."""


@dataclass(slots=True)
class SizingLoop:
    """Sizes the nodes of one run. The caller keeps the pods and the load running.

    Args:
        cluster: the nodes, with their pinning, and without caps.
        experiment: with its corrections.
        host_cores: the cores of the machine.
        wait: waits, and raises if the run must stop.
        record: writes the fields of a `sizing` event.
    """

    cluster: ManagedCluster
    experiment: Experiment
    host_cores: int
    wait: Wait
    record: Callable[..., object]
    multiple: float = field(init=False)
    """The app nodes get this multiple of their use. It is lower than the experiment's if that does not fit the machine."""

    def __post_init__(self) -> None:
        self.multiple = self.experiment.shape.cap_multiple

    @property
    def _budget(self) -> CpuBudget:
        return CpuBudget(cores_for_caps(self.experiment, self.host_cores), len(self.cluster.app_nodes))

    def warm_up(self, progress: Progress) -> CpuUse:
        """Return the use without caps once it is level. For a minute after the start, it can be half too high."""
        with progress.step("Measuring the nodes' CPU use", WARM_UP_WINDOWS_MAX * WINDOW_S) as step:
            windows = [self._measure(), self._measure()]
            while not is_level(*windows[-2:]) and len(windows) < WARM_UP_WINDOWS_MAX:
                windows.append(self._measure())
            step.set_detail(_describe_use(windows[-1]))
        return windows[-1]

    def await_fit(self, progress: Progress, use: CpuUse) -> CpuUse:
        """Return the use once the experiment's caps fit the machine, or after `FIT_WAIT_S`.

        Raises:
            DoesNotFit: the machine has too few cores, even for the lowest multiple.
        """
        asked = self.experiment.shape.cap_multiple
        if not self._budget.fits(use, asked):
            with progress.step(
                f"Waiting up to {FIT_WAIT_S:g} s for the nodes' CPU use to fall, so that their caps fit", FIT_WAIT_S
            ) as step:
                windows = [use]
                while not self._budget.fits(use, asked) and len(windows) <= FIT_WAIT_S / WINDOW_S:
                    windows.append(self._measure())
                    use = mean_use(windows[-2:])
                    step.set_detail(_describe_use(use))
        self._choose_multiple(use)
        return use

    def run(self, progress: Progress, use: CpuUse, fixed: CpuCaps | None = None) -> dict[str, Any]:
        """Return the settings for the history, once the nodes have been steady for `steady_s` under their caps.

        `use` is that of the warm-up. With `fixed` caps, the multiple is only measured.

        Raises:
            DoesNotFit: the machine has too few cores.
            SizingMissed: the multiple could not be had within `ADJUST_TIMEOUT_S`.
            Aborted: a node does not have the limits that were set.
        """
        with progress.step("Sizing the nodes", ADJUST_TIMEOUT_S + self.experiment.steady_s) as step:
            caps, use = self._converge(step, fixed or self._plan(use), use, adjust=fixed is None)
        return {
            "caps": asdict(caps),
            "sizing": {**self._figures(caps, use), "fixed": fixed is not None},
            "machine_check": {"nodes": check.read_back(self.cluster, caps, self.experiment.shape)},
        }

    def _measure(self) -> CpuUse:
        servers = self.cluster.nodes.consul_cgroups(self.cluster.core) if self.experiment.shape.consul_cap_multiple else {}
        return measure_window(self.cluster, self.wait, servers.values())

    def _converge(self, step: Step, caps: CpuCaps, use: CpuUse, *, adjust: bool) -> tuple[CpuCaps, CpuUse]:
        """Return the final caps, and the use during the last `steady_s`. At least the last window was measured under these caps."""
        steady_windows = math.ceil(self.experiment.steady_s / WINDOW_S)
        kept_windows = max(2, steady_windows)
        deadline_s, seen = self.cluster.clock.now_s() + ADJUST_TIMEOUT_S, list[CpuUse]()
        measured = list[tuple[CpuCaps, CpuUse]]()
        self._set_caps(caps, use)
        while True:
            measured = [*measured, (caps, self._measure())][-kept_windows:]
            windows = [window for _, window in measured]
            seen.append(windows[-1])
            use = mean_use(windows)
            step.set_detail(f"the cap of {caps.app_cap_cores:.3f} cores is {caps.app_cap_cores / use.app_cores:.2f} times the use")
            problem = self._describe_miss(caps, use) if adjust else None
            is_steady = not adjust or is_level(windows[0], windows[-1])
            if not problem and is_steady and len(windows) >= steady_windows:
                return caps, use
            if (problem or not is_steady) and self.cluster.clock.now_s() > deadline_s + (0 if problem else self.experiment.steady_s):
                mean = _mean_of_swinging_use(seen, problem or "the use keeps changing")
                return self._converge(step, self._plan(mean), mean, adjust=False)
            if problem and len(windows) >= 2:
                latest = mean_use(windows[1 - kept_windows :])
                caps = self._plan(latest)
                self._set_caps(caps, latest)
                while any(abs(earlier.app_cap_cores / caps.app_cap_cores - 1) > CAP_CHANGE_MAX for earlier, _ in measured):
                    del measured[0]

    def _describe_miss(self, caps: CpuCaps, use: CpuUse) -> str | None:
        multiple, asked = caps.app_cap_cores / use.app_cores, self.multiple
        if abs(multiple / asked - 1) > MULTIPLE_TOLERANCE:
            return f"the app nodes' cap is {multiple:.2f} times their use instead of {asked:g} times"
        wanted_cores = plan_consul_cap(use, self.experiment.shape.consul_cap_multiple, caps.core_cap_cores)
        if abs(caps.consul_cap_cores - wanted_cores) > CONSUL_SPARE_TOLERANCE * (wanted_cores - use.consul_leader_cores):
            return f"the Consul servers' cap is {caps.consul_cap_cores:.3f} cores instead of {wanted_cores:.3f}"
        return None

    def _choose_multiple(self, use: CpuUse) -> None:
        asked = self.experiment.shape.cap_multiple
        lowest = min(asked, CAP_MULTIPLE_LOWEST) if may_correct(self.experiment, CAP_MULTIPLE) else asked
        self.multiple = self._budget.highest_multiple(use, asked, lowest)

    def _plan(self, use: CpuUse) -> CpuCaps:
        self._choose_multiple(use)
        shape = self.experiment.shape
        core_multiple = CORE_MULTIPLE_GENEROUS if shape.consul_cap_multiple else CORE_MULTIPLE
        caps = plan_caps(use, self.multiple, self._budget, shape.core_cap_cores, core_multiple)
        return replace(caps, consul_cap_cores=plan_consul_cap(use, shape.consul_cap_multiple, caps.core_cap_cores))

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
            "consul_leader_use_cores": round(use.consul_leader_cores, 4),
            "asked_multiple": self.multiple,
            "achieved_multiple": round(caps.app_cap_cores / use.app_cores, 3),
            "core_throttled_share": round(use.core_throttled_share, 3),
        }


def _describe_use(use: CpuUse) -> str:
    return f"{use.app_cores:.3f} cores on an app node, {use.core_cores:.3f} on the core node"


def _mean_of_swinging_use(windows: Sequence[CpuUse], problem: str) -> CpuUse:
    """Return the mean of windows that have not settled.

    Raises:
        SizingMissed: they swing by more than `SWING_SHARE_MAX`.
    """
    mean = mean_use(windows)
    if all(abs(window.app_cores / mean.app_cores - 1) <= SWING_SHARE_MAX for window in windows):
        return mean
    uses = ", ".join(f"{window.app_cores:.3f}" for window in windows)
    raise SizingMissed(
        f"size the nodes within {ADJUST_TIMEOUT_S:g} s",
        f"{problem}; in windows of {WINDOW_S:g} s, an app node used {uses} cores",
        "run it again; if `top` shows much steal time (st), wait until the hypervisor is less busy",
    )
