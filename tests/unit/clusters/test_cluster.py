"""Tests the routes between several kind clusters, and that a removed cluster leaves nothing behind."""

import contextlib
import signal
import subprocess
from types import SimpleNamespace

import pytest

from lab.adapters import local_processes
from lab.backends.kind import prepare
from lab.clusters.kind import bring_up, host, leftovers
from lab.clusters.kind import cluster as kind
from lab.core import paths
from lab.core.errors import Aborted, Unavailable
from tests.support.fake_engine import FakeAgent, FakeDocker, clusters
from tests.support.fakes import FakeProgress

MAIN, SMALL, SECOND = "cascade-lab", "cascade-lab-neighbour", "cascade-lab-neighbour-2"
SMALL_NODES = [f"container {SMALL}-control-plane", f"container {SMALL}-worker"]


@pytest.fixture
def docker(monkeypatch):
    """Return an engine with all three clusters. It can remove nodes, and kind fails after creating the first node of a cluster."""
    docker = FakeDocker(MAIN, SMALL, SECOND)

    def run(argv, **_):
        if argv[:2] == ["docker", "rm"]:
            docker.clusters = {
                name: left
                for name, nodes in docker.clusters.items()
                if (left := [n for n in nodes if f"id-{n}" not in argv])
            }
        else:
            docker.clusters[SMALL] = [f"{SMALL}-control-plane"]
            raise Aborted("run kind", "exit 1")

    monkeypatch.setattr(kind, "require_kind_binary", lambda: "kind")
    monkeypatch.setattr(kind, "shell", SimpleNamespace(run=run))
    return docker


def test_each_cluster_has_routes_to_the_pods_and_services_of_the_others(docker):
    agent = FakeAgent()
    main, small, second = clusters(docker, agent)
    assert small.connect([main])
    assert second.connect([main, small])
    far, near, last = (docker.node_addresses(name) for name in (MAIN, SMALL, SECOND))
    for node in far:
        assert (
            f"ip route replace 198.19.129.0/24 via {near[f'{SMALL}-worker']}"
            in agent.ran[f"id-{node}"]
        )
    for node in (*near, *last):
        assert (
            f"ip route replace 198.19.1.0/24 via {far['cascade-lab-worker']}"
            in agent.ran[f"id-{node}"]
        )
        assert (
            f"ip route replace 198.19.192.0/20 via {far['cascade-lab-worker']}"
            in agent.ran[f"id-{node}"]
        ), "the core node serves them"
    for node in (*far, *near):
        assert (
            f"ip route replace 198.19.145.0/24 via {last[f'{SECOND}-worker']}"
            in agent.ran[f"id-{node}"]
        )


def test_a_cluster_whose_nodes_have_no_address_yet_is_not_connected(docker):
    main = clusters(docker)[0]
    docker.node_addresses = lambda _: {"cascade-lab-control-plane": "198.18.1.2"}
    assert not main.connect()


def test_a_removed_neighbour_leaves_no_node_route_or_file(docker):
    agent = FakeAgent()
    main, small, second = clusters(docker, agent)
    small.kubeconfig.touch()
    assert prepare.remove_temporary_clusters(FakeProgress(), [main, small, second])
    assert list(docker.clusters) == [MAIN]
    assert not small.kubeconfig.exists()
    for node in main.roles:
        assert set(agent.ran[f"id-{node}"]) == {
            f"ip route del {cidr} 2>/dev/null || true"
            for cidr in (
                *small.pod_cidrs.values(),
                "198.19.208.0/20",
                *second.pod_cidrs.values(),
                "198.19.224.0/20",
            )
        }
    assert not prepare.remove_temporary_clusters(FakeProgress(), [main, small, second])


def test_a_cluster_is_removed_even_if_its_nodes_do_not_answer(docker):
    assert prepare.remove_temporary_clusters(
        FakeProgress(), clusters(docker, FakeAgent(run=Unavailable, thaw=Unavailable))
    )
    assert list(docker.clusters) == [MAIN]


def test_down_removes_all_clusters_before_their_network(docker):
    agent = FakeAgent()
    host.apply_host_settings(agent)
    bring_up.down(FakeProgress(), clusters(docker, agent))
    assert (docker.clusters, docker.network, docker.agent) == ({}, False, False)
    assert agent.asked[-1] == ("blackhole", {"cidr": host.LAB_ADDRESS_RANGE, "there": False})


def test_a_cluster_that_kind_could_not_create_is_removed(docker):
    del docker.clusters[SMALL]
    with pytest.raises(Aborted):
        clusters(docker)[1].create(FakeProgress())
    assert SMALL not in docker.clusters


def test_the_nodes_reach_each_other_without_the_user_s_proxy(docker, monkeypatch):
    """kind adds its own exceptions if it is given any."""
    del docker.clusters[SMALL]
    seen = {}
    monkeypatch.setattr(
        kind, "shell", SimpleNamespace(run=lambda argv, **more: seen.update(more["env"]))
    )
    monkeypatch.setenv("NO_PROXY", "intranet.example")
    clusters(docker)[1].create(FakeProgress())
    assert seen["NO_PROXY"].split(",") == ["intranet.example", host.LAB_ADDRESS_RANGE]


