"""Fits the costs that have no equation, by simulating the runs' experiment until the results match.

A *cost* is a field of the simulator's `Costs`. Runs on containers and simulated runs are compared
by five *measures*. Each depends mostly on one cost:

* `create_s`: the share of the time since the evictions in which the replacements were pending.
* `stop_s`: the share of it that passed until the evicted pods' agents left.
* `remove_s`: the share of it in which the evicted pods were terminating.
* `status_call_s`: the seconds for which a lost node was NotReady.
* `turn_ms`: the members that were marked as failed, per thousand member-seconds.

A least-squares solver works on the logarithms of costs and measures. Each cost's default counts as
one more observation, which is uncertain by a factor of ten. So a cost that the runs do not show
stays near its default.
"""

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np

from lab.experiments.experiment import Experiment
from lab.history.history import Event, History
from lab.sim.chain.parameters import Costs
from lab.sim.chain.world import simulate
from lab.sim.fit.equations import Z_95, Estimate
from lab.sim.fit.store import SimulatorFit
from lab.sim.fit.windows import Floats

FITTED_COSTS = ("create_s", "stop_s", "remove_s", "status_call_s", "turn_ms")
LOGARITHM_OFFSET = 0.01
"""This is added to a measure before its logarithm is taken, since a measure can be 0."""
RUN_TO_RUN_SCATTER = 0.5
"""A measure has this relative scatter between two runs of one experiment on containers."""
DEFAULT_SCATTER = math.log(10)
"""The logarithm of a default is this uncertain."""
DERIVATIVE_STEP = 0.35
"""Derivatives use this step in a cost's logarithm, so that its effect exceeds random noise."""
SOLVER_STEPS_MAX = 6
"""Each step of the solver costs six simulations per seed."""


class RunSums(NamedTuple):
    """Holds the sums from which the measures are computed. Those of several runs can be added.

    Args:
        pending_s, terminating_s: the pod-seconds in these two states.
        until_left_s: the pod-seconds from each eviction until the pod's agent left the pool.
        since_eviction_s: the pod-seconds from each eviction to the end of the run.
        not_ready_s, node_losses: the node-seconds of NotReady, and how often a node was lost.
        failures, member_s: how often a member was marked as failed, and the member-seconds.
    """

    pending_s: float
    until_left_s: float
    terminating_s: float
    since_eviction_s: float
    not_ready_s: float
    node_losses: float
    failures: float
    member_s: float

    def log_measures(self) -> Floats:
        """Return the logarithms of the five measures, in the order of `FITTED_COSTS`."""
        since_eviction_s = max(self.since_eviction_s, 1e-9)
        measures = [
            self.pending_s / since_eviction_s,
            self.until_left_s / since_eviction_s,
            self.terminating_s / since_eviction_s,
            self.not_ready_s / max(self.node_losses, 1.0),
            1000 * self.failures / max(self.member_s, 1e-9),
        ]
        return np.log(np.array(measures) + LOGARITHM_OFFSET)


def fit_dynamics(
    real: Sequence[History],
    experiment: Experiment,
    known: Mapping[str, Estimate],
    seeds: Sequence[int],
    say: Callable[[str], None],
) -> dict[str, Estimate]:
    """Fit those of the `FITTED_COSTS` that are not known yet, or none if no pod was evicted.

    Args:
        real: the runs on containers.
        experiment: the experiment of these runs.
        known: the costs that are already fitted.
        seeds: the seeds to simulate with each set of values.
        say: gets a line of progress for each set of values.
    """
    from scipy.optimize import least_squares  # noqa: PLC0415  # SciPy is optional.

    real_sums = _sum_over_runs(real)
    if real_sums.since_eviction_s <= 0:
        return {}

    # The real runs may have stopped early, so the simulated ones get the same time to recover.
    recovery_s = float(np.mean([_recovery_s(history) for history in real]))
    experiment = experiment.model_copy(update={"recovery_s": recovery_s})

    costs = SimulatorFit(known, runs=[], made_with={}).costs()
    names = [name for name in FITTED_COSTS if name not in known]
    default_logs = np.log([getattr(costs, name) for name in names])

    def residuals(logs: Floats) -> Floats:
        trial: dict[str, Any] = dict(zip(names, np.exp(logs).tolist(), strict=True))
        described = ", ".join(f"{name} {value:.3g}" for name, value in trial.items())
        say(f"{len(seeds)} seeds with {described}")

        simulated = (_simulate_history(experiment, replace(costs, **trial), seed) for seed in seeds)
        mismatch = _sum_over_runs(simulated).log_measures() - real_sums.log_measures()
        from_runs = mismatch * math.sqrt(len(real)) / RUN_TO_RUN_SCATTER
        from_defaults = (logs - default_logs) / DEFAULT_SCATTER
        return np.concatenate([from_runs, from_defaults])

    # SciPy takes the step of the derivative as a share of each value.
    steps = DERIVATIVE_STEP / np.maximum(np.abs(default_logs), 1e-3)
    solution = least_squares(residuals, default_logs, diff_step=steps, max_nfev=SOLVER_STEPS_MAX)
    return _estimates_from_solution(names, solution.x, solution.jac, len(real))


