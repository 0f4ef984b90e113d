"""Tests reading a container's CPU, memory and disk from fake cgroup trees."""

import shutil

import pytest

from lab.agent import processes
from lab.agent.nodes import Node
from lab.agent.usage import CgroupUsage

NODE, GROUP = "f" * 64, "kubelet.slice/pod1.slice/cri-containerd-abc123.scope"
TREES = {
    "v1": {
        "cpu/{}/cgroup.procs": "7\n",
        "cpuacct/{}/cpuacct.usage": "2500000000\n",
        "memory/{}/memory.stat": "cache 9\ntotal_rss 4096\n",
    },
    "v2": {
        "{}/cgroup.procs": "7\n",
        "{}/cpu.stat": "usage_usec 2500000\n",
        "{}/memory.stat": "anon 4096\nfile 9\n",
    },
}


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.mark.parametrize("version", TREES)
def test_usage_of_a_container_is_read_until_it_ends(tmp_path, version):
    proc, groups = tmp_path / "proc", tmp_path / "cgroup"
    own = f"{'3:cpu' if version == 'v1' else '0:'}:/docker/{NODE}/init.scope\n"
    write(
        proc,
        {
            "5/cgroup": own,
            "5/status": "NSpid:\t5\t1\n",
            "7/root/var/lib/shipper/queue/chunk": "x" * 50_000,
        },
    )
    write(
        groups,
        {name.format(f"docker/{NODE}/{GROUP}"): text for name, text in TREES[version].items()},
    )
    node, usage = Node(NODE, proc, groups), CgroupUsage(proc)
    assert usage.read(node, ["abc123", "not-started"]) == {
        "abc123": (2.5, 4096, pytest.approx(50_000, rel=0.35))
    }
    shutil.rmtree(groups)
    assert usage.read(node, ["abc123"]) == {}


def test_only_shippers_inside_the_lab_are_found(tmp_path):
    for pid, cgroup, environ in (
        (1, NODE, "A=1\0LAB_SHIPPER=own\0"),
        (2, NODE, "A=LAB_SHIPPER=\0"),
        (3, "other", "LAB_SHIPPER=own\0"),
    ):
        write(
            tmp_path / str(pid),
            {"cgroup": f"0::/{cgroup}\n", "environ": environ, "stat": f"{pid} (x) S 0"},
        )
    assert [
        process.pid for process in processes.find_by_variable([NODE], "LAB_SHIPPER", tmp_path)
    ] == [1]
