"""Hands the user's own log shipper from `lab.deployments`, which reads it, to a run.

An experiment with a stock shipper imports nothing of that package.
"""

from lab.backends.dispatch import refuse_unsupported
from lab.backends.own_shipper import OwnShipper
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.live.console import terminal
from lab.logs.table import OWN_SHIPPER


def prepare_own_shipper(
    experiment: Experiment, progress: Progress, *, dry_run: bool = False
) -> OwnShipper | None:
    """Read the user's shipper, or return None if the experiment has a stock shipper.

    Raises:
        Refused: the input has a mistake, or an image is not available. A dry run checks no image.
    """
    if experiment.workload.shippers[0].name != OWN_SHIPPER:
        return None

    from lab.deployments.for_experiment import prepare  # noqa: PLC0415

    return prepare(experiment, progress, dry_run=dry_run)


def refuse_unrunnable(
    experiment: Experiment, world: str, *, existing_cluster: bool = False
) -> None:
    """Call `refuse_unsupported`, and also refuse a mistake in the user's shipper."""
    refuse_unsupported(experiment, world, existing_cluster=existing_cluster)
    prepare_own_shipper(experiment, terminal(), dry_run=True)
