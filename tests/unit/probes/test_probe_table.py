"""Tests the probes that a run gets, and the backlog from tallies. Probes with a real client are not sampled."""

import struct
from types import SimpleNamespace

import pytest
from probe_fakes import Events, ignore, over_time, pod, sampled

from lab.experiments.load import load_experiment
from lab.logs.follower import TopicFollower
from lab.logs.table import SHIPPERS
from lab.probes.neighbour import (
    NeighbourContext,
    NeighbourWatch,
    neighbour_probes,
    neighbour_watches,
    split_agents_by_pool,
)
from lab.probes.polling import FIRST_READING
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from tests.support.fakes import FakeClock, FakeCluster, silent

KUBE = SimpleNamespace(
    pods_collection=ignore,
    nodes_collection=ignore,
    lease_collections=lambda: [None],
    events_collection=ignore,
)


@pytest.fixture
def cluster(clock):
    return FakeCluster(clock=clock)


def probes(cluster, pods=None, **settings):
    context = ProbeContext(
        cluster.clock, KUBE, cluster.nodes, ["n1", "n2"], ["n1", "n2"], **settings
    )
    if pods is not None:
        watch = next(watch for watch in standard_watches(context) if watch.name == "pods")
        watch.replace(pods, ignore)
        watch.problem = None
    return {probe.name: probe for probe in standard_probes(context)}


def tally(written=0, shipped=0, cpu_s=0):
    return struct.pack(
        "<8Q", written, written * 200, shipped, shipped * 200, round(cpu_s * 1e6), 0, 0, 0
    )


def follower(name):
    return TopicFollower([SHIPPERS[name]], None, FakeClock())


def test_probes_depend_on_the_settings(cluster):
    usual, raft = probes(cluster), probes(cluster, storage="raft")
    assert usual.keys() - probes(cluster, logging=False).keys() == {"kafka"}
    assert usual.keys() ^ probes(cluster, topics=follower("rsyslog")).keys() == {
        "tallies",
        "backlog",
        "shippers",
        "pressure",
    }
    assert (
        "stuck_pods" in probes(cluster, topics=follower("rsyslog-daemonset")).keys() - usual.keys()
    )
    assert {"vault", "deploys", "gossip"} <= usual.keys() - probes(
        cluster, consul_and_vault=False
    ).keys()
    assert len(raft["deploys"].vaults) == 3


def test_with_raft_storage_all_three_vault_instances_are_measured(cluster, monkeypatch):
    monkeypatch.setattr("lab.adapters.vault.VaultClient.health", silent)
    raft = probes(cluster, storage="raft")
    logins = {reading.target for _ in range(3) for reading in raft["vault_login"].sample()}
    assert (
        {reading.target for reading in raft["vault"].sample()}
        == logins
        == {"vault-0", "vault-1", "vault-2"}
    )


def test_probes_have_no_values_before_their_watches_start(cluster):
    collected = probes(cluster, topics=follower("rsyslog-daemonset"))
    for probe in (
        probes(cluster)["tallies"],
        *(
            collected[name]
            for name in ("pods", "nodes", "gossip", "backlog", "shippers", "stuck_pods")
        ),
    ):
        assert set(sampled(probe).values()) == {"not read yet"}


def test_backlog_is_what_running_pods_wrote_and_kafka_has_not_acknowledged(cluster):
    files, lines = (
        {"a": tally(10, 4), "c": tally(7, 8), "n1.1": b"statistics of a collector, " * 4},
        [36, 0, 30],
    )
    pods = [
        pod("a"),
        pod("b", deletionTimestamp="soon"),
        pod("c", "n2"),
        pod("failed", phase="Failed"),
        pod("new"),
    ]
    cluster.agent.tallies = {
        "a": tally(10),
        "b": tally(30),
        "c": tally(7),
        "failed": tally(99),
        "gone": tally(99),
        "new": b"",
        **files,
    }
    probe = probes(cluster, pods)["tallies"]
    sample = sampled(probe)
    assert [
        sample[f"log_backlog_bytes{rest}"] / 200 for rest in (" n1", " n2", "_max pod-max")
    ] == lines
    cluster.agent.counters = silent
    assert sampled(probe) == dict.fromkeys(sample, "timed out")


def test_logger_cpu_is_a_rate_and_not_negative_after_a_restart(cluster):
    probe = probes(cluster, [pod("a")])["tallies"]
    for cpu_s, cores in ((1, FIRST_READING), (1.5, 0.25), (0.1, 0)):
        cluster.agent.tallies = {"a": tally(cpu_s=cpu_s)}
        assert over_time(probe, cluster.clock, 1, "sidecar_cpu_cores n1") == [cores]


def test_late_cpu_counts_of_a_starved_logger_are_smoothed(cluster):
    probe, seen = probes(cluster, [pod("a"), pod("b")])["tallies"], []
    for at_s in range(
        0, 120, 2
    ):  # 0.1 core for both; each counts every 6 s, and not at all from 40 to 70 s
        if at_s % 6 < 4 and not 40 <= at_s < 70:
            cluster.agent.tallies["b" if at_s % 6 else "a"] = tally(cpu_s=0.05 * at_s)
        seen += over_time(probe, cluster.clock, 1, "sidecar_cpu_cores n1")
    assert (max(seen[1:]), seen[15], seen[30], seen[-1]) == (0.1, 0.1, 0.0, 0.1)


@pytest.mark.parametrize(("number", "mark"), [(1, "neighbour_"), (2, "neighbour2_")])
def test_neighbour_probes_and_events_have_a_prefix(cluster, number, mark):
    context, events = NeighbourContext(number, cluster, KUBE, 0, set), Events()
    assert all(
        part.name.startswith(mark)
        for part in (*neighbour_probes(context), *neighbour_watches(context))
    )
    assert sampled(neighbour_probes(context)[0]) == {
        f"{mark}nodes_not_ready cluster": "not read yet"
    }
    NeighbourWatch(
        SimpleNamespace(name="nodes", run=lambda emit, stop: emit("node", {"node": "n1"})), mark
    ).run(events, None)
    assert events == [f"{mark}node n1"]


def test_a_neighbour_lists_no_members_once_those_of_the_stand_in_come(cluster):
    stand_in = SimpleNamespace(has_members=True)
    context = NeighbourContext(1, cluster, KUBE, 0, set, stand_in)
    probes = {probe.name: probe for probe in neighbour_probes(context)}

    assert "neighbour_gossip_counts" in probes
    for name in ("neighbour_gossip", "neighbour_gossip_views"):
        (reason,) = set(sampled(probes[name]).values())
        assert reason.startswith("not asked")


def test_agents_are_expected_only_in_their_own_pool():
    everybody = {"app-1", "neighbour-app-1"}

    def pools(*experiment):
        return [
            running_agents()
            for running_agents in split_agents_by_pool(
                lambda: everybody, load_experiment(*experiment)
            )
        ]

    assert (
        pools("shared-gossip", ["neighbour.pool=own"])
        == pools("small-clusters")
        == [{"app-1"}, {"neighbour-app-1"}]
    )
    assert pools("shared-gossip") == pools("cascade") == [everybody, everybody]
