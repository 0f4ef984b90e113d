"""The worlds in which an experiment can run: containers or the simulator. Checks what each of them supports."""

from pathlib import Path
from typing import TYPE_CHECKING, Any

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.adapters.clock import SystemClock
from lab.backends.judging import Judged
from lab.core.errors import Refused
from lab.core.paths import in_project
from lab.core.series import NOT_SIMULATED, statistic_of
from lab.experiments.consul import Consul
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import DEFAULT_RUNTIME
from lab.experiments.shipper import DEFAULT_SHIPPER
from lab.experiments.vault import DEFAULT_STORAGE
from lab.live.console import LabConsole
from lab.runner.folder import choose_folder
from lab.sim.chain.plan import Scenario

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget

KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
"""The names that kustomize accepts."""
PODS_MAX = 110
"""When all other nodes are lost, one takes them all. Source: the kubelet's default of maxPods."""
COMPILING_TAKES = "about half a minute"
"""Before the first simulation. Measured: 23 s on an idle virtual machine."""


def run(
    experiment: Experiment, world: str, out: Path | None, command: str, console: LabConsole, target: "RemoteTarget | None" = None
) -> Judged:
    """Run the experiment in a world that supports it, judge it and write the report.

    Args:
        experiment: checked with `refuse_unsupported`.
        world: kind or sim.
        out: folder of the run; None for `runs/UTC-name`.
        command: the command that repeats it, for the history.
        console: shows the progress.
        target: a team's cluster to use instead of this machine's.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    # Imported here, because each world needs packages that the other must not depend on.
    if world == "sim":
        from lab.backends import simulator  # noqa: PLC0415

        return simulator.run(experiment, out, console)
    from lab.backends.existing import runner as existing_runner  # noqa: PLC0415
    from lab.backends.existing.remote import deployed  # noqa: PLC0415
    from lab.backends.kind import runner  # noqa: PLC0415

    if target is None:
        return runner.run(experiment, out, command, console)
    choose_folder(experiment.name, out, Path("runs"), SystemClock())  # fail now, not after minutes
    with deployed(target, [experiment], console) as cluster:
        return existing_runner.run(cluster, experiment, out, command, console)


def print_plan(experiment: Experiment, console: LabConsole, target: "RemoteTarget | None" = None) -> None:
    """Print what a run on containers would do.

    Raises:
        Refused: it could not begin.
    """
    from lab.backends.existing import remote as visits  # noqa: PLC0415
    from lab.backends.kind import dry_run  # noqa: PLC0415

    if target:
        visits.print_plan(target, [experiment], console)
        return
    for line in dry_run.lines(experiment):
        console.line(line)


def refuse_unsupported(chosen: Experiment, world: str, *, of_a_team: bool = False) -> None:
    """Check that there is such a world, and that it supports the experiment; `of_a_team` for a cluster that the lab did not make.

    Raises:
        Refused: it does not.
    """
    if world not in ("kind", "sim"):
        allowed = '"kind" (containers on this machine) or "sim" (the simulator)'
        raise Refused(f"run {chosen.name}", f"world is {world!r}; allowed: {allowed}", 'world="sim"')
    if of_a_team and world == "sim":
        raise Refused("simulate a run on your cluster", "the simulator has only the lab's own nodes", "remove --context or --world sim")
    if chosen.workload.pods > PODS_MAX and not of_a_team:
        why = f"workload.pods is {chosen.workload.pods}; allowed on five nodes: 1 to {PODS_MAX}"
        raise Refused(f"run {chosen.name}", why, "on a larger cluster: --context NAME; in the simulator: --set agents=N")
    (_refuse_to_simulate if world == "sim" else _refuse_on_a_teams_cluster if of_a_team else _refuse_on_containers)(chosen)


def _refuse_to_simulate(chosen: Experiment) -> None:
    """Check that the simulator supports the settings.

    Raises:
        Refused: some need containers.
    """
    workload = chosen.workload
    wanted = {
        "consul": chosen.consul != Consul(),
        "remedies": bool(chosen.remedies),
        "components": any(sidecar_cores(component) is None for component in chosen.components),
        "neighbour.pods": chosen.neighbour.pods > 0,
        "workload.agents_per_pod": workload.agents_per_pod > 1,
        "workload.gossip_slowdown": workload.gossip_slowdown > 1,
        "workload.logging": not workload.logging,
        "workload.shipper": workload.shipper != DEFAULT_SHIPPER,
        "vault.storage": chosen.vault.storage != DEFAULT_STORAGE,
        "shape.runtime": chosen.shape.runtime != DEFAULT_RUNTIME,
    }
    if real := [field for field, there in wanted.items() if there]:
        knows = "the simulator only supports the default Consul, shipper, storage of Vault and container runtime, one agent per pod, one cluster, no remedies, and no components but a CPU limit on the logging sidecars"
        raise Refused(f"simulate {', '.join(real)}", knows, "run the same command without --world sim")
    if limit := next((limit for limit in chosen.limits if statistic_of(limit.series)[0] in NOT_SIMULATED), None):
        raise Refused(f"simulate the limit {limit.name}", f"the simulator has no {limit.series}", "remove the limit, or --world sim")
    Scenario(chosen)  # refuses faults without a model


def _refuse_on_a_teams_cluster(chosen: Experiment) -> None:
    """Check that a cluster that the lab did not make supports the experiment.

    Raises:
        Refused: it needs nodes that the lab may change.
    """
    _refuse_on_containers(chosen)
    needs = {
        **{act.name: act.only_on_kind for act in chosen.actions},
        "neighbour.pods": "it makes a second cluster" * bool(chosen.neighbour.pods),
        "consul.encryption": "its keys are kept for this machine's lab" * (chosen.consul.encryption != "off"),
        "shape.runtime": "it replaces the nodes" * (chosen.shape.runtime != DEFAULT_RUNTIME),
    }
    if reasons := [f"{name}: {why}" for name, why in needs.items() if why]:
        raise Refused(f"run {chosen.name} on a cluster that the lab did not make", "; ".join(reasons), "run it without --context")


def _refuse_on_containers(chosen: Experiment) -> None:
    """Check that containers support the settings, and that the given components exist.

    Raises:
        Refused: `agents` is set, or a folder of `components` has no kustomization.
    """
    if chosen.agents is not None:
        raise Refused(
            f"run {chosen.agents} agents on containers",
            "`agents` only works in the simulator",
            "add --world sim, or use --set workload.pods=50",
        )
    for component in chosen.components:
        _kustomization(component)


def sidecar_cores(component: str) -> float | None:
    """The CPU limit that a component sets on the logging sidecars, in cores. None if it changes anything else.

    Raises:
        Refused: its folder has no kustomization.
    """
    file = _kustomization(component)
    try:
        patches = [patch.get("patch") or (file.parent / patch["path"]).read_text(encoding="utf-8") for patch in _yaml(file)["patches"]]
        [limit] = [_yaml(patch) for patch in patches]
        cpu = limit["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["cpu"]
        only = set(_yaml(file)) <= {"apiVersion", "kind", "patches"} and limit == _limited(cpu)
        return (float(cpu[:-1]) / 1000 if str(cpu).endswith("m") else float(cpu)) if only else None
    except (OSError, ValueError, LookupError, TypeError, AttributeError, YAMLError):
        return None


def _limited(cpu: object) -> dict[str, Any]:
    container = {"name": "logger", "resources": {"limits": {"cpu": cpu}}}
    named = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app", "namespace": "lab"}}
    return {**named, "spec": {"template": {"spec": {"containers": [container]}}}}


def _yaml(source: Path | str) -> Any:
    return YAML(typ="safe", pure=True).load(source)


def _kustomization(component: str) -> Path:
    folder = in_project(component)
    if file := next((folder / name for name in KUSTOMIZATIONS if (folder / name).is_file()), None):
        return file
    raise Refused(
        f"use the component {component}",
        f"there is no {folder.resolve() / KUSTOMIZATIONS[0]}",
        "choose a folder with one of kind Component, such as manifests/mitigations/sidecar-limit",
    )
