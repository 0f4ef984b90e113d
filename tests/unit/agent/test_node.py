"""Tests a node's cgroups, v1 and v2, on made-up file trees."""

import json
from functools import partial

import pytest

from lab.agent import nodes
from lab.agent.commands import Handlers
from lab.agent.failure import CommandFailed, NodeGone
from lab.agent.nodes import CpuCounters, CpuSettings, Node, thaw_frozen_cgroups
from lab.core.nodes import Nodes

ID = "4f" * 32


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def process(root, pid, groups, pids):
    write(root / f"proc/{pid}/cgroup", groups)
    write(root / f"proc/{pid}/status", f"Name:\tinit\nNSpid:\t{pids}\n")


def v1(root, path):
    process(
        root,
        7,
        f"5:cpuacct:{path}\n4:cpu:{path}/init.scope\n1:name=systemd:{path}/init.scope\n0::/\n",
        "7\t1",
    )
    write(root / f"cg/cpu{path}/cpu.stat", "nr_periods 100\nnr_throttled 40\nthrottled_time 123\n")
    write(root / f"cg/cpuacct{path}/cpuacct.usage", "2500000000\n")
    write(root / f"cg/cpuacct{path}/kubelet.slice/cpuacct.usage", "1500000000\n")
    write(root / f"cg/cpuacct{path}/{nodes.PODS}/cpuacct.usage", "1250000000\n")
    write(root / f"cg/cpu{path}/kubelet.slice/cpu.shares", "98304\n")


def v2(root, path):
    process(root, 7, f"0::{path}/init\n", "7\t1")
    write(
        root / f"cg{path}/cpu.stat",
        "usage_usec 2500000\nuser_usec 1\nnr_periods 100\nnr_throttled 40\nthrottled_usec 1\n",
    )
    write(root / f"cg{path}/kubelet.slice/cpu.stat", "usage_usec 1500000\n")
    write(root / f"cg{path}/{nodes.PODS}/cpu.stat", "usage_usec 1250000\nuser_usec 1\n")
    write(root / f"cg{path}/kubelet.slice/cpu.weight", "9600\n")


@pytest.mark.parametrize("lay_out", [v1, v2])
@pytest.mark.parametrize("path", [f"/docker/{ID}", f"/system.slice/docker-{ID}.scope"])
def test_counters_and_weights_are_those_of_the_container(tmp_path, lay_out, path):
    process(
        tmp_path, 3, f"0::/docker/{ID}/kubelet.slice/pod1\n", "3\t55\t1"
    )  # This is the init process of a pod.
    lay_out(tmp_path, path)
    node = Node(ID, tmp_path / "proc", tmp_path / "cg")
    assert node.cpu() == CpuCounters(
        used_s=2.5, periods=100, throttled_periods=40, pods_used_s=1.25
    )
    assert (node.cgroup_used_s("kubelet.slice"), node.cpu_weight("kubelet.slice")) == (1.5, 9600)
    with pytest.raises(CommandFailed, match=r"system\.slice"):
        node.cpu_weight("system.slice")


@pytest.mark.parametrize(
    ("lay_out", "folder"), [(v1, f"cg/cpu/docker/{ID}"), (v2, f"cg/docker/{ID}")]
)
def test_a_cgroup_within_the_node_has_its_own_cap_and_counters(tmp_path, lay_out, folder):
    lay_out(tmp_path, f"/docker/{ID}")
    files = {"cpu.cfs_quota_us": "-1", "cpu.cfs_period_us": "100000", "cpu.max": "max 100000"}
    for name, text in files.items():
        write(tmp_path / folder / name, text)
        write(tmp_path / folder / nodes.PODS / name, text)
    write(
        tmp_path / folder / nodes.PODS / "cpu.stat",
        "usage_usec 1250000\nnr_periods 9\nnr_throttled 3\n",
    )
    for name in ("cg/cpuset/cpuset.effective_cpus", "cg/cpuset.cpus.effective"):
        write(tmp_path / name, "0-1")
    node = Node(ID, tmp_path / "proc", tmp_path / "cg")
    node.write_cap(0.125, 0.1, nodes.PODS)
    assert (node.cpu_settings(nodes.PODS).cap_cores, node.cpu_settings().cap_cores) == (0.125, 0)
    assert node.cgroup_cpu(nodes.PODS) == CpuCounters(1.25, 9, 3)
    assert not list(tmp_path.rglob("*burst*")), "this kernel has no bursts"


