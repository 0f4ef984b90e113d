"""Describes what a run on kind would do, for `lab run --dry-run`.

The plan comes from the same steps, probes and timeline that a real run follows. They get a stand-in
for the cluster, which refuses every request, so a dry run changes nothing and needs no lab.
"""

import json
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NoReturn, get_args

from lab.adapters.clock import SystemClock
from lab.adapters.kube import Kube
from lab.backends import observation, time_lapse
from lab.backends.kind import prepare
from lab.backends.own_shipper import OwnShipper
from lab.clusters.kind import config
from lab.core import paths, screen
from lab.core.errors import Command, LabError
from lab.core.formatting import number, pluralize
from lab.core.nodes import Nodes
from lab.experiments.experiment import Experiment
from lab.experiments.hypothesis import limit_plan_lines
from lab.experiments.runbook import describe_trigger
from lab.faults.fault import Fault
from lab.faults.reach import ClusterSize
from lab.live.console import LabConsole
from lab.platform import components, overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.table import standard_probes, standard_watches
from lab.runner.injection import undo_commands
from lab.runner.injector import WATCHDOG_GRACE_S
from lab.runner.timeline import BacklogStep, TimelineStep, timeline, timeline_end_s
from lab.sizing.corrections import needs_calibration
from lab.workload.locust import locust_argv
from lab.workload.settings import LoadSettings, locust_environment

EXAMPLE_RUN_FOLDER = Path("runs/UTC-NAME")


class _Detail(str):
    """Marks a line of the plan that only `--verbose` prints."""

    __slots__ = ()


class _OfflineTransport:
    """Stands in for the connections to the API server and the node agent."""

    def request(self, *args: Any, **_: Any) -> NoReturn:
        raise LabError(f"plan a run without a cluster ({args})", "a bug in the lab", "report it")

    def close(self) -> None:
        pass


def print_plan(experiment: Experiment, console: LabConsole, own_shipper: OwnShipper | None) -> None:
    """Print the plan on one screen, or with `--verbose` also its commands, images and probes."""
    lines = list(plan_lines(experiment, own_shipper))
    if console.verbose:
        console.line(*lines)
        return

    wrapped = []
    for line in lines:
        if not isinstance(line, _Detail):
            wrapped += screen.wrap(line, hang=4, columns=console.columns)
    console.line(*screen.first_lines(wrapped, screen.LINES - 4, indent=""))
    console.line(
        "Next: remove --dry-run to run it, or add --verbose for the commands, images and probes."
    )


def plan_lines(experiment: Experiment, own_shipper: OwnShipper | None = None) -> Iterator[str]:
    """Yield all lines of the plan, including the details."""
    cluster = _offline_cluster(experiment)

    yield "# This is only printed. Times are in seconds after the steady phase begins."
    for line in f"{experiment.name}: {experiment.title}".splitlines():
        yield f"# {line}"

    yield from limit_plan_lines(experiment)
    if own_shipper:
        yield from own_shipper.plan_lines
    for sentence in time_lapse.real_time_differences(experiment, own_shipper):
        yield f"warning: {sentence}"
    if needs_calibration(experiment):
        yield (
            "measure what a log line costs, unless that is known; "
            "the backlog follows from it, and over 10 pods run only if they fit"
        )

    yield from _cluster_lines(experiment)
    yield from _preparation_lines(experiment, cluster)
    yield from _probe_lines(experiment, cluster)
    yield from _phase_lines(experiment, cluster)
    yield from _response_lines(experiment)
    yield (
        f"heal everything, and check it; write history, verdict and report in {EXAMPLE_RUN_FOLDER}"
    )


def _offline_cluster(experiment: Experiment) -> PlatformCluster:
    """Return a cluster with the nodes and ports that the run would have, but no connection."""
    layout = experiment.clusters
    configs = config.group_configs(layout) if layout.count > 1 else [config.main_config()]
    if app_nodes := experiment.workload.app_nodes:
        configs = [configs[0].with_app_nodes(app_nodes)]

    roles = dict(configs[0].roles)
    for further in configs[1:]:
        roles |= further.roles

    nodes = Nodes(_OfflineTransport().request, lambda: {name: name for name in roles})
    cluster = PlatformCluster(configs[0].name, paths.KUBECONFIG, roles, nodes, SystemClock())
    # The plan needs no keys, and those of a running lab may be another user's.
    cluster.state = EXAMPLE_RUN_FOLDER

    further_with_pods = configs[1 : layout.count_with_pods]
    further_apps = tuple(further.ports[config.APP_NODE_PORT] for further in further_with_pods)
    cluster.endpoints = replace(cluster.endpoints, further_apps=further_apps)
    return cluster