def test_an_orphaned_kind_create_is_killed_but_a_similar_process_is_not(
    docker, monkeypatch, tmp_path
):
    """The orphaned kind process has not created a node yet."""
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    (tmp_path / "create").write_text(
        "sleep 60; true"
    )  # what a shell does with the command line of `kind create`
    docker.clusters = {MAIN: docker.clusters[MAIN]}
    main, small, second = clusters(docker)
    create = ["create", "cluster", "--kubeconfig", str(small.kubeconfig)]
    with contextlib.ExitStack() as until_ended:

        def start(program):
            process = until_ended.enter_context(
                subprocess.Popen([program, *create], executable="/bin/sh", cwd=tmp_path)
            )
            until_ended.callback(local_processes.kill_process_tree, process.pid)
            return process

        lab_s, user_s = start(tmp_path / "bin" / "kind"), start("kubectl")
        assert prepare.remove_temporary_clusters(FakeProgress(), [main, small, second])
        assert lab_s.wait(5) == -signal.SIGKILL
        assert user_s.poll() is None


def test_ids_are_looked_up_again_after_a_cluster_was_removed(docker):
    agent = FakeAgent(pods=[])
    main = clusters(docker, agent)[0]
    here = dict(docker.clusters)
    main.nodes.running_pod_uids(main.app_nodes[:1])
    main.remove()
    docker.clusters = here
    docker.nodes = lambda _: [SimpleNamespace(name=name, id=f"new-{name}") for name in main.roles]
    main.nodes.running_pod_uids(main.app_nodes[:1])
    assert agent.asked[-1] == ("pods", {"nodes": [f"new-{main.app_nodes[0]}"]})


@pytest.mark.parametrize(
    ("here", "alive", "running", "left"),
    [
        ((MAIN,), False, [MAIN], []),
        ((MAIN, SMALL), True, [MAIN, SMALL], []),
        ((MAIN, SMALL), False, [MAIN], SMALL_NODES),
        ((SMALL,), False, [], SMALL_NODES),
    ],
)
def test_a_neighbour_without_a_run_is_left_over(monkeypatch, tmp_path, here, alive, running, left):
    monkeypatch.setattr(paths, "STATE", tmp_path / "none")
    monkeypatch.setattr(paths, "FAULT_LEDGER_FILE", tmp_path / "ledger.jsonl")
    monkeypatch.setattr(
        local_processes, "find_by_command_line", lambda _: {}
    )  # a run of this machine's lab may be active
    found = leftovers.read_status(clusters(FakeDocker(*here)), alive)
    assert (list(found.clusters), list(found.leftovers)) == (running, left)


def test_a_cluster_with_a_stopped_node_is_not_running(monkeypatch, tmp_path):
    monkeypatch.setattr(paths, "FAULT_LEDGER_FILE", tmp_path / "ledger.jsonl")
    docker = FakeDocker(MAIN, SMALL)
    docker.states[f"{SMALL}-worker"] = "exited"
    assert leftovers.read_status(clusters(docker), run_is_alive=True).clusters == [MAIN]

    docker.states[f"{MAIN}-worker"] = "exited"
    found = leftovers.read_status(clusters(docker), run_is_alive=True)
    assert found.clusters == []
    assert f"container {MAIN}-worker" in found.leftovers


def test_background_processes_are_left_over_without_a_run(monkeypatch, tmp_path):
    monkeypatch.setattr(paths, "FAULT_LEDGER_FILE", tmp_path / "ledger.jsonl")
    load = str(paths.project() / "loadtests" / "steady.py")
    there = {
        7: ["python", "-m", "lab.runner.watchdog"],
        8: ["less", load],
        9: ["python", "-f", load],
        10: ["python", "/me/loadtests/steady.py"],
    }
    monkeypatch.setattr(
        local_processes,
        "find_by_command_line",
        lambda wanted: {pid: words for pid, words in there.items() if wanted(words)},
    )
    found = leftovers.read_status(clusters(FakeDocker(MAIN)), run_is_alive=False)
    assert found.leftovers == [
        "process 7 python -m lab.runner.watchdog",
        f"process 9 python -f {load}",
    ]
    assert leftovers.read_status(clusters(FakeDocker(MAIN)), run_is_alive=True).leftovers == []


def test_settings_of_the_machine_are_restored_as_they_were_before_the_first_change(docker):
    agent = FakeAgent(raise_inotify=128, has_blackhole=False)
    host.apply_host_settings(agent)
    agent.answers |= {"raise_inotify": 512, "has_blackhole": True}
    host.apply_host_settings(agent)
    host.restore_host_settings(agent)
    assert agent.asked[-2:] == [
        ("restore_inotify", {"instances": 128}),
        ("blackhole", {"cidr": host.LAB_ADDRESS_RANGE, "there": False}),
    ]


def test_a_foreign_route_is_kept():
    agent = FakeAgent(has_blackhole=True)
    host.apply_host_settings(agent)
    host.restore_host_settings(agent)
    assert ("blackhole", {"cidr": host.LAB_ADDRESS_RANGE, "there": False}) not in agent.asked
