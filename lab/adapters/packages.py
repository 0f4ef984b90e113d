"""Finds the programs that this machine lacks, and the Linux packages that provide them.

As root on Debian or Ubuntu, the lab installs those packages itself; on a terminal it asks first.
Anywhere else it changes nothing, and shows the user the command to run.
"""

import os
import platform
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from lab.adapters import shell
from lab.core.errors import Command, Refused
from lab.core.progress import Progress

ENGINE_TOOLS = ("docker", "dockerd", "containerd", "runc", "iptables", "ip")
"""Running containers requires these programs."""
DAEMON_ONLY_TOOLS = frozenset({"dockerd", "containerd", "runc", "iptables", "ip"})
"""These programs are not needed if a container engine is already running."""
BUILD_TOOLS = ("debootstrap", "mvn")
"""Building the images from package registries requires these programs; pulling them does not."""

INSTALL_TIMEOUT_S = 900.0
"""Installing the engine takes 15 s with a fast mirror; the rest allows for a slow one."""


@dataclass(frozen=True, slots=True)
class Distribution:
    """Says how a Linux distribution installs the programs that the lab needs.

    Args:
        install: the install command without package names, or "" if it is unknown.
        packages: the packages of each program, separated by spaces. A program that is not listed
            has a package of its own name.
    """

    install: str
    packages: Mapping[str, str]

    @property
    def has_apt(self) -> bool:
        """Return whether the distribution uses apt, the only package manager that the lab runs."""
        return self.install.startswith("apt-get")


_APT_INSTALL_COMMAND = "apt-get install --yes --no-install-recommends"
_DEBIAN_PACKAGES = {
    "docker": "docker.io",
    # docker.io only recommends the other two. But without apparmor, no container starts on a kernel
    # with AppArmor (moby issue 44900), and without certificates, no image can be pulled.
    "dockerd": "docker.io apparmor ca-certificates",
    "ip": "iproute2",
    "mvn": "maven",
}
_FEDORA_PACKAGES = {
    "docker": "docker-cli",
    "dockerd": "moby-engine",
    "iptables": "iptables-nft",
    "ip": "iproute",
    "mvn": "maven",
}

DEBIAN_12 = Distribution(_APT_INSTALL_COMMAND, _DEBIAN_PACKAGES)
"""Ubuntu 22.04 and 24.04 use the same package names."""
DEBIAN_13 = Distribution(_APT_INSTALL_COMMAND, {**_DEBIAN_PACKAGES, "docker": "docker-cli"})
FEDORA = Distribution("dnf install", _FEDORA_PACKAGES)
ARCH = Distribution("pacman -S --needed", {"dockerd": "docker", "ip": "iproute2", "mvn": "maven"})
UNKNOWN_DISTRIBUTION = Distribution("", {})


def distribution(release: Mapping[str, str]) -> Distribution:
    """Return the distribution of an os-release file. A derivative counts as its parent."""
    names = [release.get("ID", ""), *release.get("ID_LIKE", "").split()]

    if "ubuntu" in names:
        return DEBIAN_12
    if "debian" in names:
        # Debian's testing and unstable have no version.
        major_version = release.get("VERSION_ID", "").partition(".")[0]
        is_older = major_version.isdigit() and int(major_version) < 13
        return DEBIAN_12 if is_older else DEBIAN_13
    # Red Hat and its derivatives have no Docker package.
    if "fedora" in names and "rhel" not in names:
        return FEDORA
    if "arch" in names:
        return ARCH
    return UNKNOWN_DISTRIBUTION


def host_distribution() -> Distribution:
    """Return the distribution of this machine, which is unknown without an os-release file."""
    try:
        return distribution(platform.freedesktop_os_release())
    except OSError:
        return UNKNOWN_DISTRIBUTION


def missing_tools(programs: Iterable[str] = (*ENGINE_TOOLS, *BUILD_TOOLS)) -> list[str]:
    """Return which of these programs are not installed on this machine."""
    return [program for program in programs if not shell.which(program)]


def install_command(programs: Iterable[str], on: Distribution) -> str:
    """Return the command that installs these programs, without sudo.

    For an unknown distribution, return a sentence that names the programs instead.
    """
    if not on.install:
        names = " ".join(programs)
        return f"install these programs with your distribution's package manager: {names}"

    packages = " ".join(packages_for(programs, on))
    return f"{on.install} {packages}"


def packages_for(programs: Iterable[str], on: Distribution) -> list[str]:
    """Return the packages of these programs, sorted and without duplicates."""
    packages: set[str] = set()
    for program in programs:
        packages.update(on.packages.get(program, program).split())
    return sorted(packages)


def install_missing(programs: Iterable[str], progress: Progress) -> list[str]:
    """Install the programs that are missing, and return the installed packages.

    Raises:
        Refused: the lab cannot install here, or the user says no. Nothing was changed, and the
            error has the command.
    """
    missing = missing_tools(programs)
    if not missing:
        return []

    system = host_distribution()
    command = install_command(missing, system)
    tried = f"install {', '.join(missing)}"
    advice = Command(f"sudo {command}") if system.install else command
    if not system.has_apt:
        raise Refused(tried, "the lab can only install packages on Debian and Ubuntu", advice)
    if os.geteuid() != 0:
        raise Refused(tried, "root is required", advice)

    packages = packages_for(missing, system)
    if not progress.allows(f"Install the packages {', '.join(packages)} with apt-get?"):
        raise Refused(tried, "you have declined", command)

    no_prompts = {"DEBIAN_FRONTEND": "noninteractive"}
    title = f"Installing {', '.join(packages)} with apt-get"
    with progress.step(title, INSTALL_TIMEOUT_S) as step:
        # One broken source may not matter. If it does, the installation fails.
        step.set_detail("reading the package lists")
        update_command = ["apt-get", "update", "--quiet"]
        shell.run_unchecked(update_command, timeout_s=INSTALL_TIMEOUT_S, env=no_prompts)

        step.set_detail("")

        # Without this option, apt-get fails at once if another installation holds dpkg's lock.
        await_lock = f"--option=DPkg::Lock::Timeout={INSTALL_TIMEOUT_S / 2:.0f}"
        shell.run([*command.split(), await_lock], timeout_s=INSTALL_TIMEOUT_S, env=no_prompts)
    return packages
