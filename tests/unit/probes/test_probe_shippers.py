"""Tests measuring shippers from outside, and the errors about shippers that do not work."""

from types import SimpleNamespace

import pytest
from probe_fakes import ignore, listed, pod, sampled

from lab.backends import observation
from lab.core.errors import Aborted, Refused
from lab.experiments.load import load_experiment
from lab.experiments.model import Workload
from lab.logs.containers import refuse_crashing_shipper
from lab.logs.follower import TopicFollower
from lab.probes.backlog import BacklogProbe
from lab.probes.pods import PodWatch
from lab.probes.shippers import ShipperUsageProbe, ShipperWatch
from tests.support.fakes import FakeCluster, silent
from tests.support.topics import FakeTopics, line, tally_file

SHIPPERS = Workload(shipper="syslog-ng", compared_shippers=["fluent-bit"]).shippers


def shipper_pod(name, container_id, shipper="syslog-ng", restarts=0, *, running=True, **last_exit):
    status = {
        "name": "logger",
        "containerID": f"containerd://{container_id}",
        "restartCount": restarts,
    }
    status |= {
        "state": {"running" if running else "waiting": {}},
        "lastState": {"terminated": last_exit},
    }
    spec = {
        "nodeName": "one",
        "containers": [
            {"name": "app"},
            {"name": "logger", "env": [{"name": "LAB_SHIPPER", "value": shipper}]},
        ],
    }
    return {"metadata": {"name": name}, "spec": spec, "status": {"containerStatuses": [status]}}


def test_backlog_leaves_out_dropped_lines_and_deleted_pods(clock):
    cluster, reader = FakeCluster(clock=clock), FakeTopics(clock)
    cluster.agent.tallies = {"a": tally_file(10), "b": tally_file(5), "gone": tally_file(99)}
    reader.send("logs", [line("a", 1), line("a", 9), line("b", 5)])
    topics = TopicFollower(SHIPPERS, reader, clock)
    topics.expect({"a": 10, "b": 5})
    topics.poll(1.0)
    probe = BacklogProbe(
        cluster.app_nodes, listed(PodWatch, pod("a", "one"), pod("b", "two")), cluster.nodes, topics
    )
    assert sampled(probe) == {
        "log_written_lines lab": 114,
        "shipper_undelivered_lines syslog-ng": 12,
        "shipper_undelivered_lines fluent-bit": 15,
        "log_backlog_bytes one": (1 + 10) * 200,
        "log_backlog_bytes two": (0 + 5) * 200,
        "log_backlog_bytes_max pod-max": 10 * 200,
    }
    cluster.agent.counters = silent
    assert set(sampled(probe).values()) == {"timed out"}


def test_lines_in_kafka_count_as_delivered_while_the_lab_is_still_reading_them(clock, monkeypatch):
    cluster, reader = FakeCluster(clock=clock), FakeTopics(clock)
    cluster.agent.tallies = {"a": tally_file(10)}
    for first in (1, 3, 5, 7):
        reader.send("logs", [line("a", first) + line("a", first + 1)])
    fetches = iter([reader.fetch, silent])
    monkeypatch.setattr(reader, "fetch", lambda topic, offset: next(fetches)(topic, offset=offset))
    topics = TopicFollower(SHIPPERS[:1], reader, clock)
    probe = BacklogProbe(
        cluster.app_nodes, listed(PodWatch, pod("a", "one")), cluster.nodes, topics
    )
    assert (sampled(probe)["shipper_undelivered_lines syslog-ng"], topics.count_lines()) == (2, 8)


