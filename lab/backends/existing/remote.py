"""Implements the commands for an existing cluster: install after checks and consent, show the status, heal, and uninstall."""

import contextlib
import os
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.adapters import forwarder
from lab.adapters.clock import SystemClock
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import ScopedKube
from lab.backends.existing.plan import Plan, describe_plan, make_plan, print_checks, runs_users_shipper
from lab.clusters.existing import checks, egress, install
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import Installation, adapt_objects
from lab.clusters.kind import engine
from lab.clusters.kind.leftovers import LabInventory
from lab.core import paths
from lab.core.errors import LabError, Refused, Unavailable
from lab.core.image_names import parse_registry
from lab.core.ledger import Ledger
from lab.experiments.experiment import Experiment
from lab.images import auto, build, containers, pull, push, shippers
from lab.images.table import IMAGES, ON_REQUEST_IMAGES
from lab.images.target import engine_architecture
from lab.live.console import LabConsole
from lab.platform import overlays, reset
from lab.platform.health import read_health_quickly
from lab.platform.overlays import Overlay
from lab.runner import heal as healing
from lab.runner.lock import run_lock

COMMAND_WITHOUT_CONTEXT = re.compile(r"\blab (up|down|heal|status)\b(?! --| \(without --context)")
ALLOW_EGRESS_VARIABLE = "CASCADE_LAB_ALLOW_EGRESS"
"""Setting this variable to 1 equals `--allow-egress`, also for `lab.api` and the pytest plugin."""


@dataclass(frozen=True, slots=True)
class RemoteTarget:
    """Identifies the existing cluster that the user has chosen, and says how images get onto it.

    Args:
        context: the kubeconfig context of the cluster.
        registry: the registry with the images. If it is empty, the lab uses that of the current installation or of the last push.
        pull_secret: a file with the credentials for the registry.
        confirm: asks the user whether to continue with the plan.
        confirm_egress: asks the user whether to run their shipper although it can reach real brokers.
    """

    context: Context
    registry: str = ""
    pull_secret: Path | None = None
    confirm: Callable[[], bool] = lambda: True
    confirm_egress: Callable[[], bool] = lambda: False


@contextlib.contextmanager
def deployed(target: RemoteTarget, experiments: Sequence[Experiment], console: LabConsole, runs: int = 1) -> Iterator[ExistingCluster]:
    """Install the lab for these experiments, and uninstall it on exit unless it was installed before.

    Without experiments, this starts one workload pod and leaves the lab installed.

    Args:
        target: the cluster and the registry.
        experiments: the experiments that will run.
        console: shows the checks, the plan and the progress.
        runs: the maximum number of runs of each experiment.

    Raises:
        Refused: a check failed, or the plan was not confirmed; the cluster is unchanged. Or the user's shipper could reach real brokers,
            and that was not confirmed; the shipper was not started.
        LabError: the lab did not start, or could not be uninstalled.
    """
    wanted = [one for experiment in experiments for one in experiment.workload.shippers if shippers.has_stock_image(one)]
    if wanted and engine.find_running_engine():
        shippers.ensure_shipper_images(console, wanted)
    with connect(target.context, console) as kube:
        plan = _show_plan(kube, target, experiments, console, runs)
        if taken := [port for port in ExistingCluster.endpoints.services if not forwarder.is_port_free(port)]:
            advice = "stop that program; if it is the local kind cluster: lab down (without --context)"
            raise Refused(f"use the port {taken[0]} of 127.0.0.1", "another lab or program on this machine listens there", advice)
        if not target.confirm():
            raise Refused("continue", "the plan was not confirmed; nothing was changed", "confirm it in a terminal, or add --yes")
        target.context.state.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.closing(ExistingCluster(target.context, plan.installation)) as cluster, contextlib.ExitStack() as cleanup:
            if install.find_installation(kube) is None:
                cleanup.callback(_uninstall, cluster, console)
            _install(cluster, kube, plan, console)
            if any(map(runs_users_shipper, experiments)):
                _require_blocked_egress(cluster, kube, plan, target, console)
            overlay = Overlay.from_experiment(experiments[0]) if experiments else Overlay()
            if not install.has_platform(kube):  # A reset expects the platform's objects to exist.
                cluster.delete_tallies()
                overlays.apply_overlay(overlay, kube, cluster.apply)
                cluster.mark_pristine(0)
            with cluster.forward_ports():
                if not experiments:
                    reset.reset_platform(cluster, kube, console, 1, overlay)
                    cluster.mark_pristine(1)
                    cleanup.pop_all()
                yield cluster


