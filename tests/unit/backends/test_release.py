"""Tests what is left of a kind cluster after a run, however the run ends, and what `lab status` and `lab heal` do with it."""

import json
import signal
import threading
from contextlib import contextmanager, nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from lab.backends.kind import release
from lab.backends.kind.release import ClusterRelease
from lab.cli import cluster_commands, status_command
from lab.clusters.kind import bring_up
from lab.clusters.kind.leftovers import LabInventory
from lab.core import paths
from lab.core.errors import Unavailable
from lab.history.history import Event
from lab.platform import health
from lab.runner.lock import run_lock
from tests.support.fakes import FakeClock, FakeProgress, silent

STEADY_END = Event(0, 0, "phase", None, {"phase": "steady", "state": "end"})
NODE_LOST = Event(0, 0, "node", None, {"node": "a", "ready": "Unknown"})


def ready(name, is_ready=True, **metadata):
    return {
        "metadata": {"name": name, **metadata},
        "status": {"conditions": [{"type": "Ready", "status": str(is_ready)}]},
    }


class Collapsed:
    """Fakes a cluster, its API and its balancer. Without caps its node returns after 10 s, a pod runs after 20 s, and is a backend after
    30 s. Until then an evicted pod answers.
    """

    name, roles, wanted = "lab", ("a", "b"), 2
    app_nodes = roles

    def __init__(self):
        self.clock, self.lifted_s = FakeClock(), None
        self.docker = SimpleNamespace(
            nodes=lambda _: [SimpleNamespace(state="running")] * 2, has_agent=lambda: False
        )

    def remove_cpu_limits(self):
        self.lifted_s = self.clock.now

    @property
    def free_s(self):
        return 0 if self.lifted_s is None else self.clock.now - self.lifted_s

    def kube(self):
        return self

    balancer = kube

    def close(self): ...
    def request_page(self): ...

    def nodes(self):
        return [ready("a", self.free_s >= 10), ready("b")]

    def pods(self, selector):
        return [ready("old", deletionTimestamp="now"), ready("new", self.free_s >= 20)]

    def get(self, path):
        return {"spec": {"replicas": self.wanted}}

    def backends(self):
        return {"old:app": True, "new:app": self.free_s >= 30}


class Console(FakeProgress):
    said = ""

    def text(self, text):
        self.said += text


@pytest.fixture(autouse=True)
def state(monkeypatch, tmp_path):
    for name in ("LOCK", "CLUSTER_STAMP", "FAULT_LEDGER_FILE"):
        monkeypatch.setattr(paths, name, tmp_path / name)
    monkeypatch.setattr(release, "prioritized", nullcontext)
    monkeypatch.setattr(bring_up, "up", MagicMock())


def run(cluster, *events, then=lambda: None, **options):
    with ClusterRelease(console := Console(), **options) as released:
        for event in events:
            released.observe(event)
        release.lift_caps(console, cluster)
        released.end_run(cluster)
        then()
    return console.said


def test_the_report_is_written_after_the_caps_are_lifted_and_before_the_wait_for_a_pod_that_stays():
    cluster, seen = Collapsed(), []
    assert (
        run(cluster, STEADY_END, then=lambda: seen.append((cluster.lifted_s, cluster.free_s))) == ""
    )
    assert (seen, cluster.free_s) == ([(1000, 0)], 30)


def test_the_lab_comes_before_other_work_until_the_app_answers(monkeypatch):
    cluster, seen_s = Collapsed(), []

    @contextmanager
    def prioritized(_nodes):
        seen_s.append(cluster.free_s)
        yield
        seen_s.append(cluster.free_s)

    monkeypatch.setattr(release, "prioritized", prioritized)
    run(cluster, STEADY_END)
    assert seen_s == [0, 30]


def test_the_app_is_awaited_after_an_error_too():
    with pytest.raises(Unavailable):
        run(cluster := Collapsed(), STEADY_END, then=silent)
    assert cluster.free_s == 30


@pytest.mark.parametrize(
    ("events", "is_marked"), [((STEADY_END, NODE_LOST), True), ((NODE_LOST, STEADY_END), False)]
)
def test_only_a_node_lost_after_the_steady_phase_makes_the_next_run_recreate_the_cluster(
    events, is_marked
):
    run(Collapsed(), *events)
    assert bring_up._read_stamp().endswith(bring_up.COLLAPSED_MARK) == is_marked


@pytest.mark.parametrize(("lost", "is_marked"), [("a", False), ("b", True)])
def test_the_cluster_is_kept_if_it_lost_only_the_node_that_the_run_stopped(lost, is_marked):
    start = Event(
        0, 0, "fault", None, {"change": "open", "effects": ["nodes-stopped"], "nodes": ["a"]}
    )
    run(
        Collapsed(),
        start,
        STEADY_END,
        Event(0, 0, "node", None, {"node": lost, "ready": "Unknown"}),
    )
    assert paths.CLUSTER_STAMP.exists() == is_marked


@pytest.mark.parametrize(
    ("events", "waited_s"), [((STEADY_END, NODE_LOST), 0), ((STEADY_END,), 30)]
)
def test_the_app_of_a_cluster_that_the_next_run_removes_is_not_awaited(events, waited_s):
    run(cluster := Collapsed(), *events, has_next_run=True)
    assert (cluster.free_s, bring_up.up.called) == (waited_s, False)


