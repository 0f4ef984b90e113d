"""The doctor finds each shortage before anything starts."""

import re
import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.adapters.packages import ARCH, DEBIAN_12, DEBIAN_13, FEDORA, UNKNOWN_DISTRIBUTION
from lab.clusters.kind import doctor, engine, memory
from lab.clusters.kind.doctor import GIB, Host, check_host, require_free_ports
from lab.clusters.kind.obstacles import Obstacle
from lab.core.errors import Refused
from lab.experiments.load import load_experiment

HEALTHY = Host(
    root=True,
    distribution=DEBIAN_12,
    cores=4,
    memory=32 * GIB,
    disk_free=100 * GIB,
    cgroup="v2",
    controllers_missing=(),
    has_kernel_log=True,
    capabilities_withheld=(),
    open_files=1048576,
    engine="28.2.2",
    engine_address="unix:///var/run/docker.sock",
    engine_is_elsewhere=False,
    obstacle=None,
    conflicts=(),
    lab_is_up=False,
    ports_taken=(),
    tools_missing=(),
    kubectl_missing=False,
    images_made=False,
    disk_to_pull=12 * GIB,
    disk_to_build=25 * GIB,
)


def test_a_healthy_host_has_only_ok_findings() -> None:
    assert {finding.level for finding in check_host(HEALTHY)} == {"ok"}


@pytest.mark.parametrize(
    ("change", "subject", "level", "says"),
    [
        ({"cores": 1}, "processor", "missing", "1 core"),
        ({"memory": 4 * GIB}, "memory", "missing", "4.0 GiB, 4.2 GiB needed"),
        ({"memory": int(4.105 * GIB)}, "memory", "missing", "4.1 GiB, 4.2 GiB needed"),
        ({"memory": int(7.65 * GIB)}, "memory", "ok", "7.6 GiB"),
        ({"memory": round(9.7 * GIB)}, "memory", "ok", "9.7 GiB"),
        ({"has_netfilter_queue": False}, "packet delay", "warn", "no netfilter queue"),
        ({"kubectl_missing": True}, "kubectl", "missing", "not installed"),
        ({"disk_free": 1 * GIB}, "disk", "missing", "1 GiB free"),
        ({"disk_free": 11 * GIB}, "disk", "missing", "11 GiB free"),
        ({"disk_free": 14 * GIB}, "disk", "warn", "14 GiB free"),
        ({"engine": ""}, "engine", "warn", "Docker is not installed"),
        ({"engine": "installed"}, "engine", "warn", "not running"),
        ({"engine": "installed", "root": False}, "engine", "missing", "not running"),
        ({"engine": "", "distribution": FEDORA}, "engine", "missing", "Docker is not installed"),
        (
            {"obstacle": Obstacle("it is rootless", "unset DOCKER_HOST")},
            "engine",
            "missing",
            "rootless",
        ),
        ({"engine_is_elsewhere": True}, "engine", "ok", "those of its machine"),
        ({"tools_missing": ("debootstrap",)}, "tools", "warn", "debootstrap"),
        ({"tools_missing": ("debootstrap",), "root": False}, "tools", "warn", "debootstrap"),
        ({"tools_missing": ("docker",), "distribution": ARCH}, "tools", "missing", "docker"),
        (
            {"tools_missing": ("debootstrap",), "root": False, "images_made": True},
            "tools",
            "ok",
            "all installed",
        ),
        ({"tools_missing": ("dockerd",), "root": False}, "tools", "ok", "all installed"),
        ({"tools_missing": ("docker", "mvn"), "root": False}, "tools", "missing", "docker mvn"),
        (
            {"tools_missing": ("dockerd",), "root": False, "engine": "installed"},
            "tools",
            "missing",
            "dockerd",
        ),
        ({"cgroup": "v1"}, "cgroups", "ok", "up to 1.34"),
        ({"cgroup": ""}, "cgroups", "ok", "once Docker is running"),
        ({"controllers_missing": ("cpu", "pids")}, "cgroups", "missing", "cgroup v2: cpu, pids"),
        ({"has_kernel_log": False}, "kernel log", "missing", "/dev/kmsg"),
        ({"has_kernel_log": None}, "kernel log", "ok", "known once"),
        ({"capabilities_withheld": (24,)}, "capabilities", "warn", "withholds CAP_SYS_RESOURCE,"),
        ({"open_files": 1024}, "open files", "missing", "1024"),
        (
            {
                "conflicts": (
                    "network cascade-lab",
                    "volume cascade-lab-node-agent",
                    "route 198.18.0.0/15 dev tun0",
                )
            },
            "conflicts",
            "missing",
            "network cascade-lab, volume",
        ),
        ({"ports_taken": (18500,)}, "ports", "missing", "18500"),
    ],
)
def test_each_problem_is_reported_with_a_fix(
    change: dict, subject: str, level: str, says: str
) -> None:
    finding = next(f for f in check_host(replace(HEALTHY, **change)) if f.subject == subject)
    assert finding.level == level
    assert says in finding.saw
    assert finding.level == "ok" or finding.fix


