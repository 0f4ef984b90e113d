"""Explains why the lab cannot use the selected container engine, and what to try."""

import os
import platform
import shlex
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.adapters.capabilities import missing_capabilities
from lab.adapters.engine_address import Address, address, ping
from lab.adapters.engine_products import OTHER_ENGINE, find_product, system_daemon

DOCKERD_PID_FILE = Path("/var/run/docker.pid")
"""A dockerd that the lab did not start writes this pid file; the lab's own uses another."""
CONTAINER_MARKER = Path("/.dockerenv")


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Says why the lab cannot use the container engine, and what to try."""

    why: str
    fix: str


USE_LOCAL_ENGINE_ADVICE = "use the default engine: unset DOCKER_HOST DOCKER_CONTEXT && lab doctor"
PODMAN = Obstacle(
    "it is Podman, and the lab needs Docker itself", "remove the package podman-docker, or unset DOCKER_HOST; then: lab doctor"
)

SNAP = Obstacle("it is Docker's snap package, which can't read the lab's files", "sudo snap remove docker, then: lab doctor")
NO_ENGINE_ON_MAC = Obstacle(
    "Docker is not installed",
    "install Docker Desktop, or Colima: brew install colima docker && colima start --memory 8",
)
MISSING_CAPABILITIES = Obstacle(
    "this host lacks capabilities that privileged containers need, so the engine's default runtime runc can't start them",
    "stop the engine, and the lab starts its own; or make scripts/boundcaps its default runtime",
)


def find_engine_obstacle(info: Mapping[str, Any], *, ours: bool) -> Obstacle | None:
    """Return what keeps the lab from using the running engine, or from starting its own if none runs.

    Args:
        info: what the running engine says about itself (`lab.clusters.kind.engine.read_engine_info`); empty if none answers.
        ours: did the lab start it?
    """
    if _is_podman(shell.which("docker")):
        return PODMAN
    if not info:
        return _why_unreachable(address())
    return None if ours else why_engine_unsupported(info, () if is_remote(info) else missing_capabilities())


def why_engine_unsupported(info: Mapping[str, Any], withheld: Sequence[int] = ()) -> Obstacle | None:
    """Return why the lab cannot use a running engine, if it cannot. The node agent must be able to reach all processes of the nodes.

    Args:
        info: as for `find_engine_obstacle`.
        withheld: capabilities that the engine's machine lacks.
    """
    options, parts = info.get("SecurityOptions") or (), info.get("Components") or ()
    return _first_applicable(
        (any("podman" in part["Name"].lower() for part in parts), PODMAN),
        (
            any("rootless" in option for option in options),
            Obstacle(
                "it is rootless, so it can't give nodes the privileges that they need",
                "use a daemon that runs as root: unset DOCKER_HOST && export DOCKER_CONTEXT=default",
            ),
        ),
        (
            info.get("OSType") == "windows",
            Obstacle("it runs Windows containers", "switch Docker to Linux containers"),
        ),
        (str(info.get("DockerRootDir")).startswith("/var/snap/"), SNAP),
        (bool(withheld) and info.get("DefaultRuntime") == "runc", MISSING_CAPABILITIES),
    )


def is_remote(info: Mapping[str, Any]) -> bool:
    """Return whether a running engine is on another machine, in a virtual machine, or outside the container that the lab runs in."""
    return bool(info) and (info.get("Name") != platform.node() or CONTAINER_MARKER.exists())


def _why_unreachable(chosen: Address) -> Obstacle | None:
    """Return why the engine does not answer, or None if it is a stopped or missing system daemon.

    The lab may install and start such a daemon itself.
    """
    invalid = _why_invalid(chosen)
    if invalid:
        return invalid

    answer = ping(chosen.unencrypted_host)
    if answer in ("nobody", "denied") and chosen.unused_host.startswith("unix://"):
        stopped = _stopped_context(chosen)
        if stopped:
            return stopped
    if answer == "denied":
        return _access_denied(chosen.description)
    if chosen.chosen_by:
        return _selected_engine_is_down(chosen, is_silent=answer == "silent")
    return _why_default_engine_is_down(chosen, is_silent=answer == "silent")


def _why_default_engine_is_down(chosen: Address, *, is_silent: bool) -> Obstacle | None:
    product = find_product(chosen.host)
    if is_silent or _is_dockerd_running(DOCKERD_PID_FILE):
        why = f"{product.name} runs, but does not answer at {chosen.description}"
        return Obstacle(why, product.restart)
    if product not in (system_daemon(), OTHER_ENGINE):
        return Obstacle(f"{product.name} is not running", product.start)
    if chosen.unused_host and not _is_linux_root():
        return _remote_context_is_not_used(chosen)
    return NO_ENGINE_ON_MAC if sys.platform == "darwin" else None


def _why_invalid(chosen: Address) -> Obstacle | None:
    host = chosen.host
    if not host:
        advice = f"docker context ls, or {USE_LOCAL_ENGINE_ADVICE}"
        return Obstacle(f"there is no {chosen.chosen_by}", advice)
    if host.startswith("/"):
        advice = f"export DOCKER_HOST=unix://{host}"
        return Obstacle(f"DOCKER_HOST has no unix:// before {host}", advice)
    if not host.startswith(("unix://", "tcp://", "ssh://")):
        why = f"the lab can't reach {chosen.description}, only unix://, tcp:// and ssh://"
        return Obstacle(why, USE_LOCAL_ENGINE_ADVICE)
    return None


def _stopped_context(chosen: Address) -> Obstacle | None:
    """Explain a saved context on this machine whose engine the lab could not connect to."""
    has_system_daemon = shell.which("dockerd") is not None
    if has_system_daemon and _is_linux_root():
        return None  # The lab starts that daemon.

    described = f"{chosen.unused_host} (Docker context {chosen.unused})"
    if ping(chosen.unused_host) == "denied":
        return _access_denied(described)

    product = find_product(chosen.unused_host)
    advice = product.start
    if has_system_daemon:
        advice += "\nor use this system's own daemon: docker context use default && lab doctor"
    return Obstacle(f"{product.name} is not running at {described}", advice)


def _access_denied(described: str) -> Obstacle:
    if sys.platform == "linux":
        advice = "sudo usermod -aG docker $USER, then log out and in again"
    else:
        advice = "start Docker as your own user, and select its context: docker context ls"
    return Obstacle(f"your user may not use Docker at {described}", advice)


def _selected_engine_is_down(chosen: Address, *, is_silent: bool) -> Obstacle:
    """Explain an engine that a variable or a context has selected, and that does not answer."""
    product = find_product(chosen.host)
    if product == OTHER_ENGINE:
        advice = "docker version shows why"
    elif is_silent:
        advice = product.restart
    else:
        advice = product.start

    if os.environ.get("DOCKER_HOST") or os.environ.get("DOCKER_CONTEXT"):
        advice += f"\nor {USE_LOCAL_ENGINE_ADVICE}"
    return Obstacle(f"no engine answers at {chosen.description}", advice)


def _remote_context_is_not_used(chosen: Address) -> Obstacle:
    why = (
        f"no engine runs on this machine. The lab does not use the Docker context {chosen.unused} "
        f"({chosen.unused_host}) unasked, because a remote engine may be in production"
    )
    advice = (
        f"if the lab may run there: export DOCKER_CONTEXT={shlex.quote(chosen.unused)}\n"
        "or get advice for a local engine: export DOCKER_CONTEXT=default && lab doctor"
    )
    return Obstacle(why, advice)


def _is_linux_root() -> bool:
    return sys.platform == "linux" and os.geteuid() == 0


def _first_applicable(*candidates: tuple[bool, Obstacle]) -> Obstacle | None:
    return next((candidate for applies, candidate in candidates if applies), None)


def _is_podman(program: Path | None) -> bool:
    """Return whether the docker command is a link to podman, or a script that calls it."""
    if program is None:
        return False
    with program.open("rb") as opened:
        return program.resolve().name == "podman" or b"podman" in opened.read(1000)


def _is_dockerd_running(pid_file: Path) -> bool:
    """Return whether the dockerd of this pid file is running."""
    try:
        words = Path(f"/proc/{int(pid_file.read_text())}/cmdline").read_bytes().split(b"\0")
    except (OSError, ValueError):
        return False
    return words[0].endswith(b"dockerd")
