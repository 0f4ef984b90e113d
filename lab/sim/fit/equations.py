"""Fits the costs that follow directly from the observations of runs.

A *cost* is a field of the simulator's `Costs`. observed.py divides each run on containers into
*windows* of a few seconds, in which a node is *full* (at its CPU limit, the *cap*) or *calm*.

For most costs, an equation of the model is solved once for each window, pod or answer. The estimate
is the median of these values over all runs. Only the kubelet's share of the CPU needs a solver.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import NormalDist

import numpy as np

from lab.sim.chain.parameters import Costs, Timers, system_share_factor
from lab.sim.fit.observed import POD_STEPS, SHIPPING_MIN_PER_S, RunObservations
from lab.sim.fit.windows import Floats, Mask

DEFAULT_COSTS = Costs()
OBSERVATIONS_MIN = 20
"""A cost is fitted only if there are at least this many values."""
REPLACEMENTS_MIN = 3
"""A rolling update replaces few pods, but their times hardly differ."""
CALL_SPREAD_MAX = 2.5
"""If most calls time out, the renewals cannot tell a larger spread from a larger median."""
RENEWAL_QUANTILES = (0.1, 0.25, 0.5, 0.75, 0.9, 0.95)
"""These quantiles cover the middle and the tail. A run has too few renewals for higher ones."""
SINGLE_RUN_MARGIN = 0.1
"""One ratio has no scatter, so its margin is assumed. Margins are reported, but never simulated."""

Z_95 = 1.96
"""A 95 % interval reaches this many standard errors to each side."""
MEDIAN_ERROR_FACTOR = 1.25
"""In a normal distribution, a median has this times the standard error of a mean."""
MEDIAN_DEVIATION_PER_SIGMA = 0.6745
"""Half the values of a normal distribution are within this many standard deviations."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """Holds one fitted cost.

    Args:
        value, low, high: the value and its 95 % interval.
        seen: whether the runs determine the value. If not, it is mostly the default.
        n: the number of observations.
    """

    value: float
    low: float
    high: float
    seen: bool
    n: int


def fit_costs(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Return an estimate for each cost that these runs show. This needs SciPy."""
    estimates = _fit_median("line_shipped_s", [_line_costs_s(run) for run in runs])
    calm_cores = [_pod_cores(run, run.is_calm, DEFAULT_COSTS.system_cores) for run in runs]
    estimates |= _fit_median("pod_cores", calm_cores)
    estimates |= _fit_median("throttle_power", [_throttle_powers(run) for run in runs])
    estimates |= _fit_lease_renewals(runs)

    # The system's share of a full node gives the CPU of its pods, and that gives what is left for
    # the runtime's work.
    share = _fitted_or_default(estimates, "system_share")
    starved_cores = [_pod_cores(run, run.is_full, share * _weighted_cap_cores(run)) for run in runs]
    estimates |= _fit_median("starved_pod_cores", starved_cores)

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
    """Return the median of all values as the cost's estimate, or nothing if there are too few."""
    finite_by_run = [values[np.isfinite(values)] for values in values_by_run]
    finite_by_run = [values for values in finite_by_run if len(values)]
    all_values = np.concatenate([np.zeros(0), *finite_by_run])
    if len(all_values) < count_min:
        return {}

    # The interval comes from the scatter between the runs, or else from that within the only one.
    scattered = all_values
    if len(finite_by_run) > 1:
        scattered = np.array([np.median(values) for values in finite_by_run])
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


def _fit_lease_renewals(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Fit `system_share` and `call_spread` to the times between the renewals of starved kubelets.

    The less CPU a kubelet gets, the longer its calls take, and the further apart its renewals are.
    """
    gaps_s = np.concatenate([run.renewal_gaps_s for run in runs])
    if len(gaps_s) < OBSERVATIONS_MIN:
        return {}
    median_s, spread = _solve_for_call_time(gaps_s)

    # In the model (chain/kubelet.py), median_s = lease_call_s x (needed CPU / granted CPU - 1).
    # The gaps cannot tell these two factors apart, so `lease_call_s` keeps its default.
    needed_over_granted = 1 + median_s / DEFAULT_COSTS.lease_call_s
    cap_cores = float(np.mean([_weighted_cap_cores(run) for run in runs]))
    needed_share = DEFAULT_COSTS.system_cores / cap_cores
    share = needed_share / needed_over_granted

    # Both costs get the relative uncertainty of the gaps' median.
    count = len(gaps_s)
    scatter = float(np.std(np.log(gaps_s)))
    factor = math.exp(Z_95 * MEDIAN_ERROR_FACTOR * scatter / math.sqrt(count))
    return {
        "system_share": Estimate(share, share / factor, share * factor, seen=True, n=count),
        "call_spread": Estimate(spread, spread / factor, spread * factor, seen=True, n=count),
    }


def _solve_for_call_time(gaps_s: Floats) -> tuple[float, float]:
    """Return the median and the spread of the log-normal calls that best explain these gaps.

    A gap is the kubelet's period plus the time until one of its calls succeeds.
    """
    from scipy.optimize import least_squares  # noqa: PLC0415  # SciPy is optional.

    timers = Timers()
    observed_logs: Floats = np.log(np.quantile(gaps_s, RENEWAL_QUANTILES))

    def residuals(logs: Floats) -> Floats:
        median_s, spread = np.exp(logs)
        calls_s = call_time_quantiles(median_s, spread, timers.lease_timeout_s)
        return np.asarray(np.log(timers.lease_renew_s + calls_s) - observed_logs)

    start = np.log([DEFAULT_COSTS.lease_call_s, DEFAULT_COSTS.call_spread])
    upper_bounds = [np.inf, math.log(CALL_SPREAD_MAX)]
    solution = least_squares(residuals, start, bounds=(-np.inf, upper_bounds))
    median_s, spread = map(float, np.exp(solution.x))
    return median_s, spread


def _weighted_cap_cores(run: RunObservations) -> float:
    """Return the cap, scaled so that kubelet and runtime get `system_share` of it in this run."""
    return run.cap_cores * system_share_factor(run.shape)


def call_time_quantiles(median_s: float, spread: float, timeout_s: float) -> Floats:
    """Return the `RENEWAL_QUANTILES` of the time T until a log-normal call beats its time-out.

    A call that reaches `timeout_s` is repeated. If that happens with the probability q, then
    P(T > n x timeout_s + r) = q ** n x P(call > r), for any r below the time-out.
    """
    normal = NormalDist()
    timeout_probability = _clamp(1 - normal.cdf(math.log(timeout_s / median_s) / spread))

    times_s = []
    for quantile in RENEWAL_QUANTILES:
        timeouts = math.floor(math.log(1 - quantile) / math.log(timeout_probability))
        last_call_quantile = _clamp(1 - (1 - quantile) / timeout_probability**timeouts)
        last_call_s = median_s * math.exp(spread * normal.inv_cdf(last_call_quantile))
        times_s.append(timeouts * timeout_s + last_call_s)
    return np.array(times_s)


def _clamp(probability: float) -> float:
    """Keep a probability away from 0 and 1, where the formulas above have no value."""
    return min(1 - 1e-12, max(1e-12, probability))
