"""Fits the simulator's costs that follow directly from the observations of runs on containers.

A *cost* is a field of `Costs`, such as the CPU with which a *logger* ships a log line. observed.py
divides each run into *windows* of a few seconds, in which a node is *full* (at its CPU limit, the
*cap*) or *calm*. Most arrays of a run have the shape (windows, nodes). The *system* is a node's
kubelet and container runtime.

An equation of the model is solved once for each window, pod or answer, and the estimate is the
median of these values over all runs. For example, a window in which the loggers use 0.09 cores to
ship 500 lines a second gives a `line_shipped_s` of 0.09 / 500 = 180 microseconds.
"""

import math
from collections.abc import Sequence

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.fit.estimate import OBSERVATIONS_MIN, Z_95, Estimate, costs_with
from lab.sim.fit.observed import POD_STEPS, SHIPPING_MIN_PER_S, RunObservations
from lab.sim.fit.renewals import fit_lease_renewals
from lab.sim.fit.windows import Floats, Mask

DEFAULT_COSTS = Costs()
REPLACEMENTS_MIN = 3
"""So few replaced pods suffice to fit the runtime's work, because their times hardly differ."""
SINGLE_RUN_MARGIN = 0.1
"""One ratio has no scatter, so its margin is assumed. Margins are reported, but never simulated."""
MEDIAN_DEVIATION_PER_SIGMA = 0.6745
"""Half the values of a normal distribution are within this many standard deviations."""

_Fits = dict[str, Estimate | None]
"""A cost has None if the runs show too little of it."""


