"""Estimates how long runs on containers take, so that a long command can say so first."""

from collections.abc import Iterable

from lab.experiments.experiment import Experiment
from lab.runner.timeline import timeline_end_s

SETUP_S, SIZING_S, FIX_SETUP_S = 90.0, 50.0, 60.0
"""On 2 cores, a run takes about this long for its cluster and its report, for its caps, and for a quota or components."""
EARLY_RECOVERY_S = 120.0
"""With `stop_early`, `cascade` ends about this far into its recovery phase."""


def estimate_run_s(experiment: Experiment) -> float:
    """Return the usual duration of one run, without the time to get images."""
    setup_s = SETUP_S + SIZING_S * experiment.shape.capped + FIX_SETUP_S * (experiment.kafka.quota + bool(experiment.components))
    skipped_s = max(0.0, experiment.recovery_s - EARLY_RECOVERY_S) if experiment.stop_early else 0.0
    return setup_s + experiment.steady_s + timeline_end_s(experiment) - skipped_s


def describe_minutes(experiments: Iterable[Experiment]) -> str:
    """Return the time for one run of each experiment, as `about 13 minutes`. Runs that can end at any moment get `up to`."""
    runs = list(experiments)
    bound = "up to" if any(run.hold or run.recovery_ends_early for run in runs) else "about"
    return f"{bound} {sum(map(estimate_run_s, runs)) / 60:.0f} minutes"
