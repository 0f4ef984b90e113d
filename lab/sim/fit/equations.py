"""Fits the simulator's costs that follow directly from the observations of runs on containers.

A *cost* is a field of `Costs`, such as the CPU with which a *logger* ships a log line. observed.py
divides each run into *windows* of a few seconds, in which a node is *full* (at its CPU limit, the
*cap*) or *calm*.

An equation of the model is solved once for each window, pod or answer, and the estimate is the
median of these values over all runs. For example, a window in which the loggers use 0.09 cores to
ship 500 lines a second gives a `line_shipped_s` of 0.09 / 500 = 180 microseconds.
"""

import math
from collections.abc import Mapping, Sequence

import numpy as np

from lab.sim.chain.parameters import Costs
from lab.sim.fit.observed import POD_STEPS, SHIPPING_MIN_PER_S, RunObservations
from lab.sim.fit.renewals import fit_lease_renewals
from lab.sim.fit.store import OBSERVATIONS_MIN, Z_95, Estimate
from lab.sim.fit.windows import Floats, Mask

DEFAULT_COSTS = Costs()
REPLACEMENTS_MIN = 3
"""A rolling update replaces few pods, but their times hardly differ."""
SINGLE_RUN_MARGIN = 0.1
"""One ratio has no scatter, so its margin is assumed. Margins are reported, but never simulated."""
MEDIAN_DEVIATION_PER_SIGMA = 0.6745
"""Half the values of a normal distribution are within this many standard deviations."""


def fit_costs(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Return an estimate for each cost that these runs show. This needs SciPy."""
    line_costs_s = [_line_costs_s(run) for run in runs]
    calm_cores = [_pod_cores(run, run.is_calm, DEFAULT_COSTS.system_cores) for run in runs]
    throttle_powers = [_throttle_powers(run) for run in runs]

    estimates = _fit_median("line_shipped_s", line_costs_s)
    estimates |= _fit_median("pod_cores", calm_cores)
    estimates |= _fit_median("throttle_power", throttle_powers)
    estimates |= fit_lease_renewals(runs)

    # On a full node, the pods have what kubelet and runtime (the *system*) do not get.
    share = _fitted_or_default(estimates, "system_share")
    starved_cores = [_pod_cores(run, run.is_full, share * run.weighted_cap_cores) for run in runs]
    estimates |= _fit_median("starved_pod_cores", starved_cores)

    # While a pod is replaced, the runtime has what the other pods leave.
    starved_pod_cores = _fitted_or_default(estimates, "starved_pod_cores")
    for cost in POD_STEPS:
        work_s = [_runtime_work_s(run, cost, starved_pod_cores) for run in runs]
        estimates |= _fit_median(cost, work_s, REPLACEMENTS_MIN)

    for latency in runs[0].latencies_ms:
        estimates |= _fit_latency(latency, runs)
    estimates |= _fit_calibration_excess(runs, _fitted_or_default(estimates, "pod_cores"))
    return estimates


def _fitted_or_default(estimates: Mapping[str, Estimate], cost: str) -> float:
    if cost in estimates:
        return estimates[cost].value
    return float(getattr(DEFAULT_COSTS, cost))


def _fit_median(
    cost: str, values_by_run: Sequence[Floats], count_min: int = OBSERVATIONS_MIN
) -> dict[str, Estimate]:
    """Return {cost: the median of all values}, or {} if there are too few values."""
    finite_by_run = [values[np.isfinite(values)] for values in values_by_run]
    finite_by_run = [values for values in finite_by_run if len(values)]
    if sum(map(len, finite_by_run)) < count_min:
        return {}
    all_values = np.concatenate(finite_by_run)

    # The interval comes from the scatter between the runs, or else from that within the only one.
    if len(finite_by_run) > 1:
        scattered = np.array([np.median(values) for values in finite_by_run])
    else:
        scattered = all_values
    standard_error = float(scattered.std(ddof=1)) / math.sqrt(len(scattered))

    median = float(np.median(all_values))
    margin = Z_95 * standard_error
    return {cost: Estimate(median, median - margin, median + margin, seen=True, n=len(all_values))}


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


def _runtime_work_s(run: RunObservations, cost: str, pod_cores: float) -> Floats:
    """Solve for each pod: the runtime's work = the step's duration x the node's spare CPU."""
    if not run.is_calm.any():
        return np.zeros(0)

    container_cores = (run.pods * pod_cores + run.logger_cores)[run.is_calm]
    used_cores = DEFAULT_COSTS.system_cores + float(np.nanmedian(container_cores))
    work_s = run.pod_steps_s[cost] * (run.cap_cores - used_cores)
    return np.asarray(work_s[work_s > 0])


def _fit_latency(latency: str, runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Fit the median and the spread of a log-normal latency, such as "starved_read"."""
    logs_by_run = [np.log(run.latencies_ms[latency]) for run in runs]
    median = _fit_median(f"{latency}_ms", [np.exp(logs) for logs in logs_by_run])

    # The spread is the logarithms' standard deviation, estimated from their median deviation.
    deviations = [np.abs(logs - np.median(logs)) for logs in logs_by_run if len(logs)]
    spreads = [deviation / MEDIAN_DEVIATION_PER_SIGMA for deviation in deviations]
    return median | _fit_median(f"{latency}_spread", spreads)


def _fit_calibration_excess(
    runs: Sequence[RunObservations], pod_cores: float
) -> dict[str, Estimate]:
    """Fit the ratio of the CPU use from which a node's cap was set to the model's use at rest."""
    ratios = []
    for run in runs:
        if run.is_calm.any():
            at_rest_cores = DEFAULT_COSTS.system_cores + run.pods * pod_cores + run.logger_cores
            ratios.append(run.calibrated_cores / float(at_rest_cores[run.is_calm].mean()))

    ratios = [ratio for ratio in ratios if math.isfinite(ratio)]
    if not ratios:
        return {}

    mean = float(np.mean(ratios))
    margin = float(np.ptp(ratios)) if len(ratios) > 1 else SINGLE_RUN_MARGIN
    estimate = Estimate(mean, mean - margin, mean + margin, seen=True, n=len(ratios))
    return {"calibration_excess": estimate}
