"""Fits the costs that have no equation. It simulates the experiment of the runs with different values, until the results match.

Five measures over all runs are compared, each of which depends mostly on one parameter: the share of their time that replacements waited to
run (create_s), that evicted pods took until their agent left (stop_s) and until they were gone (remove_s), the seconds for which a lost
node was NotReady (status_call_s), and members noted as failed per thousand member-seconds (turn_ms).
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from lab.experiments.experiment import Experiment
from lab.history.history import History
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit.equations import Estimate
from lab.sim.fit.observed import Floats
from lab.sim.fit.store import Calibration

FITTED_COSTS = ("create_s", "stop_s", "remove_s", "status_call_s", "turn_ms")
LOGARITHM_OFFSET = 0.01
"""This is added to each measure before its logarithm is taken, so that values below a hundredth count as zero."""
DERIVATIVE_STEP = 0.35
"""The derivative uses this step in the logarithms, which is larger than the random difference between two simulations."""
SOLVER_STEPS_MAX = 6
"""The solver takes at most this many steps, because each costs six times `seeds` simulations."""
RUN_TO_RUN_SCATTER = 0.5
"""A measure has this relative scatter between two runs of one experiment on containers."""


def sum_run_measures(history: History) -> Floats:
    """Return (8,) sums over a real or a simulated run after its steady phase, from which `log_measures` calculates the five measures.

    The sums are the pod-seconds that pods were pending, from each eviction until gossip noted that the pod's agent left, that pods were
    terminating, and from each eviction to the end; node-seconds of NotReady, and how often a node was lost; members noted as failed, and
    member-seconds of the pool.
    """
    steady, recovery = history.phase_span_s("steady"), history.phase_span_s("recovery")
    begin_s, end_s = steady[1] if steady else 0.0, recovery[1] if recovery else history.end_s
    evicted = {
        event["pod"]: event.at_s for event in history.events_of("pod") if event["change"] == "evicting" and begin_s <= event.at_s <= end_s
    }
    noted = [event for event in history.events_of("member_change") if begin_s <= event.at_s <= end_s]
    left = {event["member"]: event.at_s for event in noted if event["state"] == "left"}
    return np.array(
        [
            _integrate_series(history, "pods_pending", begin_s, end_s),
            sum(max(0.0, left.get(pod, end_s) - at_s) for pod, at_s in evicted.items()),
            _integrate_series(history, "pods_terminating", begin_s, end_s),
            sum(end_s - at_s for at_s in evicted.values()),
            _integrate_series(history, "nodes_not_ready", begin_s, end_s),
            sum(event["ready"] != "True" and begin_s <= event.at_s <= end_s for event in history.events_of("node")),
            sum(event["state"] == "failed" for event in noted),
            _integrate_series(history, "members_alive", begin_s, end_s),
        ],
        float,
    )


def log_measures(sums: Floats) -> Floats:
    """Return the (5,) logarithms of the measures, in the order of `FITTED_COSTS`."""
    waited_s, staying_s, ending_s, since_s, lost_s, losses, failed, member_s = sums
    shares = np.array([waited_s, staying_s, ending_s]) / max(since_s, 1e-9)
    return np.log(np.array([*shares, lost_s / max(losses, 1.0), 1000 * failed / max(member_s, 1e-9)]) + LOGARITHM_OFFSET)


def fit_dynamics(
    real: Sequence[History], experiment: Experiment, known: Mapping[str, Estimate], seeds: Sequence[int], say: Callable[[str], None]
) -> dict[str, Estimate]:
    """Fit those of the five parameters that are not known yet. If no run has an eviction, there is nothing to fit.

    Args:
        real: the real runs.
        experiment: the experiment of these runs.
        known: the parameters that are already fitted.
        seeds: seeds to simulate at each step.
        say: receives the progress.
    """
    from scipy.optimize import least_squares  # noqa: PLC0415  # Only a fit needs SciPy, which is optional.

    total = np.sum([sum_run_measures(history) for history in real], axis=0)
    if total[3] <= 0:
        return {}
    recovery_s = [span[1] - span[0] if (span := history.phase_span_s("recovery")) else 0.0 for history in real]
    experiment = experiment.model_copy(update={"recovery_s": float(np.mean(recovery_s))})  # The runs may have stopped early.
    costs, names = Calibration(known, [], {}).costs(), [name for name in FITTED_COSTS if name not in known]
    start = np.log([getattr(costs, name) for name in names])

    def residuals(values: Floats) -> Floats:
        named: dict[str, Any] = dict(zip(names, map(float, np.exp(values)), strict=True))
        say(f"{len(seeds)} seeds with {', '.join(f'{name} {value:.3g}' for name, value in named.items())}")
        sums = np.sum([sum_run_measures(simulate_history(experiment, replace(costs, **named), seed)) for seed in seeds], axis=0)
        return np.concatenate(
            [(log_measures(sums) - log_measures(total)) * math.sqrt(len(real)) / RUN_TO_RUN_SCATTER, (values - start) / math.log(10)]
        )

    solved = least_squares(residuals, start, diff_step=DERIVATIVE_STEP / np.maximum(np.abs(start), 1e-3), max_nfev=SOLVER_STEPS_MAX)
    errors = np.sqrt(np.diag(np.linalg.inv(solved.jac.T @ solved.jac)))
    estimates = {}
    for name, value, error in zip(names, np.exp(solved.x), errors, strict=True):
        factor = math.exp(1.96 * float(error))
        estimates[name] = Estimate(float(value), float(value) / factor, float(value) * factor, bool(error < math.log(10) / 2), len(real))
    return estimates


def simulate_history(experiment: Experiment, costs: Costs, seed: int) -> History:
    """Return the history of one simulated run."""
    return History(simulate(experiment.model_copy(update={"seed": seed}), costs).events)


def _integrate_series(history: History, series: str, begin_s: float, end_s: float) -> float:
    """Return the series' integral over time. Each sample lasts until the next one; a missing one counts as zero."""
    samples = [sample for sample in history.samples(series) if begin_s <= sample.at_s <= end_s]
    ends = [sample.at_s for sample in samples[1:]] + [end_s]
    return sum((until_s - sample.at_s) * sample.value for sample, until_s in zip(samples, ends, strict=True) if sample.value is not None)
