"""Explains why the lab cannot use the selected container engine, and what to try.

An engine that answers may be of a kind that cannot run the nodes, such as Podman or rootless
Docker. If none answers, the advice depends on how the engine was selected, and on the product that
provides it. A system daemon that is merely stopped or missing is no obstacle, because the lab may
install and start one itself.
"""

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
from lab.adapters.engine_address import Address, address, is_well_formed, ping
from lab.adapters.engine_products import OTHER_ENGINE, find_product, system_daemon
from lab.core.errors import Command

DOCKERD_PID_FILE = Path("/var/run/docker.pid")
"""A dockerd that the lab did not start writes this pid file. The lab's own uses another."""

CONTAINER_MARKER = Path("/.dockerenv")
"""This file exists if the lab itself runs in a Docker container."""

USE_LOCAL_ENGINE_ADVICE = "use the default engine: " + Command(
    "unset DOCKER_HOST DOCKER_CONTEXT && lab doctor"
)


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Says why the lab cannot use the container engine, and what to try."""

    why: str
    fix: str


PODMAN = Obstacle(
    "it is Podman, and the lab needs Docker itself",
    "remove the package podman-docker, or unset DOCKER_HOST; then: " + Command("lab doctor"),
)
ROOTLESS = Obstacle(
    "it is rootless, so it can't give nodes the privileges that they need",
    "use a daemon that runs as root: "
    + Command("unset DOCKER_HOST && export DOCKER_CONTEXT=default"),
)
WINDOWS_CONTAINERS = Obstacle("it runs Windows containers", "switch Docker to Linux containers")
SNAP = Obstacle(
    "it is Docker's snap package, which can't read the lab's files",
    Command("sudo snap remove docker") + ", then: " + Command("lab doctor"),
)
MISSING_CAPABILITIES = Obstacle(
    "this host lacks capabilities that privileged containers need, "
    "so the engine's default runtime runc can't start them",
    "stop the engine, and the lab starts its own; or make scripts/boundcaps its default runtime",
)
NO_ENGINE_ON_MAC = Obstacle(
    "Docker is not installed",
    "install Docker Desktop, or Colima: "
    + Command("brew install colima docker && colima start --memory 8"),
)


def find_engine_obstacle(info: Mapping[str, Any], *, ours: bool) -> Obstacle | None:
    """Return what keeps the lab from using the running engine, or from starting one if none runs.

    Args:
        info: the engine's `docker info`, from `engine.read_engine_info`; empty if none answers.
        ours: whether the lab has started the engine.
    """
    if _is_podman(shell.which("docker")):
        return PODMAN
    if not info:
        return _why_unreachable(address())
    if ours:
        return None

    # This machine's capabilities say nothing about an engine that is elsewhere.
    withheld = () if is_remote(info) else missing_capabilities()
    return why_engine_unsupported(info, withheld)


def why_engine_unsupported(
    info: Mapping[str, Any], withheld: Sequence[int] = ()
) -> Obstacle | None:
    """Return why the lab cannot use a running engine, or None if it can.

    The node agent must be able to reach all processes of the nodes. `withheld` has the numbers of
    the capabilities that the engine's machine lacks.
    """
    components = info.get("Components") or ()
    if any("podman" in component["Name"].lower() for component in components):
        return PODMAN

    security_options = info.get("SecurityOptions") or ()
    if any("rootless" in option for option in security_options):
        return ROOTLESS

    if info.get("OSType") == "windows":
        return WINDOWS_CONTAINERS
    if str(info.get("DockerRootDir")).startswith("/var/snap/"):
        return SNAP
    if withheld and info.get("DefaultRuntime") == "runc":
        return MISSING_CAPABILITIES
    return None


def is_remote(info: Mapping[str, Any]) -> bool:
    """Return whether the engine with this `docker info` is running, but not on this system.

    It may be on another machine, in a virtual machine, or outside the container that runs the lab.
    """
    if not info:
        return False
    return info.get("Name") != platform.node() or CONTAINER_MARKER.exists()


def _why_unreachable(chosen: Address) -> Obstacle | None:
    """Return why no engine answers, or None if it is a stopped or missing system daemon."""
    if obstacle := _why_address_is_invalid(chosen):
        return obstacle

    answer = ping(chosen.unencrypted_host)

    # The user may have meant the engine of a saved Docker context that the lab has passed over.
    has_local_context = chosen.unused_host.startswith("unix://")
    if has_local_context and answer in ("nobody", "denied"):
        obstacle = _why_local_context_is_down(chosen)
        if obstacle:
            return obstacle

    if answer == "denied":
        return _explain_denied_access(chosen.description)

    is_hanging = answer == "silent"
    if chosen.chosen_by:
        return _why_selected_engine_is_down(chosen, is_hanging=is_hanging)
    return _why_default_engine_is_down(chosen, is_hanging=is_hanging)


def _why_address_is_invalid(chosen: Address) -> Obstacle | None:
    host = chosen.host
    if not host:
        advice = "docker context ls, or " + USE_LOCAL_ENGINE_ADVICE
        return Obstacle(f"there is no {chosen.chosen_by}", advice)

    if host.startswith("/"):
        advice = Command(f"export DOCKER_HOST=unix://{host}")
        return Obstacle(f"DOCKER_HOST has no unix:// before {host}", advice)

    if not host.startswith(("unix://", "tcp://", "ssh://")):
        why = f"the lab can't reach {chosen.description}, only unix://, tcp:// and ssh://"
        return Obstacle(why, USE_LOCAL_ENGINE_ADVICE)

    if not is_well_formed(host):
        why = f"{chosen.description} has an invalid host or port"
        return Obstacle(why, "correct it, or " + USE_LOCAL_ENGINE_ADVICE)
    return None


def _why_local_context_is_down(chosen: Address) -> Obstacle | None:
    """Explain a saved context on this machine whose engine the lab could not connect to."""
    has_system_daemon = shell.which("dockerd") is not None
    if has_system_daemon and _is_linux_root():
        return None  # The lab starts that daemon.

    location = f"{chosen.unused_host} (Docker context {chosen.unused})"
    if ping(chosen.unused_host) == "denied":
        return _explain_denied_access(location)

    product = find_product(chosen.unused_host)
    advice = product.start
    if has_system_daemon:
        command = Command("docker context use default && lab doctor")
        advice += "\nor use this system's own daemon: " + command
    return Obstacle(f"{product.name} is not running at {location}", advice)


def _why_selected_engine_is_down(chosen: Address, *, is_hanging: bool) -> Obstacle:
    """Explain an engine that a variable or a context has selected, and that does not answer."""
    product = find_product(chosen.host)
    if product == OTHER_ENGINE:
        advice = "docker version shows why"
    elif is_hanging:
        advice = product.restart
    else:
        advice = product.start

    if os.environ.get("DOCKER_HOST") or os.environ.get("DOCKER_CONTEXT"):
        advice += "\nor " + USE_LOCAL_ENGINE_ADVICE
    return Obstacle(f"no engine answers at {chosen.description}", advice)


def _why_default_engine_is_down(chosen: Address, *, is_hanging: bool) -> Obstacle | None:
    """Explain why nothing answers at Docker's default socket, unless the lab may start dockerd."""
    product = find_product(chosen.host)
    if is_hanging or _is_dockerd_running(DOCKERD_PID_FILE):
        why = f"{product.name} runs, but does not answer at {chosen.description}"
        return Obstacle(why, product.restart)

    if product not in (system_daemon(), OTHER_ENGINE):
        return Obstacle(f"{product.name} is not running", product.start)
    if chosen.unused_host and not _is_linux_root():
        return _explain_unused_remote_context(chosen)
    if sys.platform == "darwin":
        return NO_ENGINE_ON_MAC
    return None