def _cluster_lines(experiment: Experiment) -> Iterator[str]:
    pods = pluralize(experiment.workload.pods, "pod")
    if experiment.shape.capped:
        caps = f"capped at {experiment.shape.cap_multiple:g} times its steady use"
    else:
        caps = "not capped"
    yield f"run {pods} (workload.pods); the CPU of each app node is {caps} (shape.capped)"
    if members := experiment.rest_of_pool.members:
        yield (
            f"start a stand-in for the rest of the gossip pool: up to {members:,} members come and "
            "go while replacements of evicted pods wait (rest_of_pool); it ends with the run"
        )

    layout = experiment.clusters
    if layout.count > 1:
        yield (
            f"remove the lab's cluster, and create {layout.count} clusters until the run is over, "
            "each with its own gossip pool:"
        )
        pods_each = _pods_per_cluster(experiment)
        for ordinal, app_nodes in enumerate(layout.app_nodes_per_cluster, 1):
            if app_nodes:
                yield f"    cluster {ordinal}: {app_nodes} app nodes, {pods_each} pods"
            else:
                yield f"    cluster {ordinal}: only a control plane"

    neighbour = experiment.neighbour
    if neighbour.pods:
        spare_cpu = "no CPU to spare" if neighbour.tight else f"{neighbour.cap_cores:g} cores"
        yield (
            f"create {neighbour.clusters} neighbour cluster(s) until the run is over: "
            f"{neighbour.pods} pods each, {neighbour.pool} gossip pool, {spare_cpu}"
        )


def _pods_per_cluster(experiment: Experiment) -> int:
    return experiment.workload.pods // experiment.clusters.count_with_pods


def _preparation_lines(experiment: Experiment, cluster: PlatformCluster) -> Iterator[str]:
    overlay = Overlay.from_experiment(experiment)
    yield from _image_lines(overlay)

    apply_command = f"kubectl apply --server-side --force-conflicts -k {overlays.FOLDER}"
    yield _Detail(f"{apply_command}  # its kustomization.yaml:")
    manifests = paths.project() / "manifests"
    pods_each = _pods_per_cluster(experiment)
    kustomization = overlays.kustomization(overlay, manifests, overlays.FOLDER, pods_each)
    for line in json.dumps(kustomization, indent=1).splitlines():
        yield _Detail(f"    {line}")

    if overlay.cpu_request_share:
        share_of_node = overlay.cpu_request_share * len(cluster.app_nodes)
        yield f"also let each pod request {share_of_node:.1%} of a node's allocatable CPU"

    flags = [f"--{name}={value:g}" for name, value in experiment.kubernetes.eviction_flags.items()]
    yield _Detail(f"kube-controller-manager gets {' '.join(flags)}")
    for ordinal, step in enumerate(prepare.steps_for(experiment), 1):
        yield _Detail(f"step {ordinal}: {step.title}")


def _image_lines(overlay: Overlay) -> Iterator[str]:
    """Yield a line for each image that the pods need, with its source."""
    if not components.can_render():
        yield (
            "the images are not listed, because kubectl is missing to render the manifests; "
            "get it with: " + Command("lab images ensure")
        )
        return

    user_images = components.user_images(overlay)
    roles_by_tag = prepare.images_to_load(overlay)
    components.require_local_images(overlay)

    for image in components.images(components.render(overlay)):
        if image not in roles_by_tag:
            yield _Detail(f"image {image}: part of the lab's node images")
            continue

        if image in user_images or not image.startswith("cascade-lab/"):
            source = "yours, must be in the local Docker"
        else:
            source = "built by the lab if it is missing"
        roles = " and ".join(roles_by_tag[image])
        yield f"image {image}: {source}; loaded into the {roles} nodes that lack it"


def _probe_lines(experiment: Experiment, cluster: PlatformCluster) -> Iterator[str]:
    # Only running pods would show whether a component replaces the shipper.
    without_components = experiment.model_copy(update={"components": []})
    context = observation.probe_context(without_components, cluster, Kube(_OfflineTransport()))

    if experiment.clusters.count > 1:
        probes = group_probes([context])
        watches = group_watches([context] * experiment.clusters.count_with_pods)
    else:
        probes = standard_probes(context)
        watches = standard_watches(context)

    for probe in probes:
        timing = f"asks every {probe.interval_s:g} s, waits at most {probe.timeout_s:g} s"
        yield _Detail(f"probe {probe.name}: {timing}")
    yield _Detail("watches: " + ", ".join(watch.name for watch in watches))


