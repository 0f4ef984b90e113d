"""Each distribution's packages must provide the programs, according to the packages' own file lists."""

import subprocess
import sys

import pytest

from lab.adapters import packages
from tests.unit.live.terminal import terminal

DEBIAN_12 = "apt-get install --yes --no-install-recommends apparmor ca-certificates docker.io iproute2 maven"
DEBIAN_13 = DEBIAN_12.replace("docker.io", "docker-cli docker.io")
"""These lists come from `dpkg --contents`. From Debian 13 on, docker.io has no `docker`."""
UNKNOWN = "install these programs with your distribution's package manager: docker dockerd ip mvn"


@pytest.mark.parametrize(
    ("release", "command"),
    [
        ({"ID": "debian", "VERSION_ID": "12"}, DEBIAN_12),
        ({"ID": "debian", "VERSION_ID": "13"}, DEBIAN_13),
        ({"ID": "debian"}, DEBIAN_13),
        ({"ID": "raspbian", "ID_LIKE": "debian", "VERSION_ID": "12"}, DEBIAN_12),
        ({"ID": "ubuntu", "ID_LIKE": "debian", "VERSION_ID": "24.04"}, DEBIAN_12),
        ({"ID": "linuxmint", "ID_LIKE": "ubuntu debian", "VERSION_ID": "22"}, DEBIAN_12),
        ({"ID": "fedora"}, "dnf install docker-cli iproute maven moby-engine"),
        ({"ID": "arch"}, "pacman -S --needed docker iproute2 maven"),
        ({"ID": "rocky", "ID_LIKE": "rhel centos fedora"}, UNKNOWN),
        ({}, UNKNOWN),
    ],
)
def test_each_distribution_gets_its_own_command(release, command):
    assert (
        packages.install_command(["docker", "dockerd", "ip", "mvn"], packages.distribution(release))
        == command
    )


INSTALL = """
import os
from lab.adapters import packages, shell
from lab.core.errors import Refused
from lab.live.console import terminal

os.geteuid = lambda: 0
packages.host_distribution = lambda: packages.DEBIAN_12
shell.which = lambda _: None
shell.run = shell.run_unchecked = lambda argv, **_: print("ran", *argv)
console = terminal()
try:
    with console.step("Starting"):
        packages.install_missing(["docker", "ip"], console)
except Refused as error:
    print(error)
"""


@pytest.mark.slow
@pytest.mark.parametrize(("keys", "installs"), [("y\n", True), ("n\n", False), ("\n", False)])
def test_on_a_terminal_root_is_asked_before_packages_are_installed(keys, installs):
    with terminal([sys.executable, "-c", INSTALL], env={"TERM": "xterm"}) as shown:
        shown.until_text("Install the packages docker.io, iproute2 with apt-get?")
        assert b"ran apt-get" not in shown.raw
        shown.press(keys)
        assert shown.end() == 0
    assert (b"apt-get update" in shown.raw, b"declined" in shown.raw) == (installs, not installs)


@pytest.mark.slow
def test_without_a_terminal_they_are_installed_without_a_question():
    output = subprocess.check_output([sys.executable, "-c", INSTALL], stdin=subprocess.DEVNULL)
    assert b"ran apt-get install" in output
    assert b"DPkg::Lock::Timeout" in output
