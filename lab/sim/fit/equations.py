"""Fits the costs that follow from equations. Each window, renewal or answer of a run gives one value, and the median counts."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from statistics import NormalDist

import numpy as np

from lab.sim.chain.parameters import Costs, Timers, system_share_factor
from lab.sim.fit.observed import POD_STEPS, SHIPPING_MIN_PER_S, Floats, RunObservations

DEFAULT_COSTS = Costs()
OBSERVATIONS_MIN = 20
"""A cost is fitted only if there are at least this many values."""
REPLACEMENTS_MIN = 3
"""A rolling update replaces few pods, but their times hardly differ."""
CALL_SPREAD_MAX = 2.5
"""The fit stays below this spread. If most calls time out, the renewals cannot tell a larger spread from a larger median."""
RENEWAL_QUANTILES = (0.1, 0.25, 0.5, 0.75, 0.9, 0.95)
"""The fit uses these quantiles of the time between renewals. They cover the middle and the tail; a run has too few renewals for higher
ones."""


@dataclass(frozen=True, slots=True)
class Estimate:
    """Holds a fitted parameter.

    Args:
        value, low, high: the value and its 95 % interval.
        seen: the observations determine it; if false, its chosen value does.
        n: number of observations.
    """

    value: float
    low: float
    high: float
    seen: bool
    n: int


def fit_costs(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Fit all costs that have an equation. This needs SciPy. Costs that the runs do not show are left out, and stay as chosen."""
    estimates: dict[str, Estimate] = {}
    _add_median_estimate(estimates, "line_shipped_s", [_line_costs_s(run) for run in runs])
    _add_median_estimate(estimates, "pod_cores", [_pod_cores(run, run.calm, DEFAULT_COSTS.system_cores) for run in runs])
    _add_median_estimate(estimates, "throttle_power", [_throttle_exponents(run) for run in runs])
    estimates |= _fit_lease_renewals(runs)
    system_share = estimates["system_share"].value if "system_share" in estimates else DEFAULT_COSTS.system_share
    starved_cores = [_pod_cores(run, run.full, system_share * _weighted_cap_cores(run)) for run in runs]
    _add_median_estimate(estimates, "starved_pod_cores", starved_cores)
    full_cores = estimates["starved_pod_cores"].value if "starved_pod_cores" in estimates else DEFAULT_COSTS.starved_pod_cores
    for name in POD_STEPS:
        _add_median_estimate(estimates, name, [_runtime_work_s(run, name, full_cores) for run in runs], REPLACEMENTS_MIN)
    for what, full in runs[0].latencies:
        logs = [np.log(run.latencies[what, full]) for run in runs]
        name = f"starved_{what}" if full else what
        _add_median_estimate(estimates, f"{name}_ms", [np.exp(part) for part in logs])
        _add_median_estimate(estimates, f"{name}_spread", [np.abs(part - np.median(part)) / 0.6745 for part in logs if len(part)])
    ratios = [ratio for run in runs if math.isfinite(ratio := _calibration_excess(run, estimates))]
    if ratios:
        excess, half = float(np.mean(ratios)), float(np.ptp(ratios)) if len(ratios) > 1 else 0.1
        estimates["calibration_excess"] = Estimate(excess, excess - half, excess + half, True, len(ratios))
    return estimates


def _add_median_estimate(estimates: dict[str, Estimate], name: str, values: Sequence[Floats], count_min: int = OBSERVATIONS_MIN) -> None:
    """Add the median of all runs' values as an estimate. Its interval comes from the scatter between runs, or within the only run."""
    runs = [finite for of_run in values if len(finite := of_run[np.isfinite(of_run)])]
    together = np.concatenate([np.zeros(0), *runs])
    if len(together) < count_min:
        return
    middles = np.array([np.median(run) for run in runs]) if len(runs) > 1 else together
    value, error = float(np.median(together)), float(middles.std(ddof=1)) / math.sqrt(len(middles))
    estimates[name] = Estimate(value, value - 1.96 * error, value + 1.96 * error, True, len(together))


def _weighted_cap_cores(run: RunObservations) -> float:
    """Return the cores of which kubelet and runtime get `system_share`."""
    return run.cap_cores * system_share_factor(run.shape)


def _line_costs_s(run: RunObservations) -> Floats:
    """Solve for line_shipped_s: CPU of all loggers = lines shipped a second x line_shipped_s."""
    shipping = run.shipped_per_s >= SHIPPING_MIN_PER_S
    return np.asarray(run.logger_cores[shipping].sum(axis=1) / run.shipped_per_s[shipping])


