"""Each distribution's packages must provide the programs, according to the packages' own file lists."""

import pytest

from lab.adapters import packages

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