@pytest.mark.parametrize(
    ("lay_out", "folder", "burst"),
    [(v1, f"cg/cpu/docker/{ID}", "cpu.cfs_burst_us"), (v2, f"cg/docker/{ID}", "cpu.max.burst")],
)
def test_only_a_cgroup_within_the_node_may_save_its_quota_and_only_while_it_is_capped(
    tmp_path, lay_out, folder, burst
):
    lay_out(tmp_path, f"/docker/{ID}")
    for group in ("", nodes.PODS):
        for name, text in {
            "cpu.cfs_quota_us": "-1",
            "cpu.cfs_period_us": "100000",
            burst: "0",
        }.items():
            write(tmp_path / folder / group / name, text)
    node = Node(ID, tmp_path / "proc", tmp_path / "cg")
    for cap_cores, saved_us in ((0.1, "50000"), (0, "0")):
        node.write_cap(cap_cores, 0.5)
        node.write_cap(cap_cores, 0.5, nodes.PODS)
        assert [(tmp_path / folder / group / burst).read_text() for group in ("", nodes.PODS)] == [
            "0",
            saved_us,
        ]


@pytest.mark.parametrize(
    ("lay_out", "allowed", "groups"),
    [
        (v1, "cg/cpuset/docker/cpuset.effective_cpus", [ID, f"{ID}/pod"]),
        (v2, "cg/docker/cpuset.cpus.effective", [ID]),
    ],
)
def test_nodes_are_pinned_to_the_allowed_cores_in_turn_and_get_all_of_them_back(
    tmp_path, lay_out, allowed, groups
):
    lay_out(tmp_path, f"/docker/{ID}")
    files = [(tmp_path / allowed).parent / group / "cpuset.cpus" for group in groups]
    for file in (tmp_path / allowed, *files):
        write(file, "2-3,8\n")
    for number, cores in ((1, "3"), (2, "8"), (3, "2"), (None, "2,3,8")):
        Node(ID, tmp_path / "proc", tmp_path / "cg").pin(number)
        assert {file.read_text() for file in files} == {cores}


@pytest.mark.parametrize(
    ("lay_out", "files"),
    [
        (
            v1,
            {
                "cpu/docker/{}/cpu.cfs_quota_us": "-1",
                "cpu/docker/{}/cpu.cfs_period_us": "100000",
                "cpuset/docker/{}/cpuset.effective_cpus": "3",
                "cpuset/docker/cpuset.effective_cpus": "2-3,8",
            },
        ),
        (
            v2,
            {
                "docker/{}/cpu.max": "max 100000",
                "docker/{}/cpuset.cpus.effective": "3",
                "cpuset.cpus.effective": "2-3,8",
            },
        ),
    ],
)
def test_a_cap_is_written_exactly_and_read_back(tmp_path, lay_out, files):
    lay_out(tmp_path, f"/docker/{ID}")
    for name, text in files.items():
        write(tmp_path / "cg" / name.format(ID), f"{text}\n")
    node = Node(ID, tmp_path / "proc", tmp_path / "cg")
    assert node.cpu_settings() == CpuSettings(0.0, 0.1, cpus=(3,), machine_cpus=(2, 3, 8))
    for cap_cores, period_s in ((0.0312, 0.5), (0.0, 0.25)):
        node.write_cap(cap_cores, period_s)
        assert node.cpu_settings() == CpuSettings(cap_cores, period_s, (3,), (2, 3, 8))
    with pytest.raises(ValueError, match="leaves no CPU time"):
        node.write_cap(1e-9, 0.1)


