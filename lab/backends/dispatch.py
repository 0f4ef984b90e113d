"""Passes an experiment to its back end (kind, an existing cluster or the simulator), and checks what each back end supports."""

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from lab.adapters.clock import SystemClock
from lab.backends.judging import JudgedRun
from lab.backends.sidecar_limit import find_kustomization, sidecar_limit_cores
from lab.core.errors import Refused
from lab.core.series_types import Need
from lab.experiments.defaults import overrides_to_defaults
from lab.experiments.experiment import Experiment
from lab.experiments.traits import Setting, iter_settings
from lab.history.sizing import SizingRecord
from lab.live.console import LabConsole
from lab.runner.folder import EXPERIMENT_FILE, choose_folder
from lab.sim.chain.plan import Scenario

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget

PODS_MAX = 110
"""One node must hold all pods when the others are lost, and this is the kubelet's default for maxPods."""


def run_command(experiment: str, changes: Sequence[str], fixes: Sequence[str] = ()) -> str:
    """Return the `lab run` command for an experiment's name or path. For standard input it names the copy in the run's folder."""
    if experiment == "-":
        return f"lab run {EXPERIMENT_FILE}"
    options = [*(("--set", change) for change in changes), *(("--fix", name) for name in fixes)]
    return shlex.join(["lab", "run", experiment, *(word for option in options for word in option)])