@pytest.mark.parametrize(
    ("distribution", "engine", "tools"),
    [
        (
            DEBIAN_12,
            "sudo apt-get install --yes --no-install-recommends apparmor ca-certificates docker.io && sudo systemctl start docker",
            "sudo apt-get install --yes --no-install-recommends iproute2 maven",
        ),
        (
            DEBIAN_13,
            (
                "sudo apt-get install --yes --no-install-recommends apparmor ca-certificates docker-cli docker.io && sudo "
                "systemctl start docker"
            ),
            "sudo apt-get install --yes --no-install-recommends iproute2 maven",
        ),
        (
            FEDORA,
            "sudo dnf install docker-cli moby-engine && sudo systemctl start docker",
            "sudo dnf install iproute maven",
        ),
        (
            ARCH,
            "sudo pacman -S --needed docker && sudo systemctl start docker",
            "sudo pacman -S --needed iproute2 maven",
        ),
        (
            UNKNOWN_DISTRIBUTION,
            "install these programs with your distribution's package manager: docker dockerd; then: sudo systemctl start docker",
            "install these programs with your distribution's package manager: ip mvn",
        ),
    ],
)
def test_the_fix_uses_the_package_manager_of_the_distribution(distribution, engine, tools) -> None:
    host = replace(
        HEALTHY, root=False, engine="", tools_missing=("ip", "mvn"), distribution=distribution
    )
    fixes = {finding.subject: finding.fix for finding in check_host(host)}
    assert (fixes["engine"], fixes["tools"]) == (engine, tools)


def test_a_port_in_use_is_refused_with_its_number() -> None:
    with socket.socket() as somebody:
        somebody.bind(("127.0.0.1", 0))
        somebody.listen()
        port = somebody.getsockname()[1]
        with pytest.raises(Refused, match="make the second cluster") as refused:
            require_free_ports([port], "make the second cluster")
    assert refused.value.cause == f"in use on 127.0.0.1: {port}"
    require_free_ports([], "make the second cluster")


def cascade(**workload):
    experiment = load_experiment("cascade")
    return experiment.model_copy(
        update={"workload": experiment.workload.model_copy(update=workload)}
    )


def test_log_loss_fits_8_gb_but_not_6_because_of_its_compared_shippers() -> None:
    doctor.require_memory(load_experiment("log-loss"), {"MemTotal": int(7.65 * GIB)})
    with pytest.raises(Refused, match="GiB needed"):
        doctor.require_memory(load_experiment("log-loss"), {"MemTotal": int(5.7 * GIB)})


@pytest.mark.parametrize(
    ("memory_gib", "light", "level", "names_shipper_test"),
    [
        (3.0, True, "missing", False),
        (3.7, True, "warn", True),
        (3.7, False, "missing", True),
        (8.0, True, "ok", False),
    ],
)
def test_a_machine_of_4_gb_is_only_enough_for_a_shipper_test(
    memory_gib, light, level, names_shipper_test
) -> None:
    findings = {
        finding.subject: finding
        for finding in check_host(replace(HEALTHY, memory=int(memory_gib * GIB)), light=light)
    }
    assert (findings["memory"].level, "lab shipper test" in findings["memory"].fix) == (
        level,
        names_shipper_test,
    )