def test_a_node_that_was_restarted_is_looked_up_again(tmp_path, monkeypatch):
    monkeypatch.setattr(
        nodes, "Node", partial(Node, proc=tmp_path / "proc", groups=tmp_path / "cg")
    )
    handlers = Handlers()
    (tmp_path / "proc").mkdir()
    with pytest.raises(NodeGone):
        handlers.dispatch({"order": "cpu", "node": ID})
    process(tmp_path, 7, f"0::/docker/{ID}\n", "7\t1")
    write(tmp_path / "proc/7/root/etc/name", "old")
    assert handlers.dispatch({"order": "read", "node": ID, "path": "/etc/name"}) == "old"
    process(tmp_path, 7, "0::/somebody\n", "7")
    process(tmp_path, 8, f"0::/docker/{ID}\n", "8\t1")
    handlers.dispatch({"order": "write", "node": ID, "path": "/etc/name", "text": "new"})
    assert (tmp_path / "proc/8/root/etc/name").read_text() == "new"


def test_cpu_counters_reach_the_client_through_json(tmp_path, monkeypatch):
    monkeypatch.setattr(
        nodes, "Node", partial(Node, proc=tmp_path / "proc", groups=tmp_path / "cg")
    )
    v2(tmp_path, f"/docker/{ID}")
    handlers = Handlers()

    def transport(command, within_s, **params):
        return json.loads(json.dumps(handlers.dispatch({"order": command, **params})))

    client = Nodes(transport, lambda: {"running": ID})
    assert client.cpu("running") == CpuCounters(2.5, 100, 40, 1.25)


def test_frozen_groups_below_a_container_are_thawed(tmp_path):
    own, below, other = (
        tmp_path / name / "freezer.state"
        for name in ("docker/abc", "docker/abc/pod/x.scope", "docker/def")
    )
    for state in (own, below, other):
        write(state, "FROZEN\n")
    assert thaw_frozen_cgroups("abc", tmp_path) == 2
    assert [state.read_text().strip() for state in (own, below, other)] == [
        "THAWED",
        "THAWED",
        "FROZEN",
    ]
    assert thaw_frozen_cgroups("abc", tmp_path) == 0


def test_no_command_reaches_a_container_that_is_not_the_labs(tmp_path, monkeypatch):
    ours, other, removed = ("1a" * 32, "2b" * 32, "3c" * 32)
    for container, labels in (
        (ours, {"io.x-k8s.kind.cluster": "cascade-lab-neighbour"}),
        (other, None),
    ):
        write(tmp_path / container / "config.v2.json", json.dumps({"Config": {"Labels": labels}}))
    monkeypatch.setattr(
        nodes, "require_lab_node", partial(nodes.require_lab_node, containers=tmp_path)
    )
    handlers = Handlers()
    signal = {"order": "send_signal", "program": "no such program", "number": 0}
    assert handlers.dispatch({**signal, "nodes": [ours, removed]}) == 0
    for wrong in (other, "", "../x"):  # An empty id would match every cgroup.
        with pytest.raises(CommandFailed, match="reach the container"):
            handlers.dispatch({**signal, "nodes": [ours, wrong]})
        with pytest.raises(CommandFailed, match="reach the container"):
            handlers.dispatch({"order": "cpu", "node": wrong})


def test_a_charged_process_also_gets_the_nodes_cores_on_cgroup_v1(tmp_path):
    """On another core it would use up the node's cap without competing with the kubelet by weight."""
    v1(tmp_path, f"/docker/{ID}")
    write(tmp_path / f"cg/cpuset/docker/{ID}/cgroup.procs", "")
    Node(ID, tmp_path / "proc", tmp_path / "cg").move_to_cgroup(42, "kubelet.slice")
    for group in (f"cpu/docker/{ID}/kubelet.slice/lab-load", f"cpuset/docker/{ID}"):
        assert (tmp_path / "cg" / group / "cgroup.procs").read_text() == "42"


def test_a_charged_process_counts_as_the_nodes_use_where_cpuacct_is_mounted_separately(tmp_path):
    v1(tmp_path, f"/docker/{ID}")
    write(tmp_path / f"cg/cpuset/docker/{ID}/cgroup.procs", "")
    write(tmp_path / f"cg/cpuacct/docker/{ID}/kubelet.slice/cpuacct.usage", "0")
    Node(ID, tmp_path / "proc", tmp_path / "cg").move_to_cgroup(42, "kubelet.slice")
    assert (
        tmp_path / f"cg/cpuacct/docker/{ID}/kubelet.slice/lab-load/cgroup.procs"
    ).read_text() == "42"