def _explain_denied_access(location: str) -> Obstacle:
    if sys.platform == "linux":
        advice = "sudo usermod -aG docker $USER, then log out and in again"
    else:
        advice = "start Docker as your own user, and select its context: docker context ls"
    return Obstacle(f"your user may not use Docker at {location}", advice)


def _explain_unused_remote_context(chosen: Address) -> Obstacle:
    why = (
        f"no engine runs on this machine. The lab does not use the Docker context {chosen.unused} "
        f"({chosen.unused_host}) unasked, because a remote engine may be in production"
    )
    advice = (
        "if the lab may run there: "
        + Command(f"export DOCKER_CONTEXT={shlex.quote(chosen.unused)}")
        + "\nor get advice for a local engine: "
        + Command("export DOCKER_CONTEXT=default && lab doctor")
    )
    return Obstacle(why, advice)


def _is_linux_root() -> bool:
    return sys.platform == "linux" and os.geteuid() == 0


def _is_podman(docker_command: Path | None) -> bool:
    """Return whether the docker command is a link to podman, or a script that calls podman."""
    if docker_command is None:
        return False

    with docker_command.open("rb") as file:
        return docker_command.resolve().name == "podman" or b"podman" in file.read(1000)


def _is_dockerd_running(pid_file: Path) -> bool:
    try:
        pid = int(pid_file.read_text())
        argv = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except (OSError, ValueError):
        return False
    return argv[0].endswith(b"dockerd")
