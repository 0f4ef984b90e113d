"""Fits the share of a full node's CPU that its kubelet gets, from the gaps between lease renewals.

A kubelet waits for its period, and then calls the API server until a call beats the time-out. The
less CPU it gets, the longer its calls take, and the further apart its renewals are. In the model
(chain/kubelet.py), a call's time is log-normal, with

    median = lease_call_s x (needed CPU / granted CPU - 1).

The fit first searches for the median and the spread that best reproduce the quantiles of the real
gaps, and then solves this equation. For example, with a `lease_call_s` of 2 s, a median of 6 s
means that the kubelet got a quarter of the CPU that it needs.
"""

import math
from collections.abc import Sequence
from statistics import NormalDist

import numpy as np

from lab.sim.chain.parameters import Costs, Timers
from lab.sim.fit.observed import RunObservations
from lab.sim.fit.store import OBSERVATIONS_MIN, Z_95, Estimate
from lab.sim.fit.windows import Floats

CALL_SPREAD_MAX = 2.5
"""If most calls time out, the renewals cannot tell a larger spread from a larger median."""
RENEWAL_QUANTILES = (0.1, 0.25, 0.5, 0.75, 0.9, 0.95)
"""These quantiles cover the middle and the tail. A run has too few renewals for higher ones."""
MEDIAN_ERROR_FACTOR = 1.25
"""In a normal distribution, a median has this times the standard error of a mean."""


def fit_lease_renewals(runs: Sequence[RunObservations]) -> dict[str, Estimate]:
    """Return estimates of `system_share` and `call_spread`, or {} if there are too few renewals."""
    gaps_s = np.concatenate([run.renewal_gaps_s for run in runs])
    if len(gaps_s) < OBSERVATIONS_MIN:
        return {}
    median_s, spread = _solve_for_call_time(gaps_s)

    # The gaps cannot tell the equation's two factors apart, so `lease_call_s` keeps its default.
    defaults = Costs()
    needed_over_granted = 1 + median_s / defaults.lease_call_s
    cap_cores = float(np.mean([run.weighted_cap_cores for run in runs]))
    needed_share = defaults.system_cores / cap_cores
    granted_share = needed_share / needed_over_granted

    # Both estimates get the relative uncertainty of the gaps' median.
    count = len(gaps_s)
    scatter = float(np.std(np.log(gaps_s)))
    factor = math.exp(Z_95 * MEDIAN_ERROR_FACTOR * scatter / math.sqrt(count))
    return {
        "system_share": Estimate.within_factor(granted_share, factor, seen=True, n=count),
        "call_spread": Estimate.within_factor(spread, factor, seen=True, n=count),
    }


def _solve_for_call_time(gaps_s: Floats) -> tuple[float, float]:
    """Return the median and the spread of the log-normal calls that best explain these gaps."""
    from scipy.optimize import least_squares  # noqa: PLC0415  # SciPy is optional.

    timers = Timers()
    defaults = Costs()
    observed_logs: Floats = np.log(np.quantile(gaps_s, RENEWAL_QUANTILES))

    def residuals(logs: Floats) -> Floats:
        median_s, spread = np.exp(logs)
        calls_s = call_time_quantiles(median_s, spread, timers.lease_timeout_s)
        return np.asarray(np.log(timers.lease_renew_s + calls_s) - observed_logs)

    start = np.log([defaults.lease_call_s, defaults.call_spread])
    upper_bounds = [np.inf, math.log(CALL_SPREAD_MAX)]
    solution = least_squares(residuals, start, bounds=(-np.inf, upper_bounds))
    median_s, spread = map(float, np.exp(solution.x))
    return median_s, spread


def call_time_quantiles(median_s: float, spread: float, timeout_s: float) -> Floats:
    """Return the `RENEWAL_QUANTILES` of the time T until a log-normal call beats its time-out.

    A call that reaches `timeout_s` is repeated. If that happens with the probability q, then
    P(T > n x timeout_s + r) = q ** n x P(call > r), for any r below the time-out. For example, with
    q = 0.5, the 0.9 quantile has n = 3 time-outs, and a last call with P(call > r) = 0.8.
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
