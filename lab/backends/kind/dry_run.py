"""Describes what a run will do, for `lab run --dry-run`, from the same data that the runner follows."""

import json
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NoReturn

from lab.adapters.clock import SystemClock
from lab.adapters.kube import Kube
from lab.backends import observation, time_lapse
from lab.backends.kind import prepare
from lab.backends.shipper_input import deployment_of, shipper_plan_lines
from lab.clusters.kind import config
from lab.core import paths, screen
from lab.core.errors import LabError
from lab.core.formatting import number, pluralize
from lab.core.nodes import Nodes
from lab.experiments.experiment import Experiment
from lab.experiments.hypothesis import limit_plan_lines
from lab.experiments.runbook import describe_trigger
from lab.faults.fault import Action, Fault
from lab.faults.reach import ClusterSize
from lab.live.console import LabConsole
from lab.platform import components, overlays
from lab.platform.cluster import PlatformCluster
from lab.platform.overlays import Overlay
from lab.probes.cluster_group import group_probes, group_watches
from lab.probes.table import standard_probes, standard_watches
from lab.runner.injector import WATCHDOG_GRACE_S, undo_commands
from lab.runner.timeline import timeline, timeline_end_s
from lab.sizing.corrections import needs_calibration
from lab.workload.locust import LoadSettings, locust_argv, locust_environment

EXAMPLE_RUN_FOLDER = Path("runs/UTC-NAME")
_AFTER_LAST_LINK = "a minute after the last expected link, once link 10 is decided"
_WHEN_CALM = "once it is as long as in the run that it is compared with, and the platform has been calm for a minute"


class _Detail(str):
    """Marks a line of the plan that only `--verbose` prints."""

    __slots__ = ()


def print_plan(experiment: Experiment, console: LabConsole) -> None:
    """Print the plan on one screen, or with `--verbose` also its commands, images and probes."""
    lines = list(plan_lines(experiment))
    if console.verbose:
        console.line(*lines)
        return
    shown = [part for line in lines if not isinstance(line, _Detail) for part in screen.wrap(line, 4, console.columns)]
    console.line(*screen.first_lines(shown, screen.LINES - 4, ""))
    console.line("Next: remove --dry-run to run it, or add --verbose for the commands, images and probes.")


def plan_lines(experiment: Experiment) -> Iterator[str]:
    """Yield the plan of a run on containers. This changes nothing and needs no cluster."""
    layout = experiment.clusters
    configs = config.group_configs(layout) if layout.count > 1 else [config.main_config()]
    roles = {node: role for each in configs for node, role in each.roles.items()}
    nodes = Nodes(_OfflineTransport().request, lambda: {name: name for name in roles})
    cluster = PlatformCluster(configs[0].name, paths.KUBECONFIG, roles, nodes, SystemClock())
    cluster.state = EXAMPLE_RUN_FOLDER  # The plan needs no keys, and those of a running lab may be another user's.
    further_apps = tuple(each.ports[config.APP_NODE_PORT] for each in configs[1 : layout.count_with_pods])
    cluster.endpoints = replace(cluster.endpoints, further_apps=further_apps)
    yield "# This is only printed. Times are in seconds after the steady phase begins."
    yield from (f"# {line}" for line in f"{experiment.name}: {experiment.title}".splitlines())
    yield from limit_plan_lines(experiment)
    yield from shipper_plan_lines(experiment)
    yield from (f"warning: {sentence}" for sentence in time_lapse.real_time_differences(experiment, deployment_of(experiment)))
    if needs_calibration(experiment):
        yield "measure what a log line costs, unless that is known; the backlog follows from it, and over 10 pods run only if they fit"
    yield from _platform_lines(experiment, cluster)
    unchanged = experiment.model_copy(update={"components": []})  # Only running pods show whether a component replaces the shipper.
    context = observation.probe_context(unchanged, cluster, Kube(_OfflineTransport()))
    for probe in group_probes([context]) if layout.count > 1 else standard_probes(context):
        yield _Detail(f"probe {probe.name}: asks every {probe.interval_s:g} s, waits at most {probe.timeout_s:g} s")
    watches = group_watches([context] * layout.count_with_pods) if layout.count > 1 else standard_watches(context)
    yield _Detail(f"watches: {', '.join(watch.name for watch in watches)}")
    yield from _phase_lines(experiment, cluster)
    yield f"heal everything, and check it; write history, verdict and report in {EXAMPLE_RUN_FOLDER}"


class _OfflineTransport:
    """Stands in for the transports to the API server and the node agent, and refuses every request."""

    def request(self, *args: Any, **_: Any) -> NoReturn:
        raise LabError(f"plan a run without a cluster ({args})", "a bug in the lab", "report it")

    def close(self) -> None:
        pass


