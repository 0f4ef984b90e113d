"""Implements the commands for an existing cluster: install, status, heal, down and images push.

The cluster belongs to the user, so the lab changes nothing until its checks have passed and the
user has confirmed the plan. A run that has to install the lab also uninstalls it again.
"""

import os
import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import (
    AbstractContextManager,
    ExitStack,
    closing,
    contextmanager,
    nullcontext,
    suppress,
)
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from lab.adapters import forwarder
from lab.adapters.clock import SystemClock
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import ScopedKube
from lab.backends.existing.plan import (
    InstallationPlan,
    describe_plan,
    make_plan,
    print_checks,
    runs_users_shipper,
)
from lab.clusters.existing import checks, egress, install
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import Installation, adapt_objects
from lab.clusters.kind import engine
from lab.clusters.kind.leftovers import LabInventory
from lab.core import paths
from lab.core.errors import Command, LabError, Refused, Unavailable, edit_message
from lab.core.image_names import parse_registry
from lab.core.ledger import Ledger
from lab.experiments.experiment import Experiment
from lab.images import auto, build, containers, pull, push, shippers
from lab.images.table import IMAGES, ON_REQUEST_IMAGES
from lab.images.target import engine_architecture
from lab.live.console import LabConsole
from lab.logs.table import Shipper
from lab.platform import overlays, reset
from lab.platform.health import read_health_quickly
from lab.platform.overlays import Overlay
from lab.runner.heal import claim_and_heal
from lab.runner.lock import run_lock

COMMAND_WITHOUT_CONTEXT = re.compile(r"\blab (up|down|heal|status)\b(?! --| \(without --context)")
"""This matches a command in an error's advice that would act on the kind cluster by mistake."""

ALLOW_EGRESS_VARIABLE = "CASCADE_LAB_ALLOW_EGRESS"
"""Setting this variable to 1 equals `--allow-egress`, also for `lab.api` and the pytest plugin."""


@dataclass(frozen=True, slots=True)
class RemoteTarget:
    """Identifies the existing cluster that the user has chosen, and says how images get onto it.

    Args:
        context: the kubeconfig context of the cluster.
        registry: has the images. The default is that of the installation, or of the last push.
        pull_secret: a file with the credentials for the registry.
        confirm: asks the user whether to continue with the plan.
        confirm_egress: asks whether to run the user's shipper although it can reach real brokers.
    """

    context: Context
    registry: str = ""
    pull_secret: Path | None = None
    confirm: Callable[[], bool] = lambda: True
    confirm_egress: Callable[[], bool] = lambda: False


@contextmanager
def deployed(
    target: RemoteTarget, experiments: Sequence[Experiment], console: LabConsole, runs: int = 1
) -> Iterator[ExistingCluster]:
    """Install the lab for the block, and uninstall it afterwards unless it was installed before.

    Args:
        target: the cluster and the registry.
        experiments: the experiments that will run. Without any, as for `lab up`, one workload pod
            is started and the lab stays installed.
        console: shows the checks, the plan and the progress.
        runs: the maximum number of runs of each experiment.

    Raises:
        Refused: a check failed or the plan was not confirmed, and the cluster is unchanged. Or the
            user did not accept that their shipper could reach real brokers, and it was not started.
        LabError: the lab did not start, or could not be uninstalled.
    """
    _ensure_stock_images(experiments, console)

    with connect(target.context, console) as kube:
        plan = _show_plan(kube, target, experiments, console, runs)
        _require_free_ports()
        if not target.confirm():
            cause = "the plan was not confirmed; nothing was changed"
            raise Refused("continue", cause, "confirm it in a terminal, or add --yes")

        target.context.state.mkdir(mode=0o700, parents=True, exist_ok=True)
        cluster = ExistingCluster(target.context, plan.installation)
        with closing(cluster), ExitStack() as cleanup:
            if install.find_installation(kube) is None:
                cleanup.callback(_uninstall, cluster, console)
            _install(cluster, kube, plan, console)
            if any(runs_users_shipper(experiment) for experiment in experiments):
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
                    cleanup.pop_all()  # The lab stays installed.
                yield cluster


