"""Recognizes the product that provides the container engine, so that advice can fit it.

A user of Docker Desktop, Colima, OrbStack or Rancher Desktop starts and sizes the engine in another
way than a user of a plain dockerd. `find_product` tells them apart by the path of the engine's
socket, then by what the engine says about itself, and last by what is installed.
"""

import os
import shlex
import sys
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from lab.adapters import engine_address, shell

# macOS and Linux have their desktop applications in these folders.
APPLICATIONS = Path("/Applications")
OPT = Path("/opt")

SYSTEMD_FOLDER = Path("/run/systemd/system")
"""This folder exists if systemd has booted the machine (sd_booted(3))."""


@dataclass(frozen=True, slots=True)
class EngineProduct:
    """Holds the advice for one way of running Docker. Each text is a command or an instruction.

    Args:
        name: can be the subject of a sentence.
        start: starts the engine.
        restart: restarts the engine.
        set_cores: gives the engine `{amount}` cores.
        set_memory: gives the engine `{amount}` GB of memory.
        proxy_settings: names the place where the engine's proxy is set.
        certificate_store: names the place with the authorities that the engine trusts.
        has_own_cli: says that the product includes the docker command, so no package is needed.
    """

    name: str
    start: str
    restart: str
    set_cores: str
    set_memory: str
    proxy_settings: str
    certificate_store: str
    has_own_cli: bool = False


SYSTEM_DAEMON = EngineProduct(
    name="Docker",
    start="sudo systemctl start docker",
    restart="sudo systemctl restart docker",
    set_cores="use a machine with at least {amount} cores",
    set_memory="use a machine with at least {amount} GB",
    proxy_settings="the environment of Docker's service",
    certificate_store="this system's certificate store",
)
OTHER_ENGINE = EngineProduct(
    name="the engine",
    start="start the engine that provides this address",
    restart="restart the engine that provides this address",
    set_cores="give Docker's machine at least {amount} cores",
    set_memory="give Docker's machine at least {amount} GB",
    proxy_settings="the daemon's settings on Docker's machine",
    certificate_store="the certificate store of Docker's machine",
)
"""This stands for a remote daemon, and for a product that the lab does not know."""


def _desktop_application(name: str, start: str, settings: str) -> EngineProduct:
    """Return the advice for an application. `settings` says where its CPU and memory are set."""
    return EngineProduct(
        name=name,
        start=start,
        restart=f"quit {name}, and start it again",
        set_cores=f"give {name} at least {{amount}} cores ({settings})",
        set_memory=f"give {name} at least {{amount}} GB ({settings})",
        proxy_settings=f"the settings of {name}",
        certificate_store="this computer's certificate store",
        has_own_cli=True,
    )


ORBSTACK = _desktop_application("OrbStack", "open -a OrbStack", "Settings, System")
RANCHER_DESKTOP = _desktop_application(
    "Rancher Desktop",
    "start Rancher Desktop, with dockerd (moby) as its container engine",
    "Preferences, Virtual Machine",
)


def find_product(host: str, info: Mapping[str, Any] | None = None) -> EngineProduct:
    """Return the product behind an address, whether it is running or not.

    Args:
        host: as in DOCKER_HOST.
        info: the output of `docker info`, if the engine answers.
    """
    if not host.startswith("unix://"):
        return OTHER_ENGINE

    # A desktop product makes Docker's default socket a link to its own.
    socket_path = Path(os.path.realpath(host.removeprefix("unix://")))
    product = _product_of_socket(socket_path) or _product_of_info(info or {})
    if product:
        return product

    if host == engine_address.DEFAULT_HOST and not info and not shell.which("dockerd"):
        # Docker Desktop and Colima deselect their context when they stop.
        product = _installed_product()
        if product:
            return product

    default_socket = Path(os.path.realpath(engine_address.SOCKET))
    if sys.platform == "linux" and socket_path == default_socket:
        return system_daemon()
    return OTHER_ENGINE


def system_daemon() -> EngineProduct:
    """Return the advice for a Linux distribution's own dockerd."""
    if SYSTEMD_FOLDER.exists():
        return SYSTEM_DAEMON
    return replace(
        SYSTEM_DAEMON, start="sudo service docker start", restart="sudo service docker restart"
    )


def _product_of_socket(socket_path: Path) -> EngineProduct | None:
    """Recognize a product by the folder of its socket, such as ~/.colima/default/docker.sock."""
    folders = set(socket_path.parent.parts)
    if folders & {".colima", "colima"}:
        return _colima(profile=socket_path.parent.name)
    if ".orbstack" in folders:
        return ORBSTACK
    if ".rd" in folders:
        return RANCHER_DESKTOP
    if folders & {".docker", "com.docker.docker", "docker-desktop"}:
        return _docker_desktop()
    return None


def _product_of_info(info: Mapping[str, Any]) -> EngineProduct | None:
    machine_name = str(info.get("Name", ""))
    operating_system = str(info.get("OperatingSystem", ""))

    if operating_system == "Docker Desktop":
        return _docker_desktop()
    if operating_system == "OrbStack":
        return ORBSTACK
    if "Rancher Desktop" in operating_system or machine_name == "lima-rancher-desktop":
        return RANCHER_DESKTOP
    if machine_name == "colima" or machine_name.startswith("colima-"):
        return _colima(profile=machine_name.removeprefix("colima-"))
    return None


def _installed_product() -> EngineProduct | None:
    """Return the first desktop product that is installed, even if its engine is stopped."""
    if (APPLICATIONS / "Docker.app").exists() or (OPT / "docker-desktop").exists():
        return _docker_desktop()
    # In WSL, the PATH has the docker command of Docker Desktop for Windows.
    if "/Docker/resources/" in str(shell.which("docker")):
        return _docker_desktop()
    if (APPLICATIONS / "OrbStack.app").exists():
        return ORBSTACK
    if (APPLICATIONS / "Rancher Desktop.app").exists() or (OPT / "rancher-desktop").exists():
        return RANCHER_DESKTOP
    if shell.which("colima"):
        return _colima(profile="default")
    return None


def _docker_desktop() -> EngineProduct:
    start = "systemctl --user start docker-desktop"
    settings = "Settings, Resources"
    if sys.platform == "darwin":
        start = "open -a Docker"
    elif os.environ.get("WSL_DISTRO_NAME"):
        start = "start Docker Desktop in Windows, with its WSL integration turned on"
        settings = "in .wslconfig on Windows"
    return _desktop_application("Docker Desktop", start, settings)


def _colima(profile: str) -> EngineProduct:
    # The default profile also has a socket directly in Colima's folder.
    is_default = profile in ("default", "colima", ".colima")
    argument = "" if is_default else f" {shlex.quote(profile)}"
    stop_and_start = f"colima stop{argument} && colima start{argument}"

    return EngineProduct(
        name="Colima",
        start=f"colima start{argument}",
        restart=f"colima restart{argument}",
        set_cores=f"give Colima more cores: {stop_and_start} --cpu {{amount}}",
        set_memory=f"give Colima more memory: {stop_and_start} --memory {{amount}}",
        proxy_settings=f"the section env of `colima start{argument} --edit`",
        certificate_store="the certificate store of Colima's virtual machine",
    )
