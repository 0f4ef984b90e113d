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

EARLY_RECOVERY_S = 170.0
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


def estimate_image_minutes(experiments: Sequence[Experiment]) -> int:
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
    run_minutes = round(sum(map(estimate_run_s, runs)) / 60)

    image_minutes = estimate_image_minutes(runs) if on_kind else 0
    if image_minutes:
        total = run_minutes + image_minutes
        return f"up to {total} minutes ({image_minutes} to pull or build images first)"

    # The user ends a run with `hold`, and the platform's state ends one that recovers early.
    may_end_any_time = any(run.hold or run.recovery_ends_early for run in runs)
    if may_end_any_time:
        return f"up to {run_minutes} minutes"
    return f"about {run_minutes} minutes"


def describe_run_duration(experiment: Experiment, *, on_kind: bool) -> str:
    """Return a text on how long one run takes, and how much longer if it cannot stop early."""
    minutes = describe_minutes([experiment], on_kind=on_kind)
    announcement = f"This run of {experiment.name} takes {minutes}."

    skipped_minutes = round(_skipped_s(experiment) / 60)
    if skipped_minutes:
        longer = pluralize(skipped_minutes, "minute")
        announcement += f" If it cannot stop early, it takes {longer} longer."
    return announcement


def _skipped_s(experiment: Experiment) -> float:
    """Return the part of the recovery phase that `stop_early` usually saves."""
    if not experiment.stop_early:
        return 0.0

    # Such a run ends some time after the flood, so a longer flood delays its end.
    flood_delay_s = max(0.0, _estimate_flood_s(experiment) - FLOOD_S)
    expected_recovery_s = max(EARLY_RECOVERY_S + flood_delay_s, experiment.recovery_s_min or 0.0)
    return max(0.0, experiment.recovery_s - expected_recovery_s)


def _estimate_flood_s(experiment: Experiment) -> float:
    """Return how long the shippers need for the backlog, or `FLOOD_S` if nothing is unusual."""
    from lab.sizing.calibration import load_last_calibration  # noqa: PLC0415
    from lab.sizing.corrections import BACKLOG_FIELD, may_correct, reference_experiment  # noqa: PLC0415
    from lab.sizing.machine_values import backlog_and_consul_values  # noqa: PLC0415

    # Only a backlog on CPU-limited nodes can take longer, and one that the lab chooses does not.
    backlog_s = experiment.workload.backlog_s
    is_limited_by_cpu = backlog_s > 0 and experiment.shape.capped
    if not is_limited_by_cpu or may_correct(experiment, BACKLOG_FIELD):
        return FLOOD_S

    # The backlog stays as the user set it, so it is compared with the one that the lab would take.
    usual_backlog_s = reference_experiment().workload.backlog_s
    calibration = load_last_calibration()
    if calibration:
        drain_s = reference_experiment().workload.drain_s
        usual_backlog_s = backlog_and_consul_values(calibration, drain_s)[BACKLOG_FIELD]
    return FLOOD_S * backlog_s / usual_backlog_s
