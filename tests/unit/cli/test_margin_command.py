"""Runs `lab margin` through kubectl, against a mock API server on loopback."""

import json
import subprocess
import sys
import threading
from contextlib import suppress

import psutil
import pytest

from lab.adapters.clock import SystemClock
from lab.margin import survey
from tests.support.mock_cluster import MockCluster, MockNode, daemonset_pod, mock_pod, served
from tests.support.node_layouts import LAYOUTS, true_node

pytestmark = pytest.mark.needs("kubectl")


def arguments(kubeconfig):
    return ["margin", "--kubeconfig", str(kubeconfig), "--context", "mock"]


def test_a_low_margin_is_printed_with_its_step_and_fails_a_job(lab, tmp_path, monkeypatch):
    monkeypatch.setattr(survey, "WINDOW_S", 1.1)
    nodes = [MockNode("busy", use={"kubelet": 1.5, "runtime": 1.5}), MockNode("calm")]
    pods = [mock_pod("logs-1", "fluent-bit", owner="DaemonSet/logs")]

    with served(MockCluster(SystemClock(), nodes, pods), tmp_path) as kubeconfig:
        as_text = lab(*arguments(kubeconfig))
        as_json = lab(*arguments(kubeconfig), "--json")

    assert (as_text.code, as_json.code) == (1, 1)
    text, groups = as_text.out, json.loads(as_json.out)["groups"]
    assert text.index("CRITICAL: 1 node (busy)") < text.index("OK: 1 node (calm)")
    assert "sudo systemctl set-property system.slice CPUWeight=833" in text
    assert "DaemonSet/logs" in text
    assert [group["nodes"] for group in groups] == [["busy"], ["calm"]]


@pytest.mark.parametrize("is_throttled", [False, True])
def test_ctrl_c_ends_the_wait_for_the_pods(tmp_path, is_throttled):
    is_asked, is_over = threading.Event(), threading.Event()

    class Stuck(MockCluster):
        def answer(self, method, target, accept):
            if not target.startswith("/api/v1/pods"):
                return super().answer(method, target, accept)
            is_asked.set()
            if not is_throttled:
                is_over.wait(100)
            return 429, b"slow down"

    with served(Stuck(SystemClock(), [MockNode("a")]), tmp_path) as kubeconfig:
        argv = [sys.executable, "-m", "lab.cli", *arguments(kubeconfig)]
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True) as command:
            try:
                assert is_asked.wait(100)
                command.terminate()  # A job in the background ignores SIGINT; the lab treats both alike.
                _, errors = command.communicate(timeout=20)
            finally:
                command.kill()
                is_over.set()

    assert command.returncode == 4
    assert "changed nothing" in errors
    assert "lab status" not in errors


def full_node(name, cores):
    layout = LAYOUTS["kubespray"]
    return true_node(layout, cores).as_mock(name, pods=30)


@pytest.mark.timing
@pytest.mark.parametrize("has_daemonset", [False, True])
def test_a_thousand_nodes_take_under_a_minute_and_300_mb(tmp_path, has_daemonset):
    nodes = [full_node(f"n{number}", 32 * (1 + number % 2)) for number in range(1000)]
    sidecar = {"name": "logs", "image": "vector", "env": 80 * [{"name": "A", "value": 40 * "a"}]}
    pods = [mock_pod(f"p{number}", "web", sidecar, owner="Job/web") for number in range(30_000)]
    if has_daemonset:
        pods += [daemonset_pod(node.name) for node in nodes]

    clock = SystemClock()
    cluster = MockCluster(clock, nodes, pods)
    with served(cluster, tmp_path, delay_s=0.05) as kubeconfig:
        started_s = clock.now_s()
        command = psutil.Popen(
            [sys.executable, "-m", "lab.cli", *arguments(kubeconfig)], stdout=subprocess.PIPE
        )
        megabytes = cpu_s = 0
        while command.poll() is None:
            with suppress(psutil.Error):
                processes = [command, *command.children(recursive=True)]
                megabytes = max(megabytes, sum(each.memory_info().rss for each in processes) / 1e6)
                cpu_s = max(cpu_s, sum(sum(each.cpu_times()[:2]) for each in processes))
            clock.sleep(0.1)
        took_s = clock.now_s() - started_s

    figures = f"{took_s:.0f} s, {cpu_s:.0f} s of CPU, {megabytes:.0f} MB"
    print(f"{figures}, {len(cluster.requests)} requests")  # noqa: T201
    assert b"high enough on 1,000" in b" ".join(command.communicate()[0].split())
    assert took_s < 60
    assert megabytes < 300