def without_unavailable_shippers(experiment: Experiment, console: LabConsole) -> Experiment:
    """Leave out the compared shippers whose image this machine cannot push. Without Docker, assume that the registry has all images."""
    if experiment.workload.compared_shippers and engine.find_running_engine():
        experiment, left_out = shippers.without_unavailable_shippers(console, experiment)
        for line in left_out:
            console.text(line)
    return experiment


def print_plan(target: RemoteTarget, experiments: Sequence[Experiment], console: LabConsole, runs: int = 1) -> None:
    """Print the checks and the plan for at most `runs` runs of each experiment, and change nothing.

    Raises:
        Refused: a check failed.
    """
    with connect(target.context, console) as kube:
        _show_plan(kube, target, experiments, console, runs)


def status(context: Context, console: LabConsole) -> LabInventory:
    """Return what the lab has on the cluster, and change nothing."""
    with connect(context, console) as kube:
        is_installed, objects = install.find_installation(kube) is not None, install.owned_objects(kube)
        health = read_health_quickly(lambda: contextlib.nullcontext(kube)) if is_installed else None
    faults = [entry.fault for entry in Ledger(context.state / paths.FAULT_LEDGER_FILE.name).open_entries()]
    return LabInventory([context.name] if is_installed else [], faults, [] if is_installed else objects, health)


def heal(context: Context, console: LabConsole) -> list[str]:
    """Heal the faults that a killed run has left, and return their names.

    Raises:
        Refused: a run is active.
        NotHealed: a fault is still active.
    """
    with connect(context, console) as kube:
        if (installation := install.find_installation(kube)) is None:
            return []
        with contextlib.closing(ExistingCluster(context, installation)) as cluster, _hold_run_lock(cluster):
            install.await_agents(console, cluster)
            return healing.claim_and_heal(Ledger(context.state / paths.FAULT_LEDGER_FILE.name), cluster)


def down(context: Context, console: LabConsole) -> None:
    """Uninstall the lab from the cluster. Its faults end with its pods.

    Raises:
        Refused: a run is active.
        Aborted: an object still exists; the message names it.
    """
    with connect(context, console), contextlib.closing(ExistingCluster(context, Installation("", ""))) as cluster:
        _uninstall(cluster, console)


def push_images(console: LabConsole, registry: str) -> None:
    """Get the images that an existing cluster needs, and push them together with those that were built on request.

    Raises:
        LabError: an image could not be built, pulled or pushed.
    """
    registry = parse_registry(registry)
    engine.ensure_engine(console)
    console.text(
        f"The images are for linux/{engine_architecture()}, like this Docker. For other nodes, push from a machine of their architecture."
    )
    auto.ensure_images(console, registry=pull.mirror())
    build.build_missing(console, build.parts_for_existing_cluster())
    tags = [image.tag for image in (*IMAGES, *ON_REQUEST_IMAGES) if image.on not in ("build", "node")]
    push.push_tags(console, registry, [*filter(containers.image_id, tags), *shippers.stock_images_to_push(console)])