def _pod_cores(run: RunObservations, where: np.ndarray, system_cores: float) -> Floats:
    """Solve for the CPU of a pod: CPU of a node without its loggers = CPU of the system + pods x CPU of a pod."""
    with_pods = np.asarray(where & (run.pods > 0))
    return np.asarray((run.cores - run.logger_cores - system_cores)[with_pods] / run.pods[with_pods])


def _runtime_work_s(run: RunObservations, name: str, pod_cores: float) -> Floats:
    """Solve for a step of a single pod: work = duration x the CPU that the system, the pods and the loggers leave of a full node."""
    if not run.calm.any():
        return np.zeros(0)
    used_cores = DEFAULT_COSTS.system_cores + float(np.nanmedian((run.pods * pod_cores + run.logger_cores)[run.calm]))
    work_s = run.pod_steps_s[name] * (run.cap_cores - used_cores)
    return np.asarray(work_s[work_s > 0])


def _throttle_exponents(run: RunObservations) -> Floats:
    """Solve for throttle_power: throttled share of periods = load ** throttle_power."""
    load, ratio = run.load.reshape(-1, 2).T
    between = (ratio > 0.05) & (ratio < 0.95) & (load < 0.99)
    return np.asarray(np.log(ratio[between]) / np.log(load[between]))


def _calibration_excess(run: RunObservations, estimates: dict[str, Estimate]) -> float:
    """Return the CPU use during calibration, divided by the simulator's use at rest."""
    pod_cores = estimates["pod_cores"].value if "pod_cores" in estimates else DEFAULT_COSTS.pod_cores
    rest = DEFAULT_COSTS.system_cores + run.pods[run.calm] * pod_cores + run.logger_cores[run.calm]
    return run.calibrated_cores / float(rest.mean()) if len(rest) else math.nan


def _fit_lease_renewals(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Fit `system_share` and `call_spread`, from the time between lease renewals of nodes whose containers use up the CPU, as in
    lab/sim/chain/nodes.py.

    That time is lease_renew_s plus the calls until one is in time. Each takes lease_call_s x (1 / s - 1) x L, with s = system_share x cap /
    system_cores and a log-normal L. `lease_call_s` stays as chosen, because only its product with (1 / s - 1) can be observed.
    """
    from scipy.optimize import least_squares  # noqa: PLC0415  # Only a fit needs SciPy, which is optional.

    seen_s = np.concatenate([run.renewals_s for run in runs])
    if len(seen_s) < OBSERVATIONS_MIN:
        return {}
    timers = Timers()
    logs: Floats = np.log(np.quantile(seen_s, RENEWAL_QUANTILES))

    def residuals(law: Floats) -> Floats:
        median_s, spread = np.exp(law)
        return np.asarray(np.log(timers.lease_renew_s + call_time_quantiles(median_s, spread, timers.lease_timeout_s)) - logs)

    start = np.log([DEFAULT_COSTS.lease_call_s, DEFAULT_COSTS.call_spread])
    solved = least_squares(residuals, start, bounds=(-np.inf, [np.inf, math.log(CALL_SPREAD_MAX)]))
    median_s, spread = map(float, np.exp(solved.x))
    cap_cores = float(np.mean([_weighted_cap_cores(run) for run in runs]))
    share = DEFAULT_COSTS.system_cores / cap_cores / (1 + median_s / DEFAULT_COSTS.lease_call_s)
    factor = math.exp(1.96 * 1.25 * float(np.std(np.log(seen_s))) / math.sqrt(len(seen_s)))
    return {
        "system_share": Estimate(share, share / factor, share * factor, True, len(seen_s)),
        "call_spread": Estimate(spread, spread / factor, spread * factor, True, len(seen_s)),
    }


def call_time_quantiles(median_s: float, spread: float, timeout_s: float) -> Floats:
    """Return the `RENEWAL_QUANTILES` of the total time T of a log-normal call that is repeated whenever it takes longer than `timeout_s`.

    If q is the share of calls that do, P(T > n timeout_s + r) = q ** n x P(call > r) for r below the time-out.
    """
    again = min(1 - 1e-12, max(1e-12, 1 - NormalDist().cdf(math.log(timeout_s / median_s) / spread)))
    times_s = []
    for quantile in RENEWAL_QUANTILES:
        times = math.floor(math.log(1 - quantile) / math.log(again))
        below = min(1 - 1e-12, max(1e-12, 1 - (1 - quantile) / again**times))
        times_s.append(times * timeout_s + median_s * math.exp(spread * NormalDist().inv_cdf(below)))
    return np.array(times_s)
