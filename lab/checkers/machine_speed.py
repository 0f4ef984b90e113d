"""Warns if the machine's speed changed between the sizing and the collapse, because the caps then leave another headroom.

A fault changes the nodes' own CPU use, so the load generator serves as the reference: it does the same work until the platform reacts.
"""

from collections.abc import Iterator, Mapping
from statistics import fmean, median

from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between, steady_values
from lab.history.history import History

SPEED_CHANGE_MAX = 0.15
"""The load generator's CPU use may change by this share. A cascade has missed a link after a fall of just over this much."""
WINDOW_SAMPLES = 3
"""The median of this many samples covers 30 s, and ignores a single wake-up of the blocking queries."""
STEADY_SAMPLES_MIN = 2
REFERENCE_CORES_MIN = 0.01
"""CPU time has steps of 10 ms, so a sample of a smaller use is off by more than a tenth."""
KAFKA_FAULT_SUFFIX = "-broker"


def speed_warnings(history: History, times: RunTimes, sizing: Mapping[str, float]) -> Iterator[str]:
    """Yield a warning if the load generator's CPU use changed after the `sizing`. `headroom_warnings` covers runs without a fault."""
    used = history.samples("locust_cpu_cores")
    steady = steady_values(used, times)
    if "achieved_multiple" not in sizing or not history.first_event("fault"):
        return
    if len(steady) < STEADY_SAMPLES_MIN or (steady_cores := fmean(steady)) < REFERENCE_CORES_MIN:
        return
    later = present_values(samples_between(used, times.steady_end_s, _load_changed_at_s(history, times)))
    ratios = (median(later[end - WINDOW_SAMPLES : end]) / steady_cores for end in range(WINDOW_SAMPLES, len(later) + 1))
    ratio = max(filter(None, ratios), key=lambda ratio: abs(ratio - 1), default=1.0)
    if abs(ratio - 1) > SPEED_CHANGE_MAX:
        amount, speed = ("more", "slower") if ratio > 1 else ("less", "faster")
        yield (
            f"the machine seems to have become {speed} after the sizing: the load generator needed {abs(ratio - 1):.0%} {amount} CPU, "
            f"so the multiple may have been {sizing['achieved_multiple'] / ratio:.2f} instead of "
            f"{sizing['achieved_multiple']:.2f} for a while; stop other work or run again at a quieter time"
        )


def _load_changed_at_s(history: History, times: RunTimes) -> float:
    """Return when the load generator's work first changed. Any change of a pod or member wakes its blocking queries."""
    changes = [event for kind in ("pod", "member_change", "action", "locust") for event in times.judged_events(history, kind)]
    faults = [event for event in times.judged_events(history, "fault") if not event["fault"].endswith(KAFKA_FAULT_SUFFIX)]
    return min((event.at_s for event in (*changes, *faults)), default=times.end_s)
