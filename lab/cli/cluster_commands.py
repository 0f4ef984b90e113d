"""Defines `lab up`, `lab down` and `lab heal`, which start, remove and repair the lab.

By default, each command works on the kind cluster on this machine, through `lab.backends.kind`.
With `--context`, it works on an existing cluster, through `lab.backends.existing.remote`. The
*engine* is the Docker daemon that runs the kind cluster's nodes.
"""

import shutil
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.backends.existing import remote
from lab.backends.kind import local_lab, prepare, release, removal
from lab.cli.context_options import (
    ContextOption,
    KubeconfigOption,
    resolve_context_options,
    with_context_options,
)
from lab.cli.help import ABORT_EXIT_CODES, HEAL_EXIT_CODES, flag, register_command
from lab.cli.image_commands import RegistryOption
from lab.clusters.kind import bring_up, engine
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.core.errors import Refused
from lab.core.ledger import Ledger
from lab.experiments.runtime import Runtime, runtime_for
from lab.experiments.shipper import DEFAULT_SHIPPER
from lab.images import auto, build
from lab.live.console import LabConsole, terminal
from lab.runner import heal as healing
from lab.runner.lock import run_lock

CACHE_FOLDERS = ("engine", "bin", "work", "logs", "simulator")
"""`lab down --all` removes these cache folders in addition to the build results. It keeps uv and a
downloaded Python, which the checkout's .venv needs."""

ImageModeOption = Annotated[
    auto.ImageMode, typer.Option(help="how to get missing images: auto, pull or build")
]
RuntimeOption = Annotated[
    Runtime | None,
    typer.Option(
        help="container runtime of the app nodes: containerd or dockerd; "
        "a running lab with the other one is recreated; default: keep the current one"
    ),
]
EverythingOption = Annotated[
    bool, flag("--all", "also remove the lab's images, downloads, logs and measurements")
]


@register_command(
    "lab up",
    "lab up --images build",
    "lab up --context staging --pull-secret login.json",
    exits=ABORT_EXIT_CODES,
    see=("lab doctor", "lab run", "lab images", "lab down"),
    verbose=True,
)
@with_context_options
def up(
    images: ImageModeOption = "auto",
    registry: RegistryOption = "",
    runtime: RuntimeOption = None,
    *,
    target: remote.RemoteTarget | None,
) -> None:
    """Start the lab: engine, images, cluster, platform.

    The platform is Kafka, Consul, Vault and the load balancer. The first start takes longest,
    because it pulls the images, or builds them from package registries. If the lab is already
    running, nothing changes. With `--context` it checks that cluster, shows its plan, and puts the
    platform into the namespace lab there.
    """
    console = terminal()
    if target is None:
        _start_local_lab(images, registry, runtime, console)
    elif runtime or images != "auto":
        cause = "they are for the lab's own nodes"
        raise Refused("use --runtime or --images with --context", cause, "leave them out")
    else:
        _install_on_existing_cluster(target, console)


def _start_local_lab(
    images: auto.ImageMode, registry: str, runtime: Runtime | None, console: LabConsole
) -> None:
    if not bring_up.is_up():
        console.text(f"Starting the lab ({local_lab.startup_time()}).")

    node_runtime = runtime_for(runtime, DEFAULT_SHIPPER) if runtime else None
    was_started = local_lab.bring_lab_up(console, images, registry, node_runtime)

    console.text("The lab is running." if was_started else "The lab was already running.")
    for name, address in bring_up.ENDPOINTS.items():
        console.text(f"  {name:<22}{address}")
    console.next_steps(
        ("lab run cascade --stop-early", "cause the collapse"),
        ("lab run ordinary-day", "run the control, which must hold"),
        ("lab down", "remove the lab"),
    )


def _install_on_existing_cluster(target: remote.RemoteTarget, console: LabConsole) -> None:
    with remote.deployed(target, [], console):
        context_options = target.context.options
        console.text("The lab is running.")
        console.next_steps(
            (f"lab run baseline {context_options}", "run the load without a fault"),
            (f"lab down {context_options}", "remove the lab"),
        )


@register_command(
    "lab down",
    "lab down --all",
    "lab down --context staging",
    exits=ABORT_EXIT_CODES,
    see=("lab status", "lab heal"),
)
def down(
    *,
    everything: EverythingOption = False,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
) -> None:
    """Heal all faults, then remove the lab.

    Removes the cluster, its network and routes, restores kernel settings, and stops the container
    engine if the lab started it. Keeps the images, the cache and your runs. With `--context` it
    removes everything with the lab's label from that cluster instead.
    """
    console = terminal()
    kube_context = resolve_context_options(context, kubeconfig)
    if kube_context:
        if everything:
            cause = "images and cache are on this machine"
            raise Refused("use --all with --context", cause, "run one after the other")
        remote.down(kube_context, console)
        console.text("The lab is removed from that cluster.")
        return

    # With --all, the engine is still needed to remove the images.
    local_lab.take_lab_down(console, engine_too=not everything)
    if everything:
        _remove_images_and_cache(console)
        console.text("The lab is removed from this machine. Kept: your runs.")
    else:
        console.text(
            "The lab is removed from this machine. "
            f"Kept: the images, {paths.cache()} (lab down --all removes both) and your runs."
        )


def _remove_images_and_cache(console: LabConsole) -> None:
    has_built_images = (paths.cache() / "stamps").is_dir()
    if has_built_images:
        engine.ensure_engine(console)
        build.remove_built_images(console)
    engine.stop_own_engine(console)

    for name in CACHE_FOLDERS:
        shutil.rmtree(paths.cache() / name, ignore_errors=True)
    for file in paths.cache().glob("*.json"):
        file.unlink()


@register_command(
    "lab heal", "lab heal --context staging", exits=HEAL_EXIT_CODES, see=("lab status",)
)
def heal(context: ContextOption = None, kubeconfig: KubeconfigOption = None) -> None:
    """Heal the faults that a killed run left, and confirm it.

    Also lifts its CPU caps, removes the shippers, components and neighbour clusters that it left,
    and waits until the app answers. The command is refused while a run is active, because a run
    heals its own faults and those of earlier runs.
    """
    console = terminal()
    kube_context = resolve_context_options(context, kubeconfig)
    if kube_context is None:
        _heal_local_lab(console)
    elif healed := remote.heal(kube_context, console):
        console.text(f"healed: {', '.join(healed)}")
    else:
        console.text("nothing to heal")


def _heal_local_lab(console: LabConsole) -> None:
    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_clusters()
        main_cluster = clusters[0]

        # The ledger lists every fault that was injected and not yet healed.
        ledger = Ledger(paths.FAULT_LEDGER_FILE)
        healed = []
        if ledger.open_entries() or main_cluster.docker.has_agent():
            healed = healing.claim_and_heal(ledger, main_cluster)

        release.lift_caps(console, main_cluster)
        uninstalled = removal.uninstall_after_run(console, main_cluster)
        removed_clusters = prepare.remove_temporary_clusters(console, clusters)
        release.await_app(console, main_cluster)

    if healed:
        console.text(f"healed: {', '.join(healed)}")
    elif uninstalled or removed_clusters:
        console.text("no fault was active")
    else:
        console.text("nothing to heal")
