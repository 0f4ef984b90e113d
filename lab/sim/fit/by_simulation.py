"""Fits the costs that have no equation, by simulating the runs' experiment until the results match.

A *cost* is a field of the simulator's `Costs`. Runs on containers and simulated runs are compared
by five *measures* (run_sums.py). Each depends mostly on one cost:

    cost            meaning                               measure
    create_s        the work to create a pod              how long replacements were pending
    stop_s          the work to signal a pod to stop      how long until evicted agents left
    remove_s        the work to remove a pod              how long evicted pods were terminating
    status_call_s   a kubelet's time to post its status   how long a lost node was NotReady
    turn_ms         an agent's wait for the CPU           how often members were marked as failed

A least-squares solver works on the logarithms of costs and measures. Each cost's default counts as
one more observation, which is uncertain by a factor of ten. So a cost that the runs do not show
stays near its default.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from lab.experiments.experiment import Experiment
from lab.history.history import History
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit.estimate import Z_95, Estimate, costs_with
from lab.sim.fit.run_sums import sum_over_runs
from lab.sim.fit.windows import Floats

FITTED_COSTS = ("create_s", "stop_s", "remove_s", "status_call_s", "turn_ms")
RUN_TO_RUN_SCATTER = 0.5
"""A measure has this relative scatter between two runs of one experiment on containers."""
PRIOR_LOG_SIGMA = math.log(10)
"""The logarithm of a default is this uncertain."""
DERIVATIVE_STEP = 0.35
"""Derivatives use this step in a cost's logarithm, so that its effect exceeds random noise."""
LOG_COST_MAGNITUDE_MIN = 1e-3
"""This avoids a division by zero for a cost of 1, whose logarithm is 0."""
SOLVER_STEPS_MAX = 6
"""Each step of the solver costs six simulations per seed."""


def fit_by_simulation(
    real: Sequence[History],
    experiment: Experiment,
    known: Mapping[str, Estimate],
    seeds: Sequence[int],
    report_progress: Callable[[str], None],
) -> dict[str, Estimate]:
    """Fit those of the `FITTED_COSTS` that are not `known` yet, or none if no pod was evicted.

    `real` has runs of the experiment on containers. The solver simulates each set of values that it
    tries with all `seeds`, and describes it in a line for `report_progress`.
    """
    from scipy.optimize import least_squares  # noqa: PLC0415  # SciPy is optional.

    real_sums = sum_over_runs(real)
    if real_sums.since_eviction_s <= 0:
        return {}

    # The real runs may have stopped early, so the simulated ones get the same time to recover.
    recovery_s = float(np.mean([_recovery_s(history) for history in real]))
    experiment = experiment.model_copy(update={"recovery_s": recovery_s})

    names = [name for name in FITTED_COSTS if name not in known]
    problem = _FitProblem(
        experiment=experiment,
        seeds=seeds,
        costs=costs_with(known),
        names=names,
        real_log_measures=real_sums.log_measures(),
        real_run_count=len(real),
        report_progress=report_progress,
    )

    # Our step is absolute, but SciPy multiplies its step with each value, so divide by that first.
    start = problem.default_log_costs
    steps = DERIVATIVE_STEP / np.maximum(np.abs(start), LOG_COST_MAGNITUDE_MIN)
    solution = least_squares(problem.residuals, start, diff_step=steps, max_nfev=SOLVER_STEPS_MAX)
    return _estimates_from_solution(names, solution.x, solution.jac, len(real))


@dataclass(frozen=True, slots=True)
class _FitProblem:
    """Tells the solver how well trial values for the fields `names` of `costs` match real runs."""

    experiment: Experiment
    seeds: Sequence[int]
    costs: Costs
    names: Sequence[str]
    real_log_measures: Floats
    real_run_count: int
    report_progress: Callable[[str], None]

    @property
    def default_log_costs(self) -> Floats:
        return np.asarray(np.log([getattr(self.costs, name) for name in self.names]))

    def residuals(self, log_costs: Floats) -> Floats:
        """Return the errors of the measures and the distances from the defaults, both in sigmas."""
        trial: dict[str, Any] = dict(zip(self.names, np.exp(log_costs).tolist(), strict=True))
        described = ", ".join(f"{name} {value:.3g}" for name, value in trial.items())
        self.report_progress(f"{len(self.seeds)} seeds with {described}")

        costs = replace(self.costs, **trial)
        histories = (_simulate_history(self.experiment, costs, seed) for seed in self.seeds)
        mismatch = sum_over_runs(histories).log_measures() - self.real_log_measures

        # The standard error of a mean over n runs is their scatter divided by the root of n.
        from_runs = mismatch * math.sqrt(self.real_run_count) / RUN_TO_RUN_SCATTER
        from_defaults = (log_costs - self.default_log_costs) / PRIOR_LOG_SIGMA
        return np.concatenate([from_runs, from_defaults])


def _estimates_from_solution(
    names: Sequence[str], log_costs: Floats, jacobian: Floats, run_count: int
) -> dict[str, Estimate]:
    """Give each value the standard error of a least-squares fit, from the solver's derivatives."""
    values = np.exp(log_costs).tolist()
    covariance = np.linalg.inv(jacobian.T @ jacobian)
    log_errors = np.sqrt(np.diag(covariance)).tolist()

    estimates = {}
    for name, value, log_error in zip(names, values, log_errors, strict=True):
        factor = math.exp(Z_95 * log_error)
        # The runs count as evidence if they have at least halved the default's uncertainty.
        is_halved = log_error < PRIOR_LOG_SIGMA / 2
        estimates[name] = Estimate.within_factor(value, factor, run_count, is_determined=is_halved)
    return estimates


def _recovery_s(history: History) -> float:
    begin_s, end_s = history.phase_span_s("recovery") or (0.0, 0.0)
    return end_s - begin_s


def _simulate_history(experiment: Experiment, costs: Costs, seed: int) -> History:
    seeded = experiment.model_copy(update={"seed": seed})
    return History(simulate(seeded, costs).events)
