"""Tests the agent on a node of an existing cluster, with the cgroup layouts that such clusters have."""

import os
import socket

import pytest

from lab.agent import own_node, processes
from lab.agent.own_node import OwnNode
from lab.agent.usage import CgroupUsage

UID = "0a1b2c3d-0000-1111-2222-333344445555"


def write(file, text):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


@pytest.mark.parametrize(
    ("v1", "groups", "kept_cores"),
    [
        (
            False,
            {
                "kubepods.slice": 624,
                "system.slice": 100,
                "system.slice/kubelet.service": "kubelet",
                "system.slice/c.service": "runtime",
            },
            2.21,
        ),
        (
            True,
            {
                "kubepods": 16384,
                "system.slice": 1024,
                "system.slice/kubelet.service": "kubelet",
                "system.slice/c.service": "runtime",
            },
            0.94,
        ),
        (
            False,
            {
                "kubepods.slice": 624,
                "runtime.slice": 100,
                "system.slice": 100,
                "runtime.slice/k": "kubelet",
                "system.slice/c": "runtime",
            },
            3.88,
        ),
    ],
    ids=["cgroup v2", "cgroup v1 with cgroupfs", "a slice each"],
)
def test_the_cores_that_kubelet_and_runtime_keep_follow_from_the_cgroup_weights(
    tmp_path_factory, monkeypatch, v1, groups, kept_cores
):
    host, proc = tmp_path_factory.mktemp("h"), tmp_path_factory.mktemp("p")
    root = host / "sys/fs/cgroup" / ("cpu" if v1 else "")
    write(root / ("cpu.cfs_quota_us" if v1 else "cgroup.controllers"), "-1")
    for group, what in groups.items():
        name = "cgroup.procs" if isinstance(what, str) else "cpu.shares" if v1 else "cpu.weight"
        write(root / group / name, str({"kubelet": 7, "runtime": os.getpid()}.get(what, what)))
    write(proc / "7/comm", "kubelet\n")
    write(proc / "7/cmdline", "kubelet\0--config=/kubelet.yaml\0")
    write(host / "kubelet.yaml", "containerRuntimeEndpoint: unix:///var/run/moved.sock\n")
    (host / "run").mkdir()
    monkeypatch.setattr(os, "cpu_count", lambda: 16)
    with socket.socket(socket.AF_UNIX) as runtime:
        runtime.bind(str(host / "run/moved.sock"))
        runtime.listen()
        node = OwnNode(host, proc)
    assert node.socket == "run/moved.sock"
    assert node.cpu_left() == {"cores": 16, "kept_cores": pytest.approx(kept_cores, abs=0.01)}


def test_only_processes_in_the_lab_s_pods_are_found(tmp_path):
    (tmp_path / "var/log/pods" / f"lab_kafka-0_{UID}").mkdir(parents=True)
    (tmp_path / "var/log/pods" / f"laboratory_x_{UID[::-1]}").mkdir()
    groups = {
        1: f"/kubepods/pod{UID}/c",
        2: f"/kubepods-pod{UID.replace('-', '_')}.slice/c",
        3: f"/kubepods/pod{UID[::-1]}/c",
        4: "/system.slice",
    }
    for pid, group in groups.items():
        for name, text in {
            "comm": "java",
            "cgroup": f"0::{group}",
            "stat": f"{pid} (java) S 0",
        }.items():
            write(tmp_path / "proc" / str(pid) / name, text)
    found = processes.find_by_program(own_node.lab_pod_uids(tmp_path), "java", tmp_path / "proc")
    assert sorted((process.pid, process.pod) for process in found) == [(1, UID), (2, UID)]


@pytest.mark.parametrize(
    ("kubelet", "runtime", "used_s"),
    [
        ("system.slice/k", "system.slice/c", 5),
        ("system.slice/k", "system.slice/k", 2),
        ("system.slice", "system.slice/c", 20),
        ("", "system.slice/c", None),
    ],
    ids=[
        "a cgroup each",
        "one cgroup, as on k3s",
        "one within the other",
        "the root cgroup, which has the pods too",
    ],
)
def test_kubelet_and_runtime_are_measured_by_their_own_cgroups(
    tmp_path_factory, kubelet, runtime, used_s
):
    host, proc = tmp_path_factory.mktemp("h"), tmp_path_factory.mktemp("p")
    root = host / "sys/fs/cgroup"
    write(root / "cgroup.controllers", "cpu")
    for group, seconds in {
        "": 100,
        "kubepods.slice": 60,
        "system.slice": 20,
        "system.slice/k": 2,
        "system.slice/c": 3,
    }.items():
        write(root / group / "cpu.stat", f"usage_usec {seconds * 10**6}\n")
        write(
            root / group / "cgroup.procs",
            " ".join(
                str(pid) for pid, its in ((7, kubelet), (os.getpid(), runtime)) if its == group
            ),
        )
    write(proc / "7/comm", "kubelet\n")
    (host / "run/crio").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(host / "run/crio/crio.sock"))
        listening.listen()
        counters = OwnNode(host, proc).cpu()
    assert (counters.used_s, counters.pods_used_s, counters.services_used_s) == (100, 60, used_s)


@pytest.mark.parametrize("v1", [False, True], ids=["cgroup v2", "cgroup v1"])
def test_the_cpu_memory_and_disk_of_a_shippers_container_are_read(tmp_path_factory, v1):
    host, proc = tmp_path_factory.mktemp("h"), tmp_path_factory.mktemp("p")
    root, container = host / "sys/fs/cgroup", f"kubepods.slice/pod{UID}/cri-containerd-abc123.scope"
    cpu = root / ("cpu" if v1 else "")
    write(cpu / "system.slice/cgroup.procs", f"7 {os.getpid()}")
    write(cpu / container / "cgroup.procs", "9")
    if v1:
        write(root / "cpuacct" / container / "cpuacct.usage", str(3 * 10**9))
        write(root / "memory" / container / "memory.stat", "total_rss 4096\n")
    else:
        write(root / "cgroup.controllers", "cpu")
        write(root / container / "cpu.stat", "usage_usec 3000000\n")
        write(root / container / "memory.stat", "anon 4096\n")
    write(proc / "7/comm", "kubelet\n")
    (proc / "9/root/var/lib/shipper").mkdir(parents=True)
    (host / "run/crio").mkdir(parents=True)
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(host / "run/crio/crio.sock"))
        listening.listen()
        node = OwnNode(host, proc)
    assert CgroupUsage(proc).read(node, ["abc123", "ended"]) == {"abc123": (3, 4096, 0)}
