"""Tests process lookup on a made-up /proc, and loops with real processes."""

import os
import signal
import subprocess
import sys
import time

import pytest

from lab.adapters import local_processes
from lab.adapters.clock import SystemClock
from lab.agent.consul_agents import ConsulAgents
from lab.agent.loops import Loops
from lab.agent.processes import (
    Process,
    cpu_used_s,
    find_by_program,
    find_by_session,
    kill_all,
    loop_shells,
    process_tree,
    running_pod_uids,
)

ONE, OTHER = "1f" * 32, "2e" * 32
UNUSED_PID = 2**22 + 1
"""This is above the kernel's largest pid."""


def process(proc, pid, groups="", state="S", argv=("sh",), comm=None):
    folder = proc / str(pid)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "cgroup").write_text(groups)
    (folder / "comm").write_text(f"{comm or argv[0]}\n")
    (folder / "cmdline").write_text("\0".join([*argv, ""]))
    (folder / "stat").write_text(f"{pid} (a name) S x) {state} 1 2 3")


def test_a_program_is_found_in_any_pod_of_a_node(tmp_path):
    pod = f"0::/docker/{ONE}/kubelet-kubepods.slice/pod1/cri-2\n"
    process(tmp_path, 1, pod, "T", ["consul"])
    process(tmp_path, 2, pod, "S", ["consul-template"])
    process(tmp_path, 3, pod.replace(ONE, OTHER), "T", ["consul"])
    process(tmp_path, 4, pod, "Z", ["consul"])
    (tmp_path / "5").mkdir()  # This process exited after /proc was listed.
    assert find_by_program([ONE], "consul", tmp_path) == [Process(1, "T")]


def test_pods_are_those_with_a_running_process(tmp_path):
    """A pod's cgroup spells its uid with `_`, and that of a Guaranteed pod is one level higher."""
    one, two, three = (f"{number}5a2c209-d5be-46aa-89aa-dbd1f0bec144" for number in (1, 2, 3))
    slices = "0::/docker/{}/kubelet.slice/kubelet-kubepods{}-pod{}.slice/cri-containerd-2.scope\n"
    process(
        tmp_path,
        1,
        slices.format(ONE, "-burstable.slice/kubelet-kubepods-burstable", one.replace("-", "_")),
    )
    process(tmp_path, 2, slices.format(ONE, "", two.replace("-", "_")))
    process(tmp_path, 3, slices.format(ONE, "", three.replace("-", "_")), "Z")
    process(tmp_path, 4, slices.format(OTHER, "", three.replace("-", "_")))
    process(tmp_path, 5, f"0::/docker/{ONE}/init.scope\n")
    assert running_pod_uids([ONE], tmp_path) == {one, two}


def test_agents_are_named_by_their_last_node_option(tmp_path):
    process(tmp_path, 10, argv=["consul", "agent", "-node=pod-a", "-node=pod-a-a3-1"])
    process(tmp_path, 11, argv=["consul", "agent", "--node=pod-b"])
    process(tmp_path, 12, argv=["python3", "-node=no"])
    process(tmp_path, 13, argv=["", ""], comm="consul")
    assert ConsulAgents(tmp_path).running() == {"pod-a-a3-1", "pod-b"}


@pytest.mark.parametrize(
    "cgroups", ["4:cpu:/docker/{}/pod\n0::/\n", "0::/system.slice/docker-{}.scope/pod\n"]
)
def test_cpu_time_of_agents_is_listed_by_node_on_cgroup_v1_and_v2(tmp_path, cgroups):
    def start(pid, node, program, used_s):
        process(tmp_path, pid, cgroups.format(node), argv=[program, "agent", f"-node=pod-{pid}"])
        ticks = used_s * os.sysconf("SC_CLK_TCK") // 2
        (tmp_path / f"{pid}/stat").write_text(f"{pid} (x) S {'0 ' * 10}{ticks} {ticks}")

    agents = ConsulAgents(tmp_path)
    start(10, ONE, "consul", 2)
    start(11, ONE, "consul-template", 4)
    start(12, "3d" * 32, "consul", 6)
    assert agents.cpu_used_s([ONE, OTHER]) == [{"10": 2}, {}]
    start(13, OTHER, "consul", 8)
    assert agents.cpu_used_s([ONE, OTHER]) == [{"10": 2}, {"13": 8}]


