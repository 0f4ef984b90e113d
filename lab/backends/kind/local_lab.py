"""Inspects, starts and removes the lab on this machine."""

import contextlib
import os
import shutil

from lab.adapters import packages
from lab.adapters.clock import SystemClock
from lab.backends.kind import prepare
from lab.clusters.kind import bring_up, doctor, engine, firewall
from lab.clusters.kind.cluster import open_all
from lab.clusters.kind.host import LAB_ADDRESS_RANGE
from lab.clusters.kind.obstacles import find_engine_obstacle
from lab.core import paths
from lab.core.errors import Refused, Unavailable
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import NodeRuntime
from lab.images import auto, build
from lab.images import state as images
from lab.images.auto import REGISTRY_VARIABLE
from lab.images.needs import BUILD_REQUIREMENTS, needed_disk_bytes
from lab.live.console import LabConsole
from lab.platform.overlays import Overlay
from lab.runner.lock import run_lock


def inspect_host() -> doctor.Host:
    """Return the state of this machine for `lab doctor`."""
    missing, running = images.missing_image_share(), engine.find_running_engine()
    info = engine.read_engine_info(running)
    unusable = find_engine_obstacle(info, ours=running is not None and running.ours)
    usable = running is not None and not unusable
    names = engine.find_name_conflicts() if usable else []
    routes = [] if engine.ENGINE_RUN_FOLDER.exists() or (usable and engine.has_agent()) else firewall.routes_into_range(LAB_ADDRESS_RANGE)
    return doctor.read_host(
        info,
        unusable,
        conflicts=[*names, *(f"route {route}" for route in routes)],
        lab_is_up=bring_up.is_up(),
        tools_missing=packages.missing_tools(),
        images_made=not missing,
        disk=(needed_disk_bytes("pull", missing), needed_disk_bytes("build", missing)),
    )


def bring_lab_up(
    console: LabConsole,
    mode: auto.ImageMode = "auto",
    registry: str = "",
    runtime: NodeRuntime | None = None,
    first: Overlay | None = None,
) -> bool:
    """Start engine, images, cluster and platform, and return whether anything had to be created. Without `runtime`, the app nodes keep
    their container runtime. A new cluster gets the overlay `first` and no pods, as in `bring_up.up`.

    Raises:
        Refused: this machine does not meet the requirements.
        LabError: a part did not start.
    """
    _ensure_engine_and_images(console, mode, registry)
    if runtime is not None:
        build.build_missing(console, build.parts_on_request(console, runtime=runtime))
    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_all()
        clusters[0].nodes.acquire_client_lock()
        prepare.remove_temporary_clusters(console, clusters)  # A killed run may have left them.
        return bring_up.up(console, clusters[0], runtime, first)


def _ensure_engine_and_images(console: LabConsole, mode: auto.ImageMode, registry: str) -> None:
    missing = [finding for finding in doctor.check_host(inspect_host()) if finding.level == "missing"]
    if missing:
        raise Refused(
            "start the lab on this machine",
            "; ".join(f"{f.subject}: {f.saw}" for f in missing),
            "\n        ".join(f.fix for f in missing),
        )
    engine.ensure_engine(console)
    auto.ensure_images(console, mode, registry)


def ensure_up(console: LabConsole, experiment: Experiment) -> None:
    """Start the lab for this experiment, unless it is running, complete and has current images.

    Raises:
        LabError: the machine has too little memory for the experiment, or the lab does not start.
    """
    doctor.require_memory(experiment, engine.read_engine_info(engine.find_running_engine()))
    registry = os.environ.get(REGISTRY_VARIABLE, "")
    if experiment.clusters.count > 1:
        console.line(
            f"{experiment.clusters.count} clusters replace the lab's cluster, and are removed after the run. To remove the rest: lab down"
        )
        _ensure_engine_and_images(console, "auto", registry)
        return
    if not bring_up.is_up():
        console.line(f"{startup_notice()}. To remove it later: lab down")
    elif not images.missing_image_share() and not bring_up.why_unusable(open_all()[0]):
        return
    first = Overlay.from_experiment(experiment).without_users_objects()
    bring_lab_up(console, registry=registry, runtime=prepare.runtime_of(experiment), first=first)


def ensure_can_build(console: LabConsole) -> None:
    """Start the container engine and get the default images, unless the lab is running. The cluster is not started.

    Raises:
        LabError: this machine does not meet the requirements, or an image cannot be had.
    """
    if not bring_up.is_up():
        _ensure_engine_and_images(console, "auto", os.environ.get(REGISTRY_VARIABLE, ""))


def startup_notice() -> str:
    """Return a sentence that says that the lab is started first, and how long that takes."""
    pulled, built = (BUILD_REQUIREMENTS[way].minutes for way in ("pull", "build"))
    takes = (
        f"images are missing: {pulled} minutes to pull them, {built} to build them" if images.missing_image_share() else "about a minute"
    )
    return f"The lab is not running, so it is started first ({takes})"


def take_lab_down(console: LabConsole, *, engine_too: bool = True) -> None:
    """Remove the cluster and undo the lab's changes to this machine. With `engine_too`, stop the engine if the lab started it.

    Raises:
        Refused: a run is active, or the cluster's container engine does not answer.
    """
    with run_lock(paths.LOCK, SystemClock()):
        running = engine.find_running_engine() or (engine.ensure_engine(console) if engine.has_leftovers() else None)
        if running is None and paths.KUBECONFIG.exists():
            raise Refused(
                "remove the lab",
                "the container engine of its cluster does not answer",
                "start the engine, or set DOCKER_HOST as for lab up; then lab down",
            )
        if running is not None:
            clusters = open_all()
            if clusters[0].docker.has_agent():
                with contextlib.suppress(Unavailable):  # A broken agent must not prevent the removal.
                    clusters[0].nodes.acquire_client_lock()
            bring_up.down(console, clusters)
        if engine_too:
            engine.stop_own_engine(console)
    shutil.rmtree(paths.STATE, ignore_errors=True)
