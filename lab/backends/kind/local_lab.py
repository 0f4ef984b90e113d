"""The lab on this machine: what `lab doctor` judges, starting it, and removing it."""

import contextlib
import os
import shutil

from lab.adapters import packages
from lab.adapters.clock import SystemClock
from lab.backends.kind import world
from lab.clusters.kind import bring_up, doctor, engine, firewall
from lab.clusters.kind.cluster import open_all
from lab.clusters.kind.host import RANGE
from lab.clusters.kind.obstacles import obstacle
from lab.core import paths
from lab.core.errors import Refused, Unavailable
from lab.experiments.experiment import Experiment
from lab.experiments.runtime import NodeRuntime
from lab.images import auto, build
from lab.images import state as images
from lab.images.auto import REGISTRY
from lab.images.needs import NEEDS, disk_bytes
from lab.live.console import LabConsole
from lab.runner.lock import run_lock


def host() -> doctor.Host:
    """The state of this machine for `lab doctor`."""
    missing, running = images.missing(), engine.find()
    info = engine.info(running)
    unusable = obstacle(info, ours=running is not None and running.ours)
    usable = running is not None and not unusable
    names = engine.names_taken() if usable else []
    routes = [] if engine.RUN.exists() or (usable and engine.has_agent()) else firewall.routes(RANGE)
    return doctor.read_host(
        info,
        unusable,
        conflicts=[*names, *(f"route {route}" for route in routes)],
        lab_is_up=bring_up.is_up(),
        tools_missing=packages.missing_tools(),
        images_made=not missing,
        disk=(disk_bytes("pull", missing), disk_bytes("build", missing)),
    )


def bring_lab_up(console: LabConsole, mode: auto.Mode = "auto", registry: str = "", runtime: NodeRuntime | None = None) -> bool:
    """Start engine, images, cluster and platform; returns True if anything had to be created. App nodes keep their container runtime
    without `runtime`.

    Raises:
        Refused: this machine does not meet the requirements.
        LabError: a part did not start.
    """
    missing = [finding for finding in doctor.examine(host()) if finding.level == "missing"]
    if missing:
        raise Refused(
            "start the lab on this machine",
            "; ".join(f"{f.subject}: {f.saw}" for f in missing),
            "\n        ".join(f.fix for f in missing),
        )
    engine.ensure(console)
    auto.ensure(console, mode, registry)
    if runtime is not None:
        build.build_missing(console, build.parts_on_request(console, runtime=runtime))
    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_all()
        clusters[0].nodes.claim()
        world.dismiss_neighbours(console, clusters)  # left by a killed run
        return bring_up.up(console, clusters[0], runtime)


def need_memory(experiment: Experiment) -> None:
    """Raise `Refused` if the engine's machine has too little memory for this experiment."""
    doctor.need_memory(experiment, engine.info(engine.find()))


def ensure_up(console: LabConsole, runtime: NodeRuntime) -> None:
    """Start the lab if it is not running, with this container runtime on the app nodes.

    Raises:
        LabError: as for `lab up`.
    """
    if bring_up.is_up():
        return
    console.line(f"{starts_first()}. To remove it later: lab down")
    bring_lab_up(console, registry=os.environ.get(REGISTRY, ""), runtime=runtime)


def starts_first() -> str:
    """Says that the lab is started, and how long that takes."""
    pulled, built = (NEEDS[way].minutes for way in ("pull", "build"))
    takes = f"images are missing: {pulled} minutes to pull them, {built} to build them" if images.missing() else "about a minute"
    return f"The lab is not running, so it is started first ({takes})"


def take_lab_down(console: LabConsole, *, engine_too: bool = True) -> None:
    """Remove the cluster and undo the lab's changes to this machine. With `engine_too`, stop the engine if the lab started it.

    Raises:
        Refused: a run is active, or the cluster's container engine does not answer.
    """
    with run_lock(paths.LOCK, SystemClock()):
        running = engine.find() or (engine.ensure(console) if engine.left_behind() else None)
        if running is None and paths.KUBECONFIG.exists():
            raise Refused(
                "remove the lab",
                "the container engine of its cluster does not answer",
                "start the engine, or set DOCKER_HOST as for lab up; then lab down",
            )
        if running is not None:
            clusters = open_all()
            if clusters[0].docker.has_agent():
                with contextlib.suppress(Unavailable):  # a broken one must not keep the lab here
                    clusters[0].nodes.claim()
            bring_up.down(console, clusters)
        if engine_too:
            engine.stop(console)
    shutil.rmtree(paths.STATE, ignore_errors=True)