def _estimates_from_solution(
    names: Sequence[str], logs: Floats, jacobian: Floats, run_count: int
) -> dict[str, Estimate]:
    values = np.exp(logs).tolist()
    covariance = np.linalg.inv(jacobian.T @ jacobian)
    log_errors = np.sqrt(np.diag(covariance)).tolist()

    estimates = {}
    for name, value, log_error in zip(names, values, log_errors, strict=True):
        factor = math.exp(Z_95 * log_error)
        # The runs count as evidence if they have at least halved the default's uncertainty.
        is_seen = log_error < DEFAULT_SCATTER / 2
        estimates[name] = Estimate(value, value / factor, value * factor, is_seen, run_count)
    return estimates


def sum_run_measures(history: History) -> RunSums:
    """Return the sums of a real or simulated run, from the end of its steady phase on."""
    steady = history.phase_span_s("steady")
    recovery = history.phase_span_s("recovery")
    begin_s = steady[1] if steady else 0.0
    end_s = recovery[1] if recovery else history.end_s

    def events_in_span(kind: str) -> list[Event]:
        return [event for event in history.events_of(kind) if begin_s <= event.at_s <= end_s]

    evictions = [event for event in events_in_span("pod") if event["change"] == "evicting"]
    evicted_s = {event["pod"]: event.at_s for event in evictions}
    member_changes = events_in_span("member_change")
    left_s = {event["member"]: event.at_s for event in member_changes if event["state"] == "left"}
    until_left_s = [max(0.0, left_s.get(pod, end_s) - at_s) for pod, at_s in evicted_s.items()]

    return RunSums(
        pending_s=_integrate(history, "pods_pending", begin_s, end_s),
        until_left_s=sum(until_left_s),
        terminating_s=_integrate(history, "pods_terminating", begin_s, end_s),
        since_eviction_s=sum(end_s - at_s for at_s in evicted_s.values()),
        not_ready_s=_integrate(history, "nodes_not_ready", begin_s, end_s),
        node_losses=sum(event["ready"] != "True" for event in events_in_span("node")),
        failures=sum(event["state"] == "failed" for event in member_changes),
        member_s=_integrate(history, "members_alive", begin_s, end_s),
    )


def _sum_over_runs(histories: Iterable[History]) -> RunSums:
    sums_by_run = np.array([sum_run_measures(history) for history in histories], float)
    return RunSums(*sums_by_run.sum(axis=0))


def _recovery_s(history: History) -> float:
    span = history.phase_span_s("recovery")
    if span is None:
        return 0.0
    begin_s, end_s = span
    return end_s - begin_s


def _simulate_history(experiment: Experiment, costs: Costs, seed: int) -> History:
    seeded = experiment.model_copy(update={"seed": seed})
    return History(simulate(seeded, costs).events)


def _integrate(history: History, series: str, begin_s: float, end_s: float) -> float:
    """Return a series' integral. A sample lasts until the next, and a missing value counts as 0."""
    samples = [sample for sample in history.samples(series) if begin_s <= sample.at_s <= end_s]
    ends_s = [sample.at_s for sample in samples[1:]] + [end_s]
    return sum(
        (until_s - sample.at_s) * sample.value
        for sample, until_s in zip(samples, ends_s, strict=True)
        if sample.value is not None
    )