def without_unavailable_shippers(experiment: Experiment, console: LabConsole) -> Experiment:
    """Leave out the compared shippers whose image this machine cannot push, and say so."""
    # Without Docker, assume that the registry has all images.
    if not experiment.workload.compared_shippers or not engine.find_running_engine():
        return experiment

    experiment, notices = shippers.without_unavailable_shippers(console, experiment)
    for notice in notices:
        console.text(notice)
    return experiment


def print_plan(
    target: RemoteTarget, experiments: Sequence[Experiment], console: LabConsole, runs: int = 1
) -> None:
    """Print the checks and the plan for at most `runs` runs of each experiment. Change nothing.

    Raises:
        Refused: a check failed.
    """
    with connect(target.context, console) as kube:
        _show_plan(kube, target, experiments, console, runs)


def status(context: Context, console: LabConsole) -> LabInventory:
    """Return what the lab has on the cluster, and change nothing."""
    with connect(context, console) as kube:
        is_installed = install.find_installation(kube) is not None
        objects = install.owned_objects(kube)
        health = read_health_quickly(lambda: nullcontext(kube)) if is_installed else None

    faults = [entry.fault for entry in _ledger_of(context).open_entries()]
    if is_installed:
        return LabInventory([context.name], faults, leftovers=[], health=health)
    return LabInventory([], faults, leftovers=objects)


def heal(context: Context, console: LabConsole) -> list[str]:
    """Heal the faults that a killed run has left, and return their names.

    Raises:
        Refused: a run is active.
        NotHealed: a fault is still active.
    """
    with connect(context, console) as kube:
        installation = install.find_installation(kube)
        if installation is None:
            return []

        with closing(ExistingCluster(context, installation)) as cluster, _run_lock_of(cluster):
            install.await_agents(console, cluster)
            return claim_and_heal(_ledger_of(context), cluster)


def down(context: Context, console: LabConsole) -> None:
    """Uninstall the lab from the cluster. Its faults end with its pods.

    Raises:
        Refused: a run is active.
        Aborted: an object still exists; the message names it.
    """
    no_settings = Installation(run="", registry="")
    with connect(context, console), closing(ExistingCluster(context, no_settings)) as cluster:
        _uninstall(cluster, console)


def push_images(console: LabConsole, registry: str) -> None:
    """Get and push the images that an existing cluster needs, and those built on request.

    Raises:
        LabError: an image could not be built, pulled or pushed.
    """
    registry = parse_registry(registry)
    engine.ensure_engine(console)
    console.text(
        f"The images are for linux/{engine_architecture()}, like this Docker. "
        "For other nodes, push from a machine of their architecture."
    )

    auto.ensure_images(console, registry=pull.mirror())
    build.build_missing(console, build.parts_for_existing_cluster())

    all_images = (*IMAGES, *ON_REQUEST_IMAGES)
    pod_images = [image for image in all_images if image.on not in ("build", "node")]
    local_tags = [image.tag for image in pod_images if containers.image_id(image.tag)]
    push.push_tags(console, registry, [*local_tags, *shippers.stock_images_to_push(console)])


@contextmanager
def connect(context: Context, console: LabConsole) -> Iterator[ScopedKube]:
    """Open the cluster's API. An error in the block gets advice that names this context."""
    console.text(f"context {context.name}: {context.server}")
    try:
        with closing(ScopedKube(context)) as kube:
            yield kube
    except LabError as error:
        add_context = partial(COMMAND_WITHOUT_CONTEXT.sub, lambda m: f"{m[0]} {context.options}")
        advice = edit_message(add_context, error.next_step)
        error.next_step = advice or Command(f"kubectl {context.options} get nodes")
        raise


def _ensure_stock_images(experiments: Sequence[Experiment], console: LabConsole) -> None:
    stock_shippers: list[Shipper] = []
    for experiment in experiments:
        stock_shippers += filter(shippers.has_stock_image, experiment.workload.shippers)

    if stock_shippers and engine.find_running_engine():
        shippers.ensure_shipper_images(console, stock_shippers)