def test_usage_adds_cpu_takes_the_largest_container_and_survives_an_oom_kill(clock):
    cluster, watch = (
        FakeCluster(clock=clock),
        listed(ShipperWatch, shipper_pod("a", "c1"), shipper_pod("b", "c2")),
    )
    probe = ShipperUsageProbe(SHIPPERS, ["one"], watch, cluster.nodes, clock)

    def after_2_s(**usage):
        cluster.agent.cgroup_usage = lambda node, names: {name: usage[name] for name in names}
        clock.sleep(2)
        return sampled(probe)

    after_2_s(c1=(1.0, 10, 0), c2=(5.0, 30, 7))
    sample = after_2_s(c1=(1.5, 40, 0), c2=(5.5, 30, 7))
    assert [
        sample[f"shipper_{name} syslog-ng"] for name in ("cpu_cores", "memory_bytes", "disk_bytes")
    ] == [0.5, 40, 7]
    assert (sample["sidecar_cpu_cores one"], sample["shipper_memory_bytes fluent-bit"]) == (
        0.5,
        "no container to measure",
    )
    for _ in range(2):
        watch.apply(
            "MODIFIED",
            shipper_pod("a", "c3", restarts=1, reason="OOMKilled", containerID="c1"),
            ignore,
        )
    sample = after_2_s(c3=(0.1, 5, 0), c2=(6.0, 30, 7))
    assert [
        sample[f"shipper_{name} syslog-ng"]
        for name in ("cpu_cores", "restarts_total", "oom_kills_total")
    ] == [0.25, 1, 1]
    cluster.agent.cgroup_usage = silent
    assert set(sampled(probe).values()) == {"timed out"}


def test_shipper_whose_image_is_not_in_the_registry_is_refused_but_a_slow_registry_is_not():
    starting = shipper_pod("a", "c", running=False)
    state = starting["status"]["containerStatuses"][0]["state"]
    state["waiting"] = {
        "reason": "ErrImagePull",
        "message": "failed to pull registry.example/vector:1: i/o timeout",
    }
    refuse_crashing_shipper([starting])
    state["waiting"]["message"] = "failed to pull registry.example/vector:1: not found"
    with pytest.raises(Refused, match="vector:1: not found"):
        refuse_crashing_shipper([starting])


def test_shipper_that_keeps_exiting_is_refused_with_the_end_of_its_log():
    refuse_crashing_shipper(
        [
            shipper_pod("a", "c", running=False),
            shipper_pod("b", "c", "kafka-python", 3, running=False),
        ]
    )
    with pytest.raises(Refused, match=r"(?s)syslog-ng.*code 1.*unknown option"):
        refuse_crashing_shipper(
            [
                shipper_pod(
                    "a",
                    "c",
                    restarts=1,
                    running=False,
                    exitCode=1,
                    message="starting\nunknown option\n",
                )
            ]
        )


def test_long_error_of_the_runtime_keeps_its_cause():
    message = f"failed to create containerd task: openat2 {'/kubelet.slice' * 100}/memory.max: no such file or directory"
    with pytest.raises(
        Refused,
        match=r"failed to create containerd task.{,450}memory.max: no such file or directory",
    ):
        refuse_crashing_shipper(
            [shipper_pod("a", "c", restarts=1, running=False, exitCode=128, message=message)]
        )


@pytest.mark.parametrize(
    ("records", "message"),
    [
        ([], "(?s)none arrived.*cannot resolve kafka.prod"),
        ([b"bGluZTph"], "(?s)starts with.*bGluZTph"),
    ],
)
def test_shipper_without_a_readable_line_stops_the_steady_phase(clock, records, message):
    reader = FakeTopics(clock)
    reader.send("logs-fluent-bit", [line("a", 1)])
    if records:
        reader.send("logs", records)
    kube = SimpleNamespace(
        pods=lambda _: [shipper_pod("a", "c")], text=lambda _: "cannot resolve kafka.prod"
    )
    context = SimpleNamespace(kube=kube, topics=TopicFollower(SHIPPERS, reader, clock))
    context.topics.expect({"a": 1})
    context.topics.poll(1.0)
    assert not observation.logs_arrive(context, 75.0)
    with pytest.raises(Aborted, match=message):
        observation.logs_arrive(context, observation.FIRST_LINE_TIMEOUT_S)


@pytest.mark.parametrize(
    ("settings", "cpu_us", "follows"),
    [
        ([], 0, False),
        (["workload.shipper=rsyslog"], 0, True),
        (["components=[manifests/mitigations/sidecar-limit]"], 9, False),
        (["components=[manifests/factors/rsyslog]"], 0, True),
        (["limits=[{name: loss, series: shipper_lost_lines, max: 0}]"], 9, True),
    ],
)
def test_topic_is_followed_unless_a_tally_is_enough(clock, settings, cpu_us, follows):
    cluster = FakeCluster(clock=clock)
    cluster.agent.tallies, cluster.endpoints = (
        {"a": tally_file(cpu_us=cpu_us)},
        SimpleNamespace(kafka=0),
    )
    assert (
        observation.topics_to_follow(load_experiment("cascade", settings), cluster) is not None
    ) == follows
