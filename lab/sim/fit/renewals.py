"""Fits the share of a full node's CPU that its kubelet gets, from the gaps between lease renewals.

A kubelet waits for its period, and then calls the API server until a call beats the time-out. The
less CPU it gets, the longer its calls take, and the further apart its renewals are. In the model
(chain/kubelet.py), a call's time is log-normal, with

    median = lease_call_s x (needed CPU / granted CPU - 1).

The fit first searches for the median and the spread that best reproduce the quantiles of the real
gaps, and then solves this equation. For example, with a `lease_call_s` of 2 s, a median of 6 s
means that the kubelet got a quarter of the CPU that it needs.

The fit does not know which kubelets have fallen behind (chain/nodes.py). If they renew their leases
often enough for an estimate, it is too low, so the simulated nodes are lost too easily.
"""

import math
from collections.abc import Sequence
from statistics import NormalDist

import numpy as np

from lab.sim.chain.parameters import Costs, Timers
from lab.sim.fit.estimate import OBSERVATIONS_MIN, Z_95, Estimate
from lab.sim.fit.observed import RunObservations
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

    share = _granted_share(median_s, float(np.mean([run.weighted_cap_cores for run in runs])))

    # Both estimates get the relative uncertainty of the gaps' median.
    factor = _interval_factor(gaps_s)
    return {
        "system_share": Estimate.within_factor(share, factor, len(gaps_s)),
        "call_spread": Estimate.within_factor(spread, factor, len(gaps_s)),
    }


def _granted_share(median_call_s: float, cap_cores: float) -> float:
    """Solve median = lease_call_s x (needed / granted - 1) for the granted share of the CPU limit.

    The gaps cannot tell slow calls from little CPU, so `lease_call_s` keeps its default.
    """
    defaults = Costs()
    needed_share = defaults.system_cores / cap_cores  # That is the kubelet's CPU at rest.
    return needed_share / (1 + median_call_s / defaults.lease_call_s)


def _interval_factor(gaps_s: Floats) -> float:
    """Return the factor within which the gaps' median is known, with a confidence of 95 %."""
    log_sigma = float(np.std(np.log(gaps_s)))
    return math.exp(Z_95 * MEDIAN_ERROR_FACTOR * log_sigma / math.sqrt(len(gaps_s)))


def _solve_for_call_time(gaps_s: Floats) -> tuple[float, float]:
    """Return the median and the spread of the log-normal calls that best explain these gaps."""
    from scipy.optimize import least_squares  # noqa: PLC0415  # SciPy is optional.

    timers = Timers()
    defaults = Costs()
    log_gap_quantiles: Floats = np.log(np.quantile(gaps_s, RENEWAL_QUANTILES))

    # With logarithms, both parameters stay positive, and long gaps do not outweigh short ones.
    def residuals(log_parameters: Floats) -> Floats:
        median_s, spread = np.exp(log_parameters)
        calls_s = call_time_quantiles(median_s, spread, timers.lease_timeout_s)
        return np.asarray(np.log(timers.lease_renew_s + calls_s) - log_gap_quantiles)

    start = np.log([defaults.lease_call_s, defaults.call_spread])
    upper_bounds = [np.inf, math.log(CALL_SPREAD_MAX)]
    solution = least_squares(residuals, start, bounds=(-np.inf, upper_bounds))
    median_s, spread = map(float, np.exp(solution.x))
    return median_s, spread


def call_time_quantiles(median_s: float, spread: float, timeout_s: float) -> Floats:
    """Return the `RENEWAL_QUANTILES` of the time until a log-normal call beats its time-out.

    A call that reaches `timeout_s` is repeated. So the *tail*, the probability of taking longer
    than a given time, is `timeout_probability ** timeouts * last_call_tail`. If half of the calls
    time out, a tail of 0.1 is 0.5 ** 3 * 0.8: three time-outs, and a call that 80 % exceed.
    """
    normal = NormalDist()
    timeout_probability = _clamp(1 - normal.cdf(math.log(timeout_s / median_s) / spread))

    times_s = []
    for quantile in RENEWAL_QUANTILES:
        tail = 1 - quantile
        timeouts = math.floor(math.log(tail) / math.log(timeout_probability))
        last_call_tail = tail / timeout_probability**timeouts
        last_call_s = median_s * math.exp(spread * normal.inv_cdf(_clamp(1 - last_call_tail)))
        times_s.append(timeouts * timeout_s + last_call_s)
    return np.array(times_s)


def _clamp(probability: float) -> float:
    """Keep a probability away from 0 and 1, where the formulas above have no value."""
    return min(1 - 1e-12, max(1e-12, probability))