def test_a_new_process_is_checked_again_for_a_while(tmp_path):
    now_s = 0.0
    process(tmp_path, 10, argv=["java"])
    process(tmp_path, 11, argv=["runc", "init"])
    agents = ConsulAgents(tmp_path, lambda: now_s)
    assert agents.running() == set()
    process(tmp_path, 11, argv=["consul", "agent", "-node=in-time"])
    now_s = 9.0
    assert agents.running() == {"in-time"}
    process(tmp_path, 10, argv=["consul", "agent", "-node=too-late"])
    now_s = 11.0
    assert agents.running() == {"in-time"}


def test_the_process_tree_has_the_children_and_their_command_lines():
    with subprocess.Popen(
        [sys.executable, "-c", "print(); input()", "a-child"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as child:
        child.stdout.readline()  # Until then, the child may have this process's command line.
        found, elsewhere = process_tree(os.getpid()), local_processes.process_tree(os.getpid())
        child.communicate(b"\n")
    assert found[child.pid].endswith("a-child")
    assert elsewhere[child.pid][0] == found[child.pid]
    assert {os.getpid(), child.pid} <= found.keys() & elsewhere.keys()
    assert 1 not in found


def test_used_cpu_is_that_of_the_kernel():
    before_s = time.process_time()
    assert (
        before_s - 0.02 <= cpu_used_s(os.getpid()) <= time.process_time() + 0.02
    )  # The kernel counts in steps of 10 ms.
    assert cpu_used_s(UNUSED_PID) == 0


def test_processes_that_start_during_the_end_are_killed_too():
    started = [subprocess.Popen(["sleep", "60"])]
    scans = []

    def find():
        scans.append(len(started))
        if len(scans) == 2:
            started.append(subprocess.Popen(["sleep", "60"]))
        return [Process(one.pid, "S") for one in started if one.poll() is None]

    assert kill_all(find, within_s=5.0) == []
    assert [one.wait(5) for one in started] == [-signal.SIGKILL] * 2
    assert kill_all(lambda: [Process(UNUSED_PID, "D")], within_s=0.0) == [Process(UNUSED_PID, "D")]


class LocalNode:
    """Stands for a node, and runs its programs on this machine."""

    def __init__(self):
        self.charged = []

    def command_in_node(self, argv):
        return list(argv)

    def move_to_cgroup(self, pid, group):
        self.charged.append((pid, group))


@pytest.mark.parametrize("group", ["", "kubelet.slice"])
def test_a_loop_runs_until_it_is_ended_and_starts_only_once(group, tmp_path):
    name, loops, node = f"lab-test-{os.getpid()}", Loops(), LocalNode()
    try:
        script = f"while :; do echo >> {tmp_path}/turns; sleep 0.01; done"
        loops.start(name, [node], script, group)
        until_s = time.monotonic() + 10
        while not (tmp_path / "turns").exists() and time.monotonic() < until_s:
            SystemClock().sleep(0.01)
        loops.start(name, [node], script, group)
        (shell,) = loops._started
        assert len(loops.pids(name)) >= 1
        assert node.charged == ([(shell.pid, group)] if group else [])
        assert (shell.pid in loops.charged_pids()) == bool(group)
        assert Loops().end(name) == [], "another session can end it"
        assert shell.wait(5) == -signal.SIGKILL
        assert (len(loops.pids(name)), loops.end(name), loops.charged_pids()) == (0, [], set())
    finally:
        for started in loops._started:
            started.kill()
            started.wait()


def test_the_children_of_a_loop_are_found_after_its_shell_has_exited():
    """The shell can exit between two scans, which leaves its child without a known parent."""
    name = f"lab-test-orphan-{os.getpid()}"
    script = "sleep 60 & echo $!; read -r _"
    with subprocess.Popen(
        ["sh", "-c", script, name],
        start_new_session=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as shell:
        orphan = int(shell.stdout.readline())
        (session,) = set(
            loop_shells(name).values()
        )  # The child has the shell's name until it executes `sleep`.
        shell.kill()
    assert [process.pid for process in find_by_session([session])] == [orphan]
    os.kill(orphan, signal.SIGKILL)
