"""Finds the platform that images are built for, and whether this machine can build them.

That platform is the engine's, which can differ from this machine's, for example on a Mac. Go can
compile for any platform. But building the *base images*, Debian and the node image, runs their
programs on this machine, outside any container.
"""

import os
import platform
import sys

from lab.adapters import shell
from lab.core.errors import Command, Refused

_GO_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}

HOST_ARCH = _GO_ARCHITECTURES.get(platform.machine(), platform.machine())
"""This machine's architecture, as Go and registries name it."""


class CannotBuildHere(Refused):
    """The base images must be pulled, because this user or this machine cannot build them."""


def engine_architecture() -> str:
    """Return the engine's architecture, such as "arm64", or `HOST_ARCH` if no engine answers."""
    if not shell.which("docker"):
        return HOST_ARCH

    argv = ["docker", "version", "--format", "{{.Server.Arch}}"]
    architecture = shell.run_unchecked(argv, timeout_s=60).out.strip()
    return architecture or HOST_ARCH


def is_native_platform() -> bool:
    """Return whether the images' programs also run on this machine."""
    return sys.platform == "linux" and engine_architecture() == HOST_ARCH


def can_build_base_images() -> bool:
    """Return whether this user can build all images here, without a container registry."""
    is_root = os.geteuid() == 0  # debootstrap needs root.
    return is_root and is_native_platform()


def require_same_platform() -> None:
    """Check that this machine has the platform to build the base images.

    Raises:
        CannotBuildHere: the images' programs do not run here.
    """
    if is_native_platform():
        return

    raise CannotBuildHere(
        f"build Debian and Kubernetes for linux/{engine_architecture()}",
        f"this machine is {sys.platform}/{HOST_ARCH}, "
        "so their images must come from a container registry",
        Command("lab images pull")
        + ", or with a mirror: "
        + Command("lab images pull --registry HOST:PORT"),
    )
