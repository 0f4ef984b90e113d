"""Tests the recording of standard metrics: what is derived, and what a failed scrape leaves."""

import threading
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.kube import DEPLOYMENTS, PODS, Forbidden
from lab.core.errors import Unavailable
from lab.history.events import Event
from lab.history.scrapes import Series, read_scrapes
from lab.probes.exporters.kube_state import KubeState
from lab.probes.exporters.kubelet import read_kubelet
from lab.probes.exporters.services import read_consul
from lab.probes.exporters.watch import Scraper, ScrapeWatch, Target
from tests.support.fakes import silent

POD = {
    "metadata": {"namespace": "lab", "name": "app-1", "uid": "u1"},
    "spec": {"nodeName": "n1"},
    "status": {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [
            {
                "name": "logger",
                "image": "workload",
                "ready": True,
                "restartCount": 2,
                "containerID": "containerd://abc",
                "state": {"running": {}},
            }
        ],
    },
}
NODE = {
    "metadata": {"name": "n1"},
    "spec": {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]},
    "status": {
        "nodeInfo": {"kubeletVersion": "v1.34.3"},
        "conditions": [{"type": "Ready", "status": "Unknown"}],
        "capacity": {"pods": "110"},
        "allocatable": {"pods": "110"},
    },
}


def values_of(samples):
    return {Series.of(name, labels): value for name, labels, value in samples}


def scraped(*answers):
    """Return the fields of one scrape for each answer, which is a list of samples or an error."""
    remaining = list(answers)

    def read():
        if isinstance(answer := remaining.pop(0), Exception):
            raise answer
        return answer

    scraper = Scraper(Target({"job": "j", "path": "/own"}, 5.0, read))
    return [scraper.scrape() for _ in answers]


@pytest.mark.parametrize("error", [Unavailable("ask", "timed out"), KeyError("status")])
def test_a_failed_scrape_has_up_0_and_leaves_a_gap(error):
    answer = [("a", {"path": "/other"}, 7)]
    events = [
        Event(seq, 5.0 * seq, "target_scrape", None, fields)
        for seq, fields in enumerate(scraped(answer, answer, error, answer))
    ]
    up = Series.of("up", {"job": "j", "path": "/own"})
    series = Series.of("a", {"job": "j", "path": "/other"})

    scrapes = list(read_scrapes(events))

    healthy = {up: 1, series: 7}
    assert [scrape.values for scrape in scrapes] == [healthy, healthy, {up: 0}, healthy]
    assert [scrape.gone for scrape in scrapes] == [[], [], [series], []]
    assert events[1]["changed"] == []
    assert events[2]["reason"]


def test_a_target_that_the_lab_may_not_read_is_not_recorded_as_down():
    assert scraped(Forbidden("ask", "403")) == [None]


def test_a_hanging_target_delays_neither_another_nor_the_end_of_the_watch():
    stop, release = threading.Event(), threading.Event()
    jobs = []

    def emit(_kind, fields):
        jobs.append(fields["target"]["job"])
        stop.set()

    hanging = Target({"job": "hanging"}, 0.001, lambda: release.wait() and [])
    ScrapeWatch([hanging, Target({"job": "quick"}, 0.001, list)], SystemClock()).run(emit, stop)
    release.set()

    assert jobs == ["quick"]


@pytest.mark.parametrize(("problem", "renewed_s"), [(None, 1000), ("timed out", None)])
def test_kube_state_has_the_series_that_stock_rules_read(problem, renewed_s):
    items = {PODS: [POD], DEPLOYMENTS: []}
    kube = SimpleNamespace(get=lambda path, _: {"items": items[path]}, nodes=lambda: [NODE])
    renewals = {"n1": datetime.fromtimestamp(1000.7, UTC)}
    leases = SimpleNamespace(problem=problem, renewals=lambda: renewals)

    values = values_of(KubeState(kube, PODS, [leases]).read())

    def value(name, **labels):
        return values.get(Series.of(name, labels))

    pod = {"namespace": "lab", "pod": "app-1", "uid": "u1"}
    assert value("kube_node_status_condition", node="n1", condition="Ready", status="true") == 0
    assert value("kube_node_status_condition", node="n1", condition="Ready", status="unknown") == 1
    assert value("kube_node_spec_taint", node="n1", **NODE["spec"]["taints"][0]) == 1
    assert value("kube_pod_status_ready", condition="false", **pod) == 1
    assert value("kube_pod_container_status_restarts_total", container="logger", **pod) == 2
    assert value("kube_lease_renew_time", lease="n1", namespace="kube-node-lease") == renewed_s


def test_a_kubelet_gives_its_short_list_and_the_cpu_of_its_own_containers():
    text = "# TYPE go_threads gauge\ngo_threads 9\nkubelet_pleg_last_seen_seconds 1.7e+09\n"
    kube = SimpleNamespace(text=lambda *_, **__: text)
    nodes = SimpleNamespace(
        cpu=lambda _: SimpleNamespace(used_s=9.0),
        cgroup_usage=lambda _, names: dict.fromkeys(names, (2.0, None, None)),
    )

    def read(node):
        samples = read_kubelet(node, kube, nodes, lambda: [POD])
        return [(name, labels.get("container"), value) for name, labels, value in samples]

    of_node = [
        ("kubelet_pleg_last_seen_seconds", None, 1.7e9),
        ("container_cpu_usage_seconds_total", None, 9.0),
    ]
    assert read("n1") == [*of_node, ("container_cpu_usage_seconds_total", "logger", 2.0)]
    assert read("n2") == of_node


def test_consul_without_an_answer_has_only_consul_up():
    assert read_consul(SimpleNamespace(peers=silent)) == [("consul_up", {}, 0)]