def run_experiment(  # noqa: PLR0913  # Each back end has options of its own.
    experiment: Experiment,
    world: str,
    out: Path | None,
    command: str,
    console: LabConsole,
    target: "RemoteTarget | None" = None,
    *,
    first: SizingRecord | None = None,
    has_next_run: bool = False,
) -> JudgedRun:
    """Run the experiment in a world that supports it, judge it and write the report.

    Args:
        experiment: checked with `refuse_unsupported`.
        world: kind or sim.
        out: folder of the run; None for `runs/UTC-name`.
        command: the command that repeats it, for the history. For the simulator it is from `run_command`.
        console: shows the progress.
        target: an existing cluster to use instead of kind.
        first: the sizing of the run on kind that this one is compared with.
        has_next_run: the command makes another run on kind after this one.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    # The back ends are imported here, because each needs packages that the others must work without.
    if world == "sim":
        from lab.backends import simulator  # noqa: PLC0415

        return simulator.simulate_and_report(experiment, out, command, console)
    from lab.backends.existing import runner as existing_runner  # noqa: PLC0415
    from lab.backends.existing.remote import deployed, without_unavailable_shippers  # noqa: PLC0415
    from lab.backends.kind import runner  # noqa: PLC0415

    if target is None:
        return runner.run(experiment, out, command, console, first=first, has_next_run=has_next_run)
    choose_folder(experiment.name, out, Path("runs"), SystemClock())  # A bad folder fails before the installation.
    experiment = without_unavailable_shippers(experiment, console)
    with deployed(target, [experiment], console) as cluster:
        return existing_runner.run(cluster, experiment, out, command, console)


def print_plan(experiment: Experiment, console: LabConsole, target: "RemoteTarget | None" = None) -> None:
    """Print what a run on containers would do.

    Raises:
        Refused: the run could not start.
    """
    from lab.backends.existing import remote  # noqa: PLC0415
    from lab.backends.kind import dry_run  # noqa: PLC0415

    if target:
        remote.print_plan(target, [experiment], console)
        return
    dry_run.print_plan(experiment, console)


def refuse_unsupported(experiment: Experiment, world: str, *, existing_cluster: bool = False) -> None:
    """Check that the world exists and supports the experiment. `existing_cluster` is True for a run with `--context`.

    Raises:
        Refused: it does not.
    """
    if world not in ("kind", "sim"):
        allowed = '"kind" (containers on this machine) or "sim" (the simulator)'
        raise Refused(f"run {experiment.name}", f"world is {world!r}; allowed: {allowed}", 'world="sim"')
    if existing_cluster and world == "sim":
        raise Refused("simulate a run on your cluster", "the simulator has only the lab's own nodes", "remove --context or --world sim")
    if experiment.workload.pods > PODS_MAX and not existing_cluster:
        why = f"workload.pods is {experiment.workload.pods}; allowed on five nodes: 1 to {PODS_MAX}"
        raise Refused(f"run {experiment.name}", why, "on a larger cluster: --context NAME; in the simulator: --set agents=N")
    if world == "sim":
        _refuse_to_simulate(experiment)
        return
    _refuse_on_containers(experiment)
    if existing_cluster:
        _refuse_on_existing_cluster(experiment)


def _refuse_to_simulate(experiment: Experiment) -> None:
    """Check that the simulator supports the settings.

    Raises:
        Refused: some need containers.
    """
    if experiment.runbook:
        what = f"simulate the action {experiment.runbook[0].action}"
        raise Refused(what, "the simulator has no model of an operator's actions", "run the same command without --world sim")
    if unsupported := [setting for setting in iter_settings(experiment) if not _is_simulated(setting)]:
        why = "the simulator supports only the defaults of these fields, and no components but a CPU limit on the logging sidecars"
        paths = ", ".join(setting.path for setting in unsupported)
        raise Refused(f"simulate {paths}", why, _advice_on_unsimulated_settings(experiment, unsupported))
    _refuse_unsimulated_limits_and_faults(experiment)


def _refuse_unsimulated_limits_and_faults(experiment: Experiment) -> None:
    for limit in experiment.limits_that_need(Need.CONTAINERS):
        raise Refused(f"simulate the limit {limit.name}", f"the simulator has no {limit.series}", "remove the limit, or --world sim")
    Scenario(experiment)  # This refuses faults that the simulator has no model of.


def _is_simulated(setting: Setting) -> bool:
    if setting.path == "components":
        return all(sidecar_limit_cores(component) is not None for component in setting.value)
    return setting.traits.simulated or setting.is_default


def _advice_on_unsimulated_settings(experiment: Experiment, settings: Sequence[Setting]) -> str:
    """Name the overrides with which the simulator accepts the experiment. They would not override an option such as `--fix`."""
    on_containers = "run the same command without --world sim"
    try:
        _refuse_unsimulated_limits_and_faults(experiment)
    except Refused:
        return on_containers
    if from_options := [setting.path for setting in settings if setting.path in experiment.user_set]:
        return f"{on_containers}, or without the option that sets {' and '.join(from_options)}"
    if overrides := overrides_to_defaults(experiment, settings):
        options = " ".join(f"--set {shlex.quote(override)}" for override in overrides)
        return f"to simulate the defaults, add {options}; otherwise {on_containers}"
    return on_containers


def _refuse_on_existing_cluster(experiment: Experiment) -> None:
    """Check that an existing cluster supports the experiment.

    Raises:
        Refused: it needs nodes that the lab may change.
    """
    needs: dict[str, str | None] = {action.name: action.only_on_kind for action in experiment.actions}
    needs |= {setting.path: setting.traits.needs_kind for setting in iter_settings(experiment) if not setting.is_default}
    needs |= {
        f"the limit {limit.name}": f"{limit.series} needs {Need.OWN_CLUSTER}" for limit in experiment.limits_that_need(Need.OWN_CLUSTER)
    }
    if reasons := [f"{name}: {why}" for name, why in needs.items() if why]:
        raise Refused(f"run {experiment.name} on an existing cluster", "; ".join(reasons), "run it without --context")


def _refuse_on_containers(experiment: Experiment) -> None:
    """Check that containers support the settings, and that the shipper and the components are valid.

    Raises:
        Refused: `agents` is set, the shipper has a mistake, or a component is missing, invalid or has no effect.
    """
    if experiment.agents is not None:
        raise Refused(
            f"run {experiment.agents} agents on containers",
            "`agents` only works in the simulator",
            "add --world sim, or use --set workload.pods=50",
        )
    if experiment.workload.deployment.path or experiment.workload.shipper_config:
        from lab.backends import shipper_input  # noqa: PLC0415  # It loads the Kubernetes client.

        shipper_input.config_warnings(experiment)
        shipper_input.deployment_of(experiment)
    for component in experiment.components:
        find_kustomization(component)
    if experiment.components:
        from lab.platform import components, overlays  # noqa: PLC0415  # They load the Kubernetes client.

        if components.can_render():  # Otherwise the run validates them, once it has fetched kubectl.
            components.validate(overlays.Overlay.from_experiment(experiment))