def _phase_lines(experiment: Experiment, cluster: PlatformCluster) -> Iterator[str]:
    yield "0 s: phase steady"
    run_s = experiment.steady_s + timeline_end_s(experiment)
    yield _load_command_line(experiment, cluster, "steady", run_s)
    if experiment.shape.capped:
        yield (
            f"    adjust the CPU caps until they fit for {experiment.steady_s:g} s; "
            "this delays all later times by about a minute"
        )

    for step in timeline(experiment):
        yield from _step_lines(step, experiment, cluster)


def _step_lines(
    step: TimelineStep, experiment: Experiment, cluster: PlatformCluster
) -> Iterator[str]:
    when = f"{experiment.steady_s + step.at_s:g} s:"
    if step.kind == "begin-phase":
        yield f"{when} phase {step.name}"
    elif step.kind == "start-burst":
        yield f"{when} send a synthetic log burst for {experiment.flood_s:g} s"
        yield _load_command_line(experiment, cluster, "flood", experiment.flood_s)
    elif step.kind in get_args(BacklogStep):
        yield f"{when} {_describe_backlog_step(experiment, step.name)}"
    elif step.fault_index is not None:
        fault = experiment.faults[step.fault_index]
        if step.kind == "inject":
            yield from _injection_lines(when, fault, experiment, cluster)
        else:
            yield _undo_line(f"{when} heal {fault.name}", fault)


def _injection_lines(
    when: str, fault: Fault, experiment: Experiment, cluster: PlatformCluster
) -> Iterator[str]:
    """Yield what a fault affects, and how the node agent undoes it."""
    workload = experiment.workload
    size = ClusterSize(len(cluster.app_nodes), workload.pods, workload.agents_per_pod)
    injected = f"{fault.name} once" if fault.is_single_act else fault.name
    yield f"{when} inject {injected}, which affects at most {fault.blast_radius_on(size)}"

    amounts = fault.describe_amounts()
    if amounts:
        yield f"    with {amounts}"

    deadline_s = experiment.steady_s + fault.heal_at_s + WATCHDOG_GRACE_S
    yield _undo_line(f"    undone by the node agent at {deadline_s:g} s at the latest", fault)
    for command in undo_commands(fault, cluster):
        yield _Detail(f"    {json.dumps(command)}")


def _undo_line(line: str, fault: Fault) -> str:
    """Make the line a detail if the fault acts once, because its heal repairs nothing."""
    return _Detail(line) if fault.is_single_act else line


def _describe_backlog_step(experiment: Experiment, state: str) -> str:
    if state == "write" and experiment.time_lapse:
        lines = experiment.time_lapse.extra_lines
        disk = number(time_lapse.disk_bytes(experiment), "B")
        return (
            f"lift the caps, and make the pods write {lines:,} extra log lines, "
            f"which need up to {disk} of disk"
        )
    if state == "rest":
        return "end the writing, and set the caps again"
    return "count the log lines that the pods have written"


def _load_command_line(
    experiment: Experiment, cluster: PlatformCluster, profile: str, duration_s: float
) -> str:
    """Return the command that sends the load, without this machine's folders."""
    workload = experiment.workload
    settings = LoadSettings.for_workload(workload, EXAMPLE_RUN_FOLDER, 0.0, cluster.endpoints)
    environment = locust_environment(settings, duration_s)
    variables = [f"{name}={shlex.quote(value)}" for name, value in environment.items()]

    _, script, *arguments = locust_argv(profile, settings.app_url)
    command = shlex.join(["python", script.removeprefix(f"{paths.project()}/"), *arguments])
    return _Detail("    " + " ".join([*variables, command]))


def _response_lines(experiment: Experiment) -> Iterator[str]:
    """Yield when the run ends early, and the steps of its runbook."""
    if experiment.stop_early and experiment.expected.links:
        yield (
            "end the recovery phase a minute after the last expected link, once link 10 is decided"
        )
    elif experiment.stop_early:
        yield (
            "end the recovery phase once it is as long as in the run that it is compared with, "
            "and the platform has been calm for a minute"
        )

    for index, step in enumerate(experiment.runbook):
        when = f"{step.wait_s:g} s after {describe_trigger(step, index)}"
        if step.for_s is None:
            yield f"{when}: {step.action}, which is undone at the end of the run"
        else:
            yield f"{when}: {step.action}, which is undone from {step.for_s:g} s later"