def fit_costs(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Return an estimate for each cost that these runs show. This needs SciPy."""
    at_rest = _omit_unfitted(_fit_cpu_at_rest(runs))
    system = fit_lease_renewals(runs)  # This gives `system_share` and `call_spread`.
    starved = _omit_unfitted(_fit_starved_pods(runs, costs_with(system).system_share))

    costs = costs_with(at_rest | starved)
    others = _fit_pod_steps(runs, costs.starved_pod_cores) | _fit_latencies(runs)
    others["calibration_excess"] = _fit_calibration_excess(runs, costs.pod_cores)
    return at_rest | system | starved | _omit_unfitted(others)


def _omit_unfitted(fits: _Fits) -> dict[str, Estimate]:
    return {cost: estimate for cost, estimate in fits.items() if estimate is not None}


def _fit_cpu_at_rest(runs: Sequence[RunObservations]) -> _Fits:
    calm_cores = [_pod_cores(run, run.is_calm, DEFAULT_COSTS.system_cores) for run in runs]
    return {
        "line_shipped_s": _fit_median([_line_costs_s(run) for run in runs]),
        "pod_cores": _fit_median(calm_cores),
        "throttle_power": _fit_median([_throttle_powers(run) for run in runs]),
    }


def _fit_starved_pods(runs: Sequence[RunObservations], system_share: float) -> _Fits:
    """Fit a pod's CPU on a full node, where the system gets only its share of the cap."""
    cores = [_pod_cores(run, run.is_full, system_share * run.weighted_cap_cores) for run in runs]
    return {"starved_pod_cores": _fit_median(cores)}


def _fit_pod_steps(runs: Sequence[RunObservations], starved_pod_cores: float) -> _Fits:
    fits = {}
    for step in POD_STEPS:
        work_s = [_runtime_work_s(run, step, starved_pod_cores) for run in runs]
        fits[step] = _fit_median(work_s, REPLACEMENTS_MIN)
    return fits


def _fit_latencies(runs: Sequence[RunObservations]) -> _Fits:
    """Fit the median and the spread of each log-normal latency: `read_ms`, `read_spread` ..."""
    fits = {}
    for name in runs[0].latencies_ms:
        latencies_by_run = [run.latencies_ms[name] for run in runs]
        fits[f"{name}_ms"] = _fit_median(latencies_by_run)
        fits[f"{name}_spread"] = _fit_median([_spreads(ms) for ms in latencies_by_run if len(ms)])
    return fits


def _fit_median(
    values_by_run: Sequence[Floats], count_min: int = OBSERVATIONS_MIN
) -> Estimate | None:
    """Return the median of all values, or None if there are too few."""
    finite_by_run = [values[np.isfinite(values)] for values in values_by_run]
    finite_by_run = [values for values in finite_by_run if len(values)]
    if sum(map(len, finite_by_run)) < count_min:
        return None
    all_values = np.concatenate(finite_by_run)

    # The interval comes from the scatter between the runs, or else from that within the only one.
    # The standard error is that of a mean, which approximates that of a median.
    if len(finite_by_run) > 1:
        scattered = np.array([np.median(values) for values in finite_by_run])
    else:
        scattered = all_values
    standard_error = float(scattered.std(ddof=1)) / math.sqrt(len(scattered))

    median = float(np.median(all_values))
    margin = Z_95 * standard_error
    return Estimate(median, median - margin, median + margin, seen=True, n=len(all_values))


def _line_costs_s(run: RunObservations) -> Floats:
    """Solve in each window: CPU of all loggers = lines shipped per second x `line_shipped_s`."""
    is_shipping = run.shipped_per_s >= SHIPPING_MIN_PER_S
    return np.asarray(run.logger_cores[is_shipping].sum(axis=1) / run.shipped_per_s[is_shipping])


def _pod_cores(run: RunObservations, is_wanted: Mask, system_cores: float) -> Floats:
    """Solve in the wanted windows: CPU of a node = loggers + system + pods x CPU of a pod."""
    is_usable = is_wanted & (run.pods > 0)
    all_pods_cores = run.cores - run.logger_cores - system_cores
    return np.asarray(all_pods_cores[is_usable] / run.pods[is_usable])


def _throttle_powers(run: RunObservations) -> Floats:
    """Solve in each window: throttled ratio = load ** `throttle_power`."""
    load = run.cores / run.cap_cores
    ratio = run.throttled_ratio
    # Near these bounds a logarithm tends to 0 or to infinity, and the quotient says little.
    is_usable = (ratio > 0.05) & (ratio < 0.95) & (load < 0.99)
    return np.asarray(np.log(ratio[is_usable]) / np.log(load[is_usable]))


def _runtime_work_s(run: RunObservations, step: str, starved_pod_cores: float) -> Floats:
    """Solve for each pod: the runtime's work = the step's duration x the node's spare CPU.

    The calm windows give the usual number of pods and the loggers' CPU. But the runtime's work
    fills the node, so each pod counts with what it uses on a full one.
    """
    if not run.is_calm.any():
        return np.zeros(0)

    container_cores = (run.pods * starved_pod_cores + run.logger_cores)[run.is_calm]
    used_cores = DEFAULT_COSTS.system_cores + float(np.nanmedian(container_cores))
    work_s = run.pod_steps_s[step] * (run.cap_cores - used_cores)
    return np.asarray(work_s[work_s > 0])


def _spreads(latencies_ms: Floats) -> Floats:
    """Return values whose median estimates the standard deviation of the latencies' logarithms."""
    log_latencies = np.log(latencies_ms)
    return np.asarray(np.abs(log_latencies - np.median(log_latencies)) / MEDIAN_DEVIATION_PER_SIGMA)


def _fit_calibration_excess(runs: Sequence[RunObservations], pod_cores: float) -> Estimate | None:
    """Fit how much more CPU a node used while the lab measured it for its cap than at rest.

    If the lab measured 0.13 cores and the model has 0.1 at rest, that is 1.3. Each run gives only
    one ratio, so the margin is their whole range.
    """
    ratios = []
    for run in runs:
        if run.is_calm.any():
            at_rest_cores = DEFAULT_COSTS.system_cores + run.pods * pod_cores + run.logger_cores
            ratios.append(run.calibrated_cores / float(at_rest_cores[run.is_calm].mean()))

    ratios = [ratio for ratio in ratios if math.isfinite(ratio)]
    if not ratios:
        return None

    mean = float(np.mean(ratios))
    margin = float(np.ptp(ratios)) if len(ratios) > 1 else SINGLE_RUN_MARGIN
    return Estimate(mean, mean - margin, mean + margin, seen=True, n=len(ratios))
