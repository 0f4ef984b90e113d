import os
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.adapters import packages, shell
from lab.clusters.kind import engine, firewall, host
from lab.core.errors import Refused
from tests.support.fakes import FakeProgress

RULES = """\
-P FORWARD DROP
-N DOCKER
-N DOCKER-USER
-N MINE
-A FORWARD -j DOCKER-USER
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -s 10.9.8.0/24 -j MINE
-A POSTROUTING -s 198.18.1.0/24 ! -o br-1 -m comment --comment "of the lab" -j MASQUERADE
-A DOCKER -d 198.18.1.2/32 -p tcp -j ACCEPT
""".splitlines()


def test_docker_rules_are_deleted_before_its_chains_and_other_rules_stay():
    assert firewall.iptables_undo_arguments(RULES) == [
        ["-D", "FORWARD", "-j", "DOCKER-USER"],
        ["-D", "FORWARD", "-o", "docker0", "-j", "DOCKER"],
        [
            "-D",
            "POSTROUTING",
            "-s",
            "198.18.1.0/24",
            "!",
            "-o",
            "br-1",
            "-m",
            "comment",
            "--comment",
            "of the lab",
            "-j",
            "MASQUERADE",
        ],
        ["-F", "DOCKER"],
        ["-F", "DOCKER-USER"],
        ["-X", "DOCKER"],
        ["-X", "DOCKER-USER"],
    ]


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.setattr(engine, "ENGINE_RUN_FOLDER", tmp_path)
    return tmp_path


def test_a_reused_pid_is_not_mistaken_for_the_engine(run):
    (run / "dockerd.pid").write_text(str(os.getpid()))
    assert engine.own_dockerd_pid() is None


@pytest.mark.parametrize("text", ["", "no number", "4194305"])
def test_an_invalid_pid_file_means_that_the_engine_is_not_running(run, text):
    (run / "dockerd.pid").write_text(text)
    assert engine.own_dockerd_pid() is None


def test_a_user_without_root_is_shown_the_install_command(monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(
        packages,
        "host_distribution",
        lambda: packages.Distribution("apt-get install", {"no-such-program": "no-such-package"}),
    )
    with pytest.raises(Refused, match="sudo apt-get install no-such-package"):
        packages.install_missing(["no-such-program"], FakeProgress())


def test_only_new_veths_without_a_bridge_are_orphaned(tmp_path, monkeypatch):
    for name in ("veth0ld", "vethdead", "veththeirs", "eth0"):
        (tmp_path / name).mkdir()
    (tmp_path / "veththeirs" / "master").mkdir()
    monkeypatch.setattr(firewall, "INTERFACES_FOLDER", tmp_path)
    assert firewall.orphaned_veths(["veth0ld"]) == ["vethdead"]


ROUTES = """\
default via 10.0.0.1 dev eth0
0.0.0.0/1 via 10.8.0.1 dev vpn
198.18.0.0/30 dev clash proto kernel scope link src 198.18.0.1
198.18.0.0/15 dev fakeip table 2022
local 198.19.0.1 dev tun0 table local proto kernel scope host src 198.19.0.1
blackhole 10.0.0.0/8
"""


def test_only_routes_into_the_range_count(monkeypatch):
    monkeypatch.setattr(
        firewall,
        "shell",
        SimpleNamespace(which=bool, run_unchecked=lambda *_, **__: shell.ExitResult(0, ROUTES, "")),
    )
    assert [
        line.split(" dev ")[1].split()[0]
        for line in firewall.routes_into_range(host.LAB_ADDRESS_RANGE)
    ] == ["fakeip", "tun0"]


def test_one_network_is_one_conflict(monkeypatch):
    network = "198.19.177.0/24 dev docker0 proto kernel scope link src 198.19.177.1"
    routes = f"{network}\nlocal 198.19.177.1 dev docker0 table local\nbroadcast 198.19.177.255 dev docker0 table local\n"
    monkeypatch.setattr(
        firewall,
        "shell",
        SimpleNamespace(which=bool, run_unchecked=lambda *_, **__: shell.ExitResult(0, routes, "")),
    )
    assert firewall.routes_into_range(host.LAB_ADDRESS_RANGE) == [network]


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="a network of its own takes root")
@pytest.mark.parametrize("address", ["172.17.0.1/16", "", None])
def test_docker_s_bridge_gets_its_address_back(address):
    """dockerd changes the address of an existing bridge. The test runs in its own network namespace."""
    program = f"""
        from lab.adapters import shell
        from lab.clusters.kind import firewall
        def ip(words): shell.run(["ip", *words.split()], timeout_s=10)
        address = {address!r}
        if address is not None: ip("link add docker0 type bridge")
        if address: ip(f"address add {{address}} dev docker0")
        before = {{"bridge": firewall.docker_bridge_address(), "docker_before": True}}
        if address is None: ip("link add docker0 type bridge")
        ip("address flush dev docker0")
        ip("address add 198.19.177.1/24 dev docker0")
        firewall.restore_network_settings(before | {{"docker_before": address is not None}})
        assert firewall.docker_bridge_address() == address, firewall.docker_bridge_address()
    """
    subprocess.run(
        ["unshare", "--net", sys.executable, "-c", textwrap.dedent(program)], check=True, timeout=60
    )


def test_only_an_empty_control_group_is_removed(tmp_path, monkeypatch):
    monkeypatch.setattr(Path, "rmdir", shutil.rmtree)  # in the kernel, a group's files go with it
    for hierarchy in ("memory", "pids"):
        (tmp_path / hierarchy / "docker").mkdir(parents=True)
    (tmp_path / "memory/docker/of-a-container").mkdir()
    engine._remove_cgroup("docker", tmp_path)
    assert [group.parent.name for group in tmp_path.glob("*/docker")] == ["memory"]
