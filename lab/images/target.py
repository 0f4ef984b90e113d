"""Finds the platform that images are built for. It is the engine's, which can differ from that of this machine."""

import os
import platform
import sys

from lab.adapters import shell
from lab.core.errors import Refused

HOST_ARCH = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


class CannotBuildHere(Refused):
    """The base images must be pulled, because this user or this machine cannot build them."""


def engine_architecture() -> str:
    """Return the engine's architecture, as Go and registries name it; this machine's if no engine answers."""
    ask = ["docker", "version", "--format", "{{.Server.Arch}}"]
    return (shell.which("docker") and shell.run_unchecked(ask, timeout_s=60).out.strip()) or HOST_ARCH


def is_native_platform() -> bool:
    """Return whether the images' programs also run on this machine."""
    return sys.platform == "linux" and engine_architecture() == HOST_ARCH


def can_build_base_images() -> bool:
    """Return whether this user can build all images here, without a container registry."""
    return os.geteuid() == 0 and is_native_platform()


def require_same_platform() -> None:
    """Check that the images' programs run here, because building the base images executes them outside any container.

    Raises:
        CannotBuildHere: they do not run here.
    """
    if not is_native_platform():
        raise CannotBuildHere(
            f"build Debian and Kubernetes for linux/{engine_architecture()}",
            f"this machine is {sys.platform}/{HOST_ARCH}, so their images must come from a container registry",
            "lab images pull, or with a mirror: lab images pull --registry HOST:PORT",
        )
