"""Estimates how long runs on containers take, so that a long command can say so first.

The estimate is a fixed time for the setup, plus the experiment's own phases, minus what stopping
early usually saves. The *flood* is the time in which the shippers send their backlog of logs, and
`FLOOD_S` is its usual length.

A simulated run must work without the clients for containers, so those imports are local.
"""

from collections.abc import Iterable, Sequence

from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.experiments.time_lapse import FLOOD_S
from lab.runner.timeline import timeline_end_s

SETUP_S = 90.0
"""On 2 cores, a run takes about this long for its cluster and its report."""

SIZING_S = 50.0
"""Finding the nodes' CPU caps adds about this much."""

FIX_SETUP_S = 60.0
"""A fix that must be installed adds about this much: a quota in Kafka, or kustomize components."""

EARLY_RECOVERY_S = 120.0
"""With `stop_early`, the experiment `cascade` ends about this far into its recovery phase."""


def estimate_run_s(experiment: Experiment) -> float:
    """Return the usual duration of one run, without the time to get images."""
    setup_s = SETUP_S
    if experiment.shape.capped:
        setup_s += SIZING_S
    if experiment.kafka.quota:
        setup_s += FIX_SETUP_S
    if experiment.components:
        setup_s += FIX_SETUP_S

    return setup_s + experiment.steady_s + timeline_end_s(experiment) - _skipped_s(experiment)


def estimate_images_min(experiments: Sequence[Experiment]) -> int:
    """Return the minutes in which the lab's own cluster gets the images that these runs lack."""
    from lab.backends.kind import prepare  # noqa: PLC0415
    from lab.images.duration import estimate_missing_images_s  # noqa: PLC0415

    parts = set()
    for experiment in experiments:
        parts.update(prepare.requested_parts(experiment))
    return round(estimate_missing_images_s(parts) / 60)


def describe_minutes(experiments: Iterable[Experiment], *, on_kind: bool = True) -> str:
    """Return the time for one run of each experiment, such as `about 13 minutes`.

    Runs that can end at any moment get `up to`, and so do runs `on_kind` that lack images.
    """
    runs = list(experiments)
    runs_min = round(sum(map(estimate_run_s, runs)) / 60)

    images_min = estimate_images_min(runs) if on_kind else 0
    if images_min:
        return f"up to {runs_min + images_min} minutes ({images_min} to pull or build images first)"
    if any(run.hold or run.recovery_ends_early for run in runs):
        return f"up to {runs_min} minutes"
    return f"about {runs_min} minutes"


def announce_run(experiment: Experiment, *, on_kind: bool) -> str:
    """Return a text on how long one run takes, and how much longer if it cannot stop early."""
    minutes = describe_minutes([experiment], on_kind=on_kind)
    announcement = f"This run of {experiment.name} takes {minutes}."

    skipped_min = round(_skipped_s(experiment) / 60)
    if skipped_min:
        longer = pluralize(skipped_min, "minute")
        announcement += f" If it cannot stop early, it takes {longer} longer."
    return announcement


def _skipped_s(experiment: Experiment) -> float:
    """Return the part of the recovery phase that `stop_early` usually saves."""
    if not experiment.stop_early:
        return 0.0

    # The cascade's last steps happen when the lost nodes return, so a longer flood delays the end.
    recovery_s = EARLY_RECOVERY_S + max(0.0, _estimate_flood_s(experiment) - FLOOD_S)
    recovery_s = max(recovery_s, experiment.recovery_s_min or 0.0)
    return max(0.0, experiment.recovery_s - recovery_s)


def _estimate_flood_s(experiment: Experiment) -> float:
    """Return how long the shippers need for the backlog."""
    from lab.sizing.calibration import load_last_calibration  # noqa: PLC0415
    from lab.sizing.corrections import BACKLOG, may_correct, reference_experiment  # noqa: PLC0415
    from lab.sizing.fit import values_for_line_cost  # noqa: PLC0415

    # Where the lab may choose the backlog, it chooses one that takes FLOOD_S.
    backlog_s = experiment.workload.backlog_s
    if not backlog_s or not experiment.shape.capped or may_correct(experiment, BACKLOG):
        return FLOOD_S

    # The backlog stays as the user set it, so it is compared with the one that the lab would take.
    usual_backlog_s = reference_experiment().workload.backlog_s
    calibration = load_last_calibration()
    if calibration:
        usual_backlog_s = values_for_line_cost(calibration)[BACKLOG]
    return FLOOD_S * backlog_s / usual_backlog_s
