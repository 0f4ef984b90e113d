"""Maps the programs that the lab needs to each distribution's packages, and installs them on Debian and Ubuntu."""

import os
import platform
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from lab.adapters import shell
from lab.core.errors import Refused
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
    """Holds a Linux distribution's install command and the names of the packages that the lab needs.

    Args:
        install: the install command without package names; "" if unknown.
        packages: packages of a program, separated by spaces, unless it is one of the same name.
    """

    install: str
    packages: Mapping[str, str]

    @property
    def has_apt(self) -> bool:
        """Return whether the distribution uses apt, the only package manager that the lab runs itself."""
        return self.install.startswith("apt-get")


_DEBIAN_PACKAGES = {
    "docker": "docker.io",
    # Docker needs both, but its package only recommends them: without apparmor no container starts on a kernel with AppArmor
    # (moby issue 44900), without certificates no image can be pulled.
    "dockerd": "docker.io apparmor ca-certificates",
    "ip": "iproute2",
    "mvn": "maven",
}
_APT_INSTALL_COMMAND = "apt-get install --yes --no-install-recommends"
DEBIAN_12 = Distribution(_APT_INSTALL_COMMAND, _DEBIAN_PACKAGES)
"""Ubuntu 22.04 and 24.04 use the same package names."""
DEBIAN_13 = Distribution(_APT_INSTALL_COMMAND, {**_DEBIAN_PACKAGES, "docker": "docker-cli"})
FEDORA = Distribution(
    "dnf install", {"docker": "docker-cli", "dockerd": "moby-engine", "iptables": "iptables-nft", "ip": "iproute", "mvn": "maven"}
)
ARCH = Distribution("pacman -S --needed", {"dockerd": "docker", "ip": "iproute2", "mvn": "maven"})
UNKNOWN_DISTRIBUTION = Distribution("", {})


def distribution(release: Mapping[str, str]) -> Distribution:
    """Return the distribution that an os-release file describes; a derivative counts as its parent."""
    names = [release.get("ID", ""), *release.get("ID_LIKE", "").split()]
    if "ubuntu" in names:
        return DEBIAN_12
    if "debian" in names:
        major = release.get("VERSION_ID", "").partition(".")[0]  # Debian's testing and unstable have none.
        return DEBIAN_12 if major.isdigit() and int(major) < 13 else DEBIAN_13
    if "fedora" in names and "rhel" not in names:  # Red Hat and its derivatives have no Docker package.
        return FEDORA
    return ARCH if "arch" in names else UNKNOWN_DISTRIBUTION


def host_distribution() -> Distribution:
    """Return the distribution of this host."""
    try:
        return distribution(platform.freedesktop_os_release())
    except OSError:
        return UNKNOWN_DISTRIBUTION


def missing_tools(programs: Iterable[str] = (*ENGINE_TOOLS, *BUILD_TOOLS)) -> list[str]:
    """Return the needed programs that are not installed on this host."""
    return [name for name in programs if not shell.which(name)]


def install_command(programs: Iterable[str], on: Distribution) -> str:
    """Return the command that installs these programs, without sudo; on an unknown distribution, a sentence that names them."""
    if not on.install:
        return f"install these programs with your distribution's package manager: {' '.join(programs)}"
    return f"{on.install} {' '.join(packages_for(programs, on))}"


def packages_for(programs: Iterable[str], on: Distribution) -> list[str]:
    """Return the packages of these programs, without duplicates."""
    return sorted({package for name in programs for package in on.packages.get(name, name).split()})


def install_missing(programs: Iterable[str], progress: Progress) -> list[str]:
    """Install the missing programs, and return the installed packages.

    Raises:
        Refused: the lab cannot install here; nothing was changed, and the message has the command to run.
    """
    missing = missing_tools(programs)
    if not missing:
        return []
    system = host_distribution()
    command = install_command(missing, system)
    if os.geteuid() != 0 or not system.has_apt:
        why = "root is required" if system.has_apt else "the lab can only install packages on Debian and Ubuntu"
        raise Refused(f"install {', '.join(missing)}", why, f"sudo {command}" if system.install else command)
    wanted = packages_for(missing, system)
    quiet = {"DEBIAN_FRONTEND": "noninteractive"}
    with progress.step(f"Installing {', '.join(wanted)} with apt-get", INSTALL_TIMEOUT_S) as step:
        step.set_detail("reading the package lists")
        # One broken source may not matter; if it does, the installation fails.
        shell.run_unchecked(["apt-get", "update", "--quiet"], timeout_s=INSTALL_TIMEOUT_S, env=quiet)
        step.set_detail("")
        shell.run(command.split(), timeout_s=INSTALL_TIMEOUT_S, env=quiet)
    return wanted
