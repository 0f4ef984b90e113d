"""Passes an experiment to its back end: kind, an existing cluster or the simulator.

The user chooses a *world*, which is "kind" for real containers or "sim" for the simulator. With
`--context`, a run on containers also has a *target*: an existing cluster that replaces kind.

Each back end is imported only when it is chosen, because it needs packages that the others must
work without.
"""

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from lab.adapters.clock import SystemClock
from lab.backends import requirements
from lab.backends.judging import JudgedRun
from lab.backends.own_shipper import OwnShipper
from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.history.sizing import SizingRecord
from lab.live.console import LabConsole
from lab.runner.folder import EXPERIMENT_FILE, choose_folder

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget

PODS_MAX = 110
"""One node must hold all pods when the others are lost, and this is the kubelet's maxPods."""


def run_experiment(  # noqa: PLR0913  # Each back end has options of its own.
    experiment: Experiment,
    world: str,
    out: Path | None,
    command: str,
    console: LabConsole,
    target: "RemoteTarget | None" = None,
    *,
    own_shipper: OwnShipper | None,
    sizing_to_follow: SizingRecord | None = None,
    has_next_run: bool = False,
) -> JudgedRun:
    """Run the experiment, judge it and write the report.

    Args:
        experiment: has passed `refuse_unsupported`.
        world: "kind" or "sim".
        out: the run's folder, or None for `runs/UTC-name`.
        command: repeats the run, and is stored in the history. The simulator needs the one that
            `format_run_command` returns.
        console: shows the progress.
        target: an existing cluster to use instead of kind.
        own_shipper: the user's shipper, if the experiment has one.
        sizing_to_follow: the sizing of the run on kind that this run is compared with.
        has_next_run: the command makes another run on kind after this one.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    if world == "sim":
        from lab.backends import simulator  # noqa: PLC0415

        return simulator.simulate_and_report(experiment, out, command, console)

    from lab.backends.existing import remote  # noqa: PLC0415
    from lab.backends.existing import runner as existing_runner  # noqa: PLC0415
    from lab.backends.kind import runner as kind_runner  # noqa: PLC0415

    if target is None:
        return kind_runner.run(
            experiment,
            out,
            command,
            console,
            own_shipper=own_shipper,
            sizing_to_follow=sizing_to_follow,
            has_next_run=has_next_run,
        )

    # Refuse a bad folder now, and not after the installation.
    choose_folder(experiment.name, out, Path("runs"), SystemClock())
    experiment = remote.without_unavailable_shippers(experiment, console)
    with remote.deployed(target, [experiment], console) as cluster:
        return existing_runner.run(cluster, experiment, out, command, console, own_shipper)


def print_plan(
    experiment: Experiment,
    console: LabConsole,
    target: "RemoteTarget | None",
    own_shipper: OwnShipper | None,
) -> None:
    """Print what a run on containers would do, for `--dry-run`.

    Raises:
        Refused: the run could not start.
    """
    from lab.backends.existing import remote  # noqa: PLC0415
    from lab.backends.kind import dry_run  # noqa: PLC0415

    if target:
        remote.print_plan(target, [experiment], console)
    else:
        dry_run.print_plan(experiment, console, own_shipper)


def refuse_unsupported(
    experiment: Experiment, world: str, *, existing_cluster: bool = False
) -> None:
    """Check that the world can run the experiment. `existing_cluster` stands for `--context`.

    Raises:
        Refused: the world does not exist, or does not support the experiment.
    """
    if world not in ("kind", "sim"):
        allowed = '"kind" (containers on this machine) or "sim" (the simulator)'
        cause = f"world is {world!r}; allowed: {allowed}"
        raise Refused(f"run {experiment.name}", cause, 'world="sim"')

    if existing_cluster and world == "sim":
        cause = "the simulator has only the lab's own nodes"
        raise Refused("simulate a run on your cluster", cause, "remove --context or --world sim")

    if experiment.workload.pods > PODS_MAX and not existing_cluster:
        raise Refused(
            f"run {experiment.name}",
            f"workload.pods is {experiment.workload.pods}; allowed on five nodes: 1 to {PODS_MAX}",
            "on a larger cluster: --context NAME; in the simulator: --set agents=N",
        )

    requirements.check_for_any_world(experiment)
    if world == "sim":
        requirements.check_for_simulator(experiment)
    else:
        requirements.check_for_containers(experiment)
    if existing_cluster:
        requirements.check_for_existing_cluster(experiment)


def format_run_command(experiment: str, changes: Sequence[str], fixes: Sequence[str] = ()) -> str:
    """Return the command that repeats a run, such as `lab run cascade --set workload.pods=40`."""
    # Standard input cannot be read again, so the command names the copy in the run's folder.
    if experiment == "-":
        return f"lab run {EXPERIMENT_FILE}"

    words = ["lab", "run", experiment]
    for change in changes:
        words += ["--set", change]
    for fix in fixes:
        words += ["--fix", fix]
    return shlex.join(words)