def _show_plan(
    kube: ScopedKube,
    target: RemoteTarget,
    experiments: Sequence[Experiment],
    console: LabConsole,
    runs: int,
) -> InstallationPlan:
    kubectl = f"kubectl {target.context.options}"
    plan = make_plan(kube, kubectl, target.registry, target.pull_secret, experiments, console)
    for line in describe_plan(plan, experiments, runs):
        console.text(line)
    return plan


def _require_free_ports() -> None:
    """Check that the cluster's services can be forwarded to their ports on this machine."""
    for port in ExistingCluster.endpoints.services:
        if not forwarder.is_port_free(port):
            raise Refused(
                f"use the port {port} of 127.0.0.1",
                "another lab or program on this machine listens there",
                "stop that program; if it is the local kind cluster: "
                + Command("lab down")
                + " (without --context)",
            )


def _install(
    cluster: ExistingCluster, kube: ScopedKube, plan: InstallationPlan, console: LabConsole
) -> None:
    installation = plan.installation

    with _run_lock_of(cluster):
        # The agents' lock refuses while another machine has a run, which must not lose its pods.
        if install.find_installation(kube):
            with suppress(Unavailable):  # Agents that do not answer are applied again below.
                cluster.nodes.acquire_client_lock()

        install.ensure_namespace(console, kube, installation)
        admission = checks.check_admission(kube, adapt_objects(plan.objects, installation))
        print_checks(console, [admission])

        push.push_tags(console, installation.registry, plan.tags_to_push)
        pushed = push.pushed_images(installation.registry)
        digests = {tag: image.digest for tag, image in pushed.items()}
        cluster.installation = replace(installation, digests=digests)

        install.install(console, cluster, plan.pull_secret)
        cluster.nodes.acquire_client_lock()

    _print_cpu_left(cluster, console)


def _require_blocked_egress(
    cluster: ExistingCluster,
    kube: ScopedKube,
    plan: InstallationPlan,
    target: RemoteTarget,
    console: LabConsole,
) -> None:
    """Check that the user's shipper cannot reach real brokers, or else ask, even after `--yes`.

    Raises:
        Refused: the shipper may reach them, and the user has not accepted that.
    """
    reason = checks.why_policy_is_bypassed(plan.objects)
    if not reason:
        reason = egress.why_egress_is_open(console, cluster, kube)
    if reason is None:
        finding = "the NetworkPolicy is enforced, so your shipper cannot reach real brokers"
        print_checks(console, [checks.Check("egress", finding)])
        return

    console.text(
        f"warning: {reason}, so your shipper's config can reach real brokers "
        "and write the lab's lines to them"
    )
    if os.environ.get(ALLOW_EGRESS_VARIABLE) != "1" and not target.confirm_egress():
        raise Refused(
            "start your shipper",
            f"it could reach real brokers, because {reason}",
            "run without --context; or, if the config names no real broker, "
            f"add --allow-egress or set {ALLOW_EGRESS_VARIABLE}=1",
        )


def _print_cpu_left(cluster: ExistingCluster, console: LabConsole) -> None:
    """Print how much CPU the kubelet and the runtime keep on each app node under full load."""
    console.text("when pods want all CPU, kubelet and runtime keep")

    nodes_by_cores: dict[tuple[float, float], list[str]] = {}
    for node, cpu in cluster.cpu_left().items():
        nodes_by_cores.setdefault((cpu["kept_cores"], cpu["cores"]), []).append(node)
    for (kept_cores, cores), nodes in sorted(nodes_by_cores.items()):
        console.text(f"  {kept_cores:.3g} of {cores:g} cores on {', '.join(nodes)}")

    console.text(
        "  CPU starvation takes a node down only if they need more than that; "
        "the report compares it with what they use"
    )


def _uninstall(cluster: ExistingCluster, console: LabConsole) -> None:
    cluster.state.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _run_lock_of(cluster):
        for warning in install.uninstall(console, cluster):
            console.text(f"warning: {warning}")
    shutil.rmtree(cluster.state, ignore_errors=True)


def _run_lock_of(cluster: ExistingCluster) -> AbstractContextManager[object]:
    return run_lock(cluster.state / paths.LOCK.name, SystemClock())


def _ledger_of(context: Context) -> Ledger:
    return Ledger(context.state / paths.FAULT_LEDGER_FILE.name)