def test_a_collapsed_cluster_is_replaced_after_the_report_and_its_app_is_not_awaited():
    run(cluster := Collapsed(), STEADY_END, NODE_LOST, then=bring_up.up.assert_not_called)
    assert (bring_up.up.call_count, cluster.free_s) == (1, 0)


def test_a_cluster_that_cannot_be_replaced_is_a_warning():
    bring_up.up.side_effect = silent
    assert "is not replaced: timed out; try: lab up" in run(Collapsed(), STEADY_END, NODE_LOST)


def test_a_collapsed_cluster_that_is_gone_is_not_started_again():
    cluster = Collapsed()
    cluster.docker.nodes = lambda _: []
    run(cluster, STEADY_END, NODE_LOST)
    bring_up.up.assert_not_called()


@pytest.mark.parametrize(
    ("broken", "seen"),
    [
        (
            "request_page",
            "2 of 2 nodes are Ready, 1 of 2 app pods run, but could not ask a silent service: timed out",
        ),
        ("remove_cpu_limits", "the CPU caps are not lifted: timed out"),
        (
            "remove_cpu_limits",
            "the app does not answer yet: 1 of 2 nodes are Ready, 0 of 2 app pods run",
        ),
    ],
)
def test_an_app_that_does_not_return_is_a_warning_with_what_was_last_seen(broken, seen):
    setattr(cluster := Collapsed(), broken, silent)
    assert seen in run(cluster, STEADY_END)
    assert cluster.clock.now == 1000 + release.APP_TIMEOUT_S


def test_consuls_servers_are_restarted_once_if_only_the_balancer_stays_stale():
    cluster = Collapsed()
    cluster.core, cluster.nodes = "core", MagicMock(side_effect=cluster.nodes)
    cluster.backends = lambda: {"new:app": cluster.nodes.signal.called}
    assert run(cluster, STEADY_END) == ""
    cluster.nodes.signal.assert_called_once_with(["core"], "consul", signal.SIGKILL)
    assert cluster.free_s == release.APP_TIMEOUT_S


@pytest.mark.parametrize(
    ("phantoms", "restarts"), [((0, 2000), 1), ((2000, None), 1), ((2000, 0), 0), ((None,), 0)]
)
def test_all_of_consul_is_restarted_at_once_if_the_last_count_showed_poison(phantoms, restarts):
    cluster = Collapsed()
    cluster.core, cluster.nodes = "core", MagicMock(side_effect=cluster.nodes)
    counts = [{"series": "gossip_phantoms", "value": count} for count in phantoms]
    assert run(cluster, STEADY_END, *(Event(0, 0, "sample", None, count) for count in counts)) == ""
    assert [call.args[0] for call in cluster.nodes.signal.mock_calls] == [["a", "b"]] * restarts
    assert cluster.free_s == 30


def test_an_app_without_pods_is_not_awaited():
    (cluster := Collapsed()).wanted = 0
    assert (run(cluster, STEADY_END), cluster.lifted_s, cluster.free_s) == ("", 1000, 0)


def test_the_cluster_of_another_run_is_left_alone():
    run(refused := Collapsed())
    with run_lock(paths.LOCK, FakeClock()):
        run(overtaken := Collapsed(), STEADY_END, NODE_LOST)
    assert (refused.free_s, overtaken.free_s, paths.CLUSTER_STAMP.exists()) == (0, 0, False)


def test_lab_heal_releases_the_cluster_of_a_killed_run(monkeypatch):
    cluster = Collapsed()
    monkeypatch.setattr(cluster_commands, "open_clusters", lambda: [cluster])
    for name in ("removal", "prepare"):
        monkeypatch.setattr(cluster_commands, name, MagicMock())
    cluster_commands.heal()
    assert cluster.free_s == 30


@pytest.fixture
def status(monkeypatch, capsys):
    def status(cluster, **options):
        monkeypatch.setattr(status_command.engine, "find_running_engine", lambda: True)
        monkeypatch.setattr(status_command, "open_clusters", lambda: [cluster])
        monkeypatch.setattr(
            status_command.leftovers, "read_status", lambda *_: LabInventory(["lab"], [], [])
        )
        status_command.status(**options)
        return " ".join(capsys.readouterr().out.split())

    return status


def test_lab_status_counts_nodes_and_pods(status):
    assert "1 of 2 nodes are Ready pods 0 of 2 app pods run" in status(Collapsed())
    counts = {"nodes_ready": 1, "nodes": 2, "pods_running": 0, "pods_wanted": 2}
    assert json.loads(status(Collapsed(), as_json=True)) == {
        "clusters": ["lab"],
        "open_faults": [],
        "leftovers": [],
        **counts,
    }


def test_lab_status_does_not_wait_for_an_api_server_that_hangs(status, monkeypatch):
    monkeypatch.setattr(health, "QUICK_TIMEOUT_S", 0.01)
    cluster, over = Collapsed(), threading.Event()
    cluster.nodes = lambda: over.wait() and []
    try:
        assert "unknown: the API server did not answer" in status(cluster)
        assert json.loads(status(cluster, as_json=True))["nodes_ready"] is None
    finally:
        over.set()
