"""Warns of nodes that had less spare CPU than the experiment asked for, before the fault or in a run without one."""

from collections.abc import Iterator, Mapping
from statistics import fmean

from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_after_steady, samples_between
from lab.history.history import History

CAP_MULTIPLE_MIN = 1.08
"""App nodes whose cap is a lower multiple of their use can fail without a fault."""

CORE_THROTTLED_SHARE_MAX = 0.2
"""The core node may be throttled in this share of the steady phase's periods. Above it, Vault and Consul can fail before any app node is
starved.
"""

DRIFT_WINDOW_S = 30
DRIFT_SHARE_MAX = 0.2
"""The app nodes' use may rise by this share after the sizing, which is twice what the sizing accepts as level."""


def headroom_warnings(history: History, times: RunTimes, sizing: Mapping[str, float]) -> Iterator[str]:
    """Yield the warnings, given the figures that the `sizing` achieved. Caps that come from a run with a lighter load can be too low."""
    if (multiple := sizing.get("achieved_multiple", CAP_MULTIPLE_MIN)) < CAP_MULTIPLE_MIN:
        yield f"the app nodes' cap was only {multiple:.2f} times their use before the fault, so they may have failed without it"
    if (share := sizing.get("core_throttled_share", 0.0)) > CORE_THROTTLED_SHARE_MAX:
        yield f"the core node was CPU-throttled before the fault, in {share:.0%} of the periods, so Consul may have failed without it"
    if (sized_cores := sizing.get("app_use_cores")) and _is_undisturbed(history):
        peak_cores = _peak_app_cores(history, times)
        if peak_cores > (1 + DRIFT_SHARE_MAX) * sized_cores:
            yield (
                f"the app nodes' CPU use rose by {peak_cores / sized_cores - 1:.0%} without a fault, so their cap was only "
                f"{sizing['app_cap_cores'] / peak_cores:.2f} times their use for a while; the machine may have become slower, "
                "so stop other work or run again at a quieter time"
            )


def _is_undisturbed(history: History) -> bool:
    """Return whether the run had no fault, action or log burst, any of which changes the nodes' use on purpose."""
    return not (history.first_event("fault") or history.first_event("action") or history.first_event("locust", profile="flood"))


def _peak_app_cores(history: History, times: RunTimes) -> float:
    """Return the mean use of an app node in the busiest of the whole windows that follow the steady phase."""
    app_nodes = history.targets("sidecar_cpu_cores")
    used = [point for point in samples_after_steady(history.samples("node_cpu_cores"), times) if point.target in app_nodes]
    starts_s = range(round(times.steady_end_s), round(times.end_s) - DRIFT_WINDOW_S + 1, DRIFT_WINDOW_S)
    windows = (present_values(samples_between(used, start_s, start_s + DRIFT_WINDOW_S)) for start_s in starts_s)
    return max((fmean(cores) for cores in windows if cores), default=0.0)