def _platform_lines(experiment: Experiment, cluster: PlatformCluster) -> Iterator[str]:
    overlay, neighbour, layout = Overlay.from_experiment(experiment), experiment.neighbour, experiment.clusters
    pods_each = experiment.workload.pods // layout.count_with_pods
    caps = f"capped at {experiment.shape.cap_multiple:g} times its steady use" if experiment.shape.capped else "not capped"
    yield f"run {pluralize(experiment.workload.pods, 'pod')} (workload.pods); the CPU of each app node is {caps} (shape.capped)"
    if layout.count > 1:
        yield f"remove the lab's cluster, and create {layout.count} clusters until the run is over, each with its own gossip pool:"
        for ordinal, app_nodes in enumerate(layout.app_nodes_per_cluster, 1):
            yield f"    cluster {ordinal}: {f'{app_nodes} app nodes, {pods_each} pods' if app_nodes else 'only a control plane'}"
    if neighbour.pods:
        each = f"{neighbour.pods} pods each, {neighbour.pool} gossip pool"
        yield f"create {neighbour.clusters} neighbour cluster(s) until the run is over: {each}"
    yield from _image_lines(overlay)
    yield _Detail(f"kubectl apply --server-side --force-conflicts -k {overlays.FOLDER}  # its kustomization.yaml:")
    manifests = overlays.kustomization(overlay, paths.project() / "manifests", overlays.FOLDER, pods_each)
    yield from (_Detail(f"    {line}") for line in json.dumps(manifests, indent=1).splitlines())
    if overlay.cpu_request_share:
        yield f"also let each pod request {overlay.cpu_request_share * len(cluster.app_nodes):.1%} of a node's allocatable CPU"
    flags = " ".join(f"--{name}={value:g}" for name, value in experiment.kubernetes.eviction_flags.items())
    yield _Detail(f"kube-controller-manager gets {flags}")
    yield from (_Detail(f"step {ordinal}: {step.title}") for ordinal, step in enumerate(prepare.steps_for(experiment), 1))


def _image_lines(overlay: Overlay) -> Iterator[str]:
    """Yield a line for each image that the pods need, with its source."""
    if not components.can_render():
        yield "the images are not listed, because kubectl is missing to render the manifests; get it with: lab images ensure"
        return
    user_images, to_load = components.user_images(overlay), prepare.images_to_load(overlay)
    components.require_local_images(overlay)
    for image in components.images(components.render(overlay)):
        if image not in to_load:
            yield _Detail(f"image {image}: part of the lab's node images")
            continue
        source = (
            "yours, must be in the local Docker"
            if image in user_images or not image.startswith("cascade-lab/")
            else "built by the lab if it is missing"
        )
        yield f"image {image}: {source}; loaded into the {' and '.join(to_load[image])} nodes that lack it"


def _phase_lines(experiment: Experiment, cluster: PlatformCluster) -> Iterator[str]:
    """Yield the steps of the timeline, with what each fault affects and how the node agent undoes it."""
    yield "0 s: phase steady"
    yield _Detail(f"    {_load_command(experiment, cluster, 'steady', experiment.steady_s + timeline_end_s(experiment))}")
    if experiment.shape.capped:
        yield f"    adjust the CPU caps until they fit for {experiment.steady_s:g} s; this delays all later times by about a minute"
    for step in timeline(experiment):
        at = f"{experiment.steady_s + step.at_s:g} s:"
        if step.action == "begin-phase":
            yield f"{at} phase {step.name}"
        elif step.action == "flood":
            yield f"{at} send a synthetic log burst for {experiment.flood_s:g} s"
            yield _Detail(f"    {_load_command(experiment, cluster, 'flood', experiment.flood_s)}")
        elif step.action == "backlog":
            yield f"{at} {_describe_backlog_step(experiment, step.name)}"
        elif step.fault is not None:
            action = experiment.actions[step.fault]
            if step.action == "inject":
                yield from _injection_lines(at, experiment, action, cluster)
            else:
                yield _undo_line(f"{at} heal {action.name}", action)
    if experiment.stop_early:
        yield f"end the recovery phase {_AFTER_LAST_LINK if experiment.expected.links else _WHEN_CALM}"
    for place, planned in enumerate(experiment.runbook):
        lasting = "at the end of the run" if planned.for_s is None else f"from {planned.for_s:g} s later"
        yield f"{planned.wait_s:g} s after {describe_trigger(planned, place)}: {planned.action}, which is undone {lasting}"


def _injection_lines(at: str, experiment: Experiment, action: Action, cluster: PlatformCluster) -> Iterator[str]:
    size = ClusterSize(len(cluster.app_nodes), experiment.workload.pods, experiment.workload.agents_per_pod)
    yield f"{at} inject {action.name}{' once' if action.is_single_act else ''}, which affects at most {action.blast_radius_on(size)}"
    if amounts := action.describe_amounts():
        yield f"    with {amounts}"
    if isinstance(action, Fault):
        deadline_s = experiment.steady_s + action.heal_at_s + WATCHDOG_GRACE_S
        yield _undo_line(f"    undone by the node agent at {deadline_s:g} s at the latest", action)
        yield from (_Detail(f"    {json.dumps(command)}") for command in undo_commands(action, cluster))


def _undo_line(line: str, action: Action) -> str:
    """Make the line a detail if the action acts once, because its heal repairs nothing."""
    return _Detail(line) if action.is_single_act else line


def _describe_backlog_step(experiment: Experiment, state: str) -> str:
    if state == "write" and (lapse := experiment.time_lapse):
        disk = number(time_lapse.disk_bytes(experiment), "B")
        return f"lift the caps, and make the pods write {lapse.extra_lines:,} extra log lines, which need up to {disk} of disk"
    return "end the writing, and set the caps again" if state == "rest" else "count the log lines that the pods have written"


def _load_command(experiment: Experiment, cluster: PlatformCluster, profile: str, duration_s: float) -> str:
    """Return the command that sends the load, without this machine's folders."""
    settings = LoadSettings.for_workload(experiment.workload, EXAMPLE_RUN_FOLDER, 0.0, cluster.endpoints)
    variables = [f"{name}={shlex.quote(value)}" for name, value in locust_environment(settings, duration_s).items()]
    _, program, *rest = locust_argv(profile, settings.host)
    return " ".join([*variables, shlex.join(["python", program.removeprefix(f"{paths.project()}/"), *rest])])
