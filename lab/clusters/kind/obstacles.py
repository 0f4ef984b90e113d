"""Explains why the lab cannot use the selected container engine, and what to try."""

import platform
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.adapters.capabilities import missing_capabilities
from lab.adapters.engine_address import Address, address, ping

DOCKERD_PID_FILE = Path("/var/run/docker.pid")
"""A dockerd that the lab did not start writes this pid file; the lab's own uses another."""


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Says why the lab cannot use the container engine, and what to try."""

    why: str
    fix: str


USE_LOCAL_ENGINE_ADVICE = "use the engine of this machine: unset DOCKER_HOST DOCKER_CONTEXT && sudo systemctl start docker"
PODMAN = Obstacle(
    "it is Podman, and the lab needs Docker itself", "remove the package podman-docker, or unset DOCKER_HOST; then: lab doctor"
)

SNAP = Obstacle("it is Docker's snap package, which can't read the lab's files", "sudo snap remove docker, then: lab doctor")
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
            Obstacle("it is rootless, so it can't give nodes the privileges that they need", USE_LOCAL_ENGINE_ADVICE),
        ),
        (str(info.get("DockerRootDir")).startswith("/var/snap/"), SNAP),
        (bool(withheld) and info.get("DefaultRuntime") == "runc", MISSING_CAPABILITIES),
    )


def is_remote(info: Mapping[str, Any]) -> bool:
    """Return whether a running engine is on another machine, in a virtual machine, or outside the container that the lab runs in."""
    return bool(info) and (info.get("Name") != platform.node() or Path("/.dockerenv").exists())


def _why_unreachable(chosen: Address) -> Obstacle | None:
    """Return why the engine does not answer, or None if Docker's default socket is unused, so that the lab may start an engine."""
    how, host, described = ping(chosen.unencrypted_host), chosen.host, chosen.description
    group = "sudo usermod -aG docker $USER, then log out and in again"
    return _first_applicable(
        (not host, Obstacle(f"there is no {chosen.chosen_by}", f"docker context ls, or {USE_LOCAL_ENGINE_ADVICE}")),
        (host.startswith("/"), Obstacle(f"DOCKER_HOST has no unix:// before {host}", f"export DOCKER_HOST=unix://{host}")),
        (
            not host.startswith(("unix://", "tcp://", "ssh://")),
            Obstacle(f"the lab can't reach {described}, only unix://, tcp:// and ssh://", USE_LOCAL_ENGINE_ADVICE),
        ),
        (how == "denied", Obstacle(f"your user may not use Docker at {described}", group)),
        (bool(chosen.chosen_by), Obstacle(f"no engine answers at {described}", f"docker version shows why. Or {USE_LOCAL_ENGINE_ADVICE}")),
        (
            how == "silent" or _is_dockerd_running(DOCKERD_PID_FILE),
            Obstacle(f"Docker runs, but does not answer at {described}", "sudo systemctl restart docker"),
        ),
    )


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