def test_lab_up_requires_the_memory_of_cascade() -> None:
    assert memory.needed_bytes() == memory.needed_bytes_for(cascade())


@pytest.mark.parametrize("workload", [{"pods": 60}, {"agents_per_pod": 17}])
def test_a_large_run_is_refused_on_8_gb_and_fits_the_advised_setting(workload) -> None:
    doctor.require_memory(cascade(), {"MemTotal": int(7.65 * GIB)})
    doctor.require_memory(cascade(**workload), {"MemTotal": int(9.7 * GIB)})
    with pytest.raises(Refused, match=r"7\.6 GiB, 8\.\d GiB needed") as refused:
        doctor.require_memory(cascade(**workload), {"MemTotal": int(7.65 * GIB)})
    advised_gb = int(re.search(r"(\d+) GB", refused.value.next_step)[1])
    doctor.require_memory(cascade(**workload), {"MemTotal": int(advised_gb * 10**9 * 0.95)})


@pytest.mark.parametrize(
    ("system", "engine", "installed", "missing"),
    [
        ("darwin", "x86_64", False, True),
        ("darwin", "x86_64", True, False),
        ("linux", "aarch64", False, True),
        ("linux", "x86_64", False, False),
    ],
)
def test_kubectl_is_required_only_where_that_of_the_nodes_cannot_run(
    monkeypatch, tmp_path, system, engine, installed, missing
) -> None:
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(doctor.sys, "platform", system)
    monkeypatch.setattr(doctor.platform, "machine", lambda: "x86_64")
    monkeypatch.setattr(doctor.shell, "which", lambda name: tmp_path / name if installed else None)
    assert doctor._kubectl_missing({"Architecture": engine}) == missing


def test_the_port_of_the_tunnel_must_be_free_only_if_the_engine_is_elsewhere(monkeypatch):
    monkeypatch.setattr(doctor, "is_port_free", lambda port: port != 18510)
    monkeypatch.setattr(doctor, "has_kernel_log", lambda _: True)
    assert read_host({"Name": "colima"}).ports_taken == (18510,)
    assert read_host({}).ports_taken == ()


def read_host(info):
    return doctor.read_host(
        info,
        None,
        conflicts=[],
        lab_is_up=False,
        tools_missing=[],
        images_made=True,
        disk=(0, 0, 0),
    )


@pytest.mark.parametrize(
    ("fields", "missing"),
    [
        ({}, ()),
        ({"CPUShares": False, "CPUSet": True}, ("cpu",)),
        ({"MemoryLimit": False, "PidsLimit": False}, ("memory", "pids")),
    ],
)
def test_only_controllers_that_the_engine_denies_are_missing(monkeypatch, fields, missing) -> None:
    monkeypatch.setattr(engine, "is_remote", lambda _: False)
    assert read_host({"CgroupVersion": "2", **fields}).controllers_missing == missing


@pytest.mark.parametrize(
    ("name", "found"), [("/dev/null", True), ("absent", False), ("link", False)]
)
def test_the_kernel_log_of_a_local_engine_must_be_a_device(
    monkeypatch, tmp_path, name, found
) -> None:
    (tmp_path / "link").symlink_to("/dev/null")
    monkeypatch.setattr(engine, "is_remote", lambda _: False)
    monkeypatch.setattr(engine, "KERNEL_LOG", tmp_path / name)
    assert read_host({"CgroupVersion": "2"}).has_kernel_log is found


def test_the_kernel_log_of_a_remote_engine_is_looked_for_there(monkeypatch) -> None:
    remote = SimpleNamespace(offers_device={"/dev/kmsg": False}.get, close=lambda: None)
    monkeypatch.setattr(engine, "Docker", lambda: remote)
    assert read_host({"Name": "another machine"}).has_kernel_log is False