@contextlib.contextmanager
def connect(context: Context, console: LabConsole) -> Iterator[ScopedKube]:
    """Open the cluster's API. Add the context to the commands that errors suggest, which would otherwise act on the kind cluster."""
    console.text(f"context {context.name}: {context.server}")
    try:
        with contextlib.closing(ScopedKube(context)) as kube:
            yield kube
    except LabError as error:
        error.next_step = COMMAND_WITHOUT_CONTEXT.sub(lambda command: f"{command[0]} {context.options}", error.next_step)
        error.next_step = error.next_step or f"kubectl {context.options} get nodes"
        raise


def _show_plan(kube: ScopedKube, target: RemoteTarget, experiments: Sequence[Experiment], console: LabConsole, runs: int) -> Plan:
    plan = make_plan(kube, f"kubectl {target.context.options}", target.registry, target.pull_secret, experiments, console)
    for line in describe_plan(plan, experiments, runs):
        console.text(line)
    return plan


def _install(cluster: ExistingCluster, kube: ScopedKube, plan: Plan, console: LabConsole) -> None:
    with _hold_run_lock(cluster):
        registry = plan.installation.registry
        if install.find_installation(kube):
            with contextlib.suppress(Unavailable):  # Agents that do not answer are applied again below.
                cluster.nodes.acquire_client_lock()  # This fails if a run on another machine is active, which must not lose its pods.
        install.ensure_namespace(console, kube, plan.installation)
        print_checks(console, [checks.check_admission(kube, adapt_objects(plan.objects, plan.installation))])
        push.push_tags(console, registry, plan.tags_to_push)
        cluster.installation = replace(
            plan.installation, digests={tag: image.digest for tag, image in push.pushed_images(registry).items()}
        )
        install.install(console, cluster, plan.pull_secret)
        cluster.nodes.acquire_client_lock()
    for line in _describe_cpu_left(cluster):
        console.text(line)


def _require_blocked_egress(cluster: ExistingCluster, kube: ScopedKube, plan: Plan, target: RemoteTarget, console: LabConsole) -> None:
    """Check that the user's shipper cannot reach real brokers, or else ask for a confirmation. `--yes` covers only the plan.

    Raises:
        Refused: it may reach them, and the user has not accepted that.
    """
    reason = checks.why_policy_is_bypassed(plan.objects) or egress.why_egress_is_open(console, cluster, kube)
    if reason is None:
        print_checks(console, [checks.Check("egress", "the NetworkPolicy is enforced, so your shipper cannot reach real brokers")])
        return
    console.text(f"warning: {reason}, so your shipper's config can reach real brokers and write the lab's lines to them")
    if os.environ.get(ALLOW_EGRESS_VARIABLE) != "1" and not target.confirm_egress():
        advice = f"run without --context; or, if the config names no real broker, add --allow-egress or set {ALLOW_EGRESS_VARIABLE}=1"
        raise Refused("start your shipper", f"it could reach real brokers, because {reason}", advice)


def _describe_cpu_left(cluster: ExistingCluster) -> Iterator[str]:
    """Yield lines that say how much CPU the kubelet and the runtime keep on each app node under full load."""
    yield "when pods want all CPU, kubelet and runtime keep"
    groups: dict[tuple[float, float], list[str]] = {}
    for node, left in cluster.cpu_left().items():
        groups.setdefault((left["kept_cores"], left["cores"]), []).append(node)
    for (kept_cores, cores), nodes in sorted(groups.items()):
        yield f"  {kept_cores:.3g} of {cores:g} cores on {', '.join(nodes)}"
    yield "  CPU starvation takes a node down only if they need more than that; the report compares it with what they use"


def _uninstall(cluster: ExistingCluster, console: LabConsole) -> None:
    cluster.state.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _hold_run_lock(cluster):
        for warning in install.uninstall(console, cluster):
            console.text(f"warning: {warning}")
    shutil.rmtree(cluster.state, ignore_errors=True)


def _hold_run_lock(cluster: ExistingCluster) -> contextlib.AbstractContextManager[object]:
    return run_lock(cluster.state / paths.LOCK.name, SystemClock())
