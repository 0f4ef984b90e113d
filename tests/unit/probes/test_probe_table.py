"""The probes as a run gets them: their names, and the log backlog with each shipper. None that has a real client is sampled."""

import json
import struct
from types import SimpleNamespace

import pytest
from probe_fakes import Events, ignore, over_time, pod, sampled

from lab.experiments.neighbour import Neighbour
from lab.probes.neighbour import NeighbourContext, NeighbourWatch, by_pool, neighbour_probes, neighbour_watches
from lab.probes.polling import FIRST_READING
from lab.probes.table import ProbeContext, standard_probes, standard_watches
from tests.fakes import FakeCluster, silent

KUBE = SimpleNamespace(pods_source=ignore, nodes_source=ignore, leases_sources=lambda: [None], events_source=ignore)


@pytest.fixture
def cluster(clock):
    return FakeCluster(clock=clock)


def probes(cluster, pods=None, **settings):
    handles = ProbeContext(cluster.clock, KUBE, cluster.nodes, ["n1", "n2"], ["n1", "n2"], **settings)
    if pods is not None:
        watch = next(watch for watch in standard_watches(handles) if watch.name == "pods")
        watch.replace(pods, ignore)
        watch.problem = None
    return {probe.name: probe for probe in standard_probes(handles)}


def tally(written=0, shipped=0, cpu_s=0):
    return struct.pack("<8Q", written, written * 200, shipped, shipped * 200, round(cpu_s * 1e6), 0, 0, 0)


def rsyslog(acked=0, cpu_s=0, **taken):
    lines = {"omkafka": f'"acked": {acked}', "resource-usage": f'"utime": {cpu_s * 1e6}', "taken": f'"values": {json.dumps(taken)}'}
    return "".join(f'now: {{ "name": "{name}", {counter} }}\n' for name, counter in lines.items()).encode()


def test_probes_depend_on_the_settings(cluster):
    usual, raft = probes(cluster), probes(cluster, storage="raft")
    assert usual.keys() - probes(cluster, logging=False).keys() == {"kafka"}
    assert (len(usual), len(probes(cluster, shipper="rsyslog-daemonset"))) == (21, 25)
    assert len(raft["vault"].instances) == len(raft["vault_login"].instances) == len(raft["deploys"].vaults) == 3


def test_probes_have_no_values_before_their_watches_start(cluster):
    collected = probes(cluster, shipper="rsyslog-daemonset")
    for probe in (probes(cluster)["tallies"], *(collected[name] for name in ("pods", "nodes", "gossip", "tallies", "stuck_pods"))):
        assert set(sampled(probe).values()) == {"not read yet"}


@pytest.mark.parametrize(
    ("shipper", "files", "lines"),
    [
        ("kafka-python", {"a": tally(10, 4), "c": tally(7, 8)}, [36, 0, 30]),
        ("rsyslog", {"b.1": rsyslog(20), "b.2": rsyslog(5), "c.1": rsyslog(9)}, [15, 0, 10]),
        ("rsyslog-daemonset", {"n1.1": rsyslog(9, a=10, b=4, gone=3)}, [26 + 8, 7, 26]),
    ],
)
def test_the_backlog_is_what_running_pods_wrote_and_kafka_has_not_acknowledged(cluster, shipper, files, lines):
    pods = [pod("a"), pod("b", deletionTimestamp="soon"), pod("c", "n2"), pod("failed", phase="Failed"), pod("new")]
    cluster.agent.tallies = {"a": tally(10), "b": tally(30), "c": tally(7), "failed": tally(99), "gone": tally(99), "new": b"", **files}
    probe = probes(cluster, pods, shipper=shipper)["tallies"]
    sample = sampled(probe)
    assert [sample[f"log_backlog_bytes{rest}"] / 200 for rest in (" n1", " n2", "_max pod-max")] == lines
    cluster.agent.counters = silent
    assert sampled(probe) == dict.fromkeys(sample, "timed out")


@pytest.mark.parametrize(
    ("shipper", "file", "counts"), [("kafka-python", "a", tally), ("rsyslog", "a.1", rsyslog), ("rsyslog-daemonset", "n1.1", rsyslog)]
)
def test_the_cpu_of_a_shipper_is_a_rate_and_not_negative_after_a_restart(cluster, shipper, file, counts):
    probe = probes(cluster, [pod("a")], shipper=shipper)["tallies"]
    for cpu_s, cores in ((1, FIRST_READING), (1.5, 0.25), (0.1, 0)):
        cluster.agent.tallies = {"a": tally(), file: counts(cpu_s=cpu_s)}
        assert over_time(probe, cluster.clock, 1, "sidecar_cpu_cores n1") == [cores]


def test_late_cpu_counts_of_a_starved_logger_are_smoothed(cluster):
    probe, seen = probes(cluster, [pod("a"), pod("b")])["tallies"], []
    for at_s in range(0, 120, 2):  # 0.1 core for both; each counts every 6 s, and not at all from 40 to 70 s
        if at_s % 6 < 4 and not 40 <= at_s < 70:
            cluster.agent.tallies["b" if at_s % 6 else "a"] = tally(cpu_s=0.05 * at_s)
        seen += over_time(probe, cluster.clock, 1, "sidecar_cpu_cores n1")
    assert (max(seen[1:]), seen[15], seen[30], seen[-1]) == (0.1, 0.1, 0.0, 0.1)


@pytest.mark.parametrize(("number", "mark"), [(1, "neighbour_"), (2, "neighbour2_")])
def test_neighbour_probes_and_events_have_a_prefix(cluster, number, mark):
    handles, events = NeighbourContext(number, cluster, KUBE, 0, set), Events()
    assert all(part.name.startswith(mark) for part in (*neighbour_probes(handles), *neighbour_watches(handles)))
    assert sampled(neighbour_probes(handles)[0]) == {f"{mark}nodes_not_ready cluster": "not read yet"}
    NeighbourWatch(SimpleNamespace(name="nodes", run=lambda emit, stop: emit("node", {"node": "n1"})), mark).run(events, None)
    assert events == [f"{mark}node n1"]


def test_agents_are_expected_only_in_their_own_pool():
    everybody = {"app-1", "neighbour-app-1"}
    assert [living() for living in by_pool(lambda: everybody, Neighbour(pods=5, pool="own"))] == [{"app-1"}, {"neighbour-app-1"}]
    assert [living() for living in by_pool(lambda: everybody, Neighbour(pods=5))] == [everybody, everybody]
