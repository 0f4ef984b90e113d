"""Tests the probes of nodes: CPU use, lease age, the Ready condition and the runtime's latency."""

from pathlib import Path
from types import SimpleNamespace

import pytest
from probe_fakes import Events, answers, listed, over_time, pod, sampled

from lab.agent import machine
from lab.core.nodes import CpuCounters, MachineCpu
from lab.probes import runtime
from lab.probes.agent_cpu import agent_cpu
from lab.probes.lab_cpu import LabCpuProbe
from lab.probes.node_health import LeaseWatch, NodeWatch, node_health
from lab.probes.nodes import CpuProbe
from lab.probes.pods import PodWatch
from lab.probes.polling import FIRST_READING
from lab.probes.stolen import StealTimeProbe
from lab.workload.locust import locust_argv, watchers_argv
from lab.workload.settings import LoadSettings
from tests.support.fakes import silent

LONG_AGO, JUST_NOW = "2019-01-15T00:01:00Z", "2019-01-15T00:01:38.500000Z"


def test_cpu_of_a_node_and_of_its_services_and_its_throttling_are_rates(clock):
    story = [
        (CpuCounters(10.0, 100, 40, 4.0), [FIRST_READING] * 3),
        (CpuCounters(10.5, 120, 55, 4.3), [0.25, 0.1, 0.75]),
        (CpuCounters(10.6, 120, 55, 4.5), [0.05, 0, 0]),
        (CpuCounters(10.7, 120, 55), [0.05, "the CPU use of its pods is not known", 0]),
        (CpuCounters(1, 0, 0), ["its counters were reset"] * 3),
        (silent, ["timed out"] * 3),
        (CpuCounters(2, 0, 0), [FIRST_READING] * 3),
    ]
    read = answers(*(counters for counters, _ in story))
    probe = CpuProbe(["lost", "n1"], lambda node: silent() if node == "lost" else read(), clock)
    for _, expected in story:
        sample = sampled(probe)
        assert [
            sample[f"{series} n1"]
            for series in ("node_cpu_cores", "system_services_cpu_cores", "node_throttled_ratio")
        ] == expected
        clock.sleep(2)


def test_services_come_from_their_own_cgroups_when_the_agent_reports_them(clock):
    """The node used 2 cores and its pods 1; interrupts and other daemons account for most of the rest."""
    read = answers(
        CpuCounters(10, 0, 0, 4, 1.0), CpuCounters(14, 0, 0, 6, 1.5), CpuCounters(18, 0, 0, 8)
    )
    probe = CpuProbe(["n1"], lambda _: read(), clock)
    found = [clock.sleep(2) or sampled(probe)["system_services_cpu_cores n1"] for _ in range(3)]
    assert found == [FIRST_READING, 0.25, "the CPU use of its kubelet and runtime is not known"]


def node(name, ready="True"):
    return {
        "metadata": {"name": name},
        "status": {"conditions": [{"type": "Ready", "status": ready}]} if ready else {},
    }


def test_ready_is_recorded_at_the_start_and_when_it_changes_and_removed_nodes_are_forgotten():
    watch, events = NodeWatch(None), Events()
    watch.replace([node("n1"), node("n2")], events)
    for ready in ("True", None, "Unknown", "True"):
        watch.apply("MODIFIED", node("n2", ready), events)
    watch.replace([node("n1")], events)
    watch.apply("DELETED", node("n1"), events)
    assert (events, watch.ready()) == (
        ["node n1 True", "node n2 True", "node n2 Unknown", "node n2 True"],
        {},
    )


@pytest.mark.parametrize("problems", [(None, None), ("refused", None), (None, "refused")])
def test_nodes_that_are_not_ready_and_ages_of_leases_each_depend_on_their_own_watch(
    clock, problems
):
    nodes = listed(NodeWatch, node("n1"), node("n2", "Unknown"), node("n3", "False"))
    leases = listed(
        LeaseWatch, node("n1") | {"spec": {"renewTime": JUST_NOW}}, node("n2") | {"spec": {}}
    )
    nodes.problem, leases.problem = problems
    assert sampled(node_health(nodes, [leases], clock)) == {
        "nodes_not_ready cluster": problems[0] or 2,
        "lease_gap_s n1": problems[1] or 1.5,
    }


def test_runtimes_are_asked_in_turn():
    probe = runtime.runtime_latency(["n1", "n2"], answers(0.05, silent, 1))
    assert [sampled(probe) for _ in range(3)] == [
        {"cri_latency_ms n1": 50},
        {"cri_latency_ms n2": "timed out"},
        {"cri_latency_ms n1": 1000},
    ]


def test_pods_are_stuck_half_a_minute_late_and_a_runtime_is_asked_for_one_that_stops(clock):
    stopping = [pod("a", deletionTimestamp=LONG_AGO), pod("b", deletionTimestamp=JUST_NOW)]
    starting = [pod(made, "n2", "Pending", creationTimestamp=made) for made in (LONG_AGO, JUST_NOW)]
    watch = listed(PodWatch, pod("running", creationTimestamp=LONG_AGO), *stopping, *starting)
    stuck = sampled(runtime.stuck_pods(["n1", "n2"], watch, clock))
    assert stuck == {
        "pods_not_stopped n1": 1,
        "pods_not_started n1": 0,
        "pods_not_stopped n2": 0,
        "pods_not_started n2": 1,
    }
    probe = runtime.container_status_latency(
        ["n1", "n2"], watch, lambda node, timeout_s, container: {"of-a": 0.5}[container]
    )
    assert [sampled(probe), sampled(probe)] == [{"container_status_ms n1": 500}, {}]


def test_the_age_of_the_last_list_is_in_the_kubelets_metrics(clock):
    kube = SimpleNamespace(
        text=answers(
            "# HELP\nkubelet_pleg_last_seen_seconds 1.5475104e+09\nother 1\n", "other 0\n", silent
        )
    )
    assert over_time(
        runtime.kubelet_relist_age(["n1"], kube, clock), clock, 3, "kubelet_list_age_s n1"
    ) == [
        102,
        "its metrics do not say it",
        "timed out",
    ]


def test_cpu_of_runtime_and_kubelet_is_a_rate_over_their_control_groups(clock):
    probe = runtime.runtime_cpu(
        ["n1"], lambda node, group: clock.now / 4 if group == "system.slice" else silent(), clock
    )
    assert sampled(probe) == {
        "runtime_cpu_cores n1": FIRST_READING,
        "kubelet_cpu_cores n1": "timed out",
    }
    assert over_time(probe, clock, 1, "runtime_cpu_cores n1") == [0.25]


def test_cpu_of_consul_agents_includes_a_moved_pod_and_survives_an_ended_one(clock):
    counters = answers(
        {"n1": {"1": 5.0}},
        {"n1": {"1": 5.2}},
        {"n1": {"1": 5.4, "2": 0.4}},
        {"n1": {"2": 0.5}},
        {"n1": {}},
        silent,
    )
    probe = agent_cpu(["n1"], counters, clock)
    assert over_time(probe, clock, 6, "consul_agent_cpu_cores n1") == [
        FIRST_READING,
        0.1,
        0.3,
        0.05,
        0,
        "timed out",
    ]


def test_stolen_time_is_a_share_of_the_time_since_the_last_sample(clock):
    probe = StealTimeProbe(
        answers(
            MachineCpu(0, 100, 1000), MachineCpu(0, 103, 1010), MachineCpu(0, 103, 1010), silent
        )
    )
    assert over_time(probe, clock, 4, "host_stolen_ratio host") == [
        FIRST_READING,
        0.3,
        FIRST_READING,
        "timed out",
    ]


@pytest.mark.parametrize(("groups", "share"), [([[0, 1], [2, 3]], 0.29), ([], 0.0725)])
def test_idle_cores_do_not_hide_the_steal_time_of_pinned_ones(tmp_path, monkeypatch, groups, share):
    monkeypatch.setattr(machine, "PROC", tmp_path)
    probe = StealTimeProbe(machine.cpu_seconds, groups)
    for n in (1, 2):
        robbed = [f"cpu{core} {71 * n} 0 0 0 0 0 0 {29 * n}" for core in (0, 1)]
        idle = [f"cpu{core} 0 0 0 {100 * n} 0 0 0 0" for core in range(2, 8)]
        total = f"cpu {142 * n} 0 0 {600 * n} 0 0 0 {58 * n}"
        (tmp_path / "stat").write_text("\n".join([total, *robbed, *idle]))
        sample = sampled(probe)
    assert sample == {"host_stolen_ratio host": share}


def test_the_cpu_of_the_lab_is_without_load_and_engine_and_only_a_new_process_counts_from_zero(
    clock,
):
    commands = [
        "lab run",
        " ".join(locust_argv("steady", "URL")),
        " ".join(watchers_argv(LoadSettings(Path(), 1, 0, 0, blocking_queries=450))),
        "/usr/sbin/dockerd --host x",
        "kubectl get",
    ]
    before, after = (
        dict(enumerate(zip(commands, used_s, strict=False)))
        for used_s in ([10, 50, 1, 5], [10.1, 51, 2, 6, 0.5])
    )
    probe = LabCpuProbe(answers(silent, before, {}, after), clock)
    assert over_time(probe, clock, 3, "lab_cpu_cores lab") == ["timed out", FIRST_READING, 0]
    clock.sleep(5)
    assert sampled(probe) == {"lab_cpu_cores lab": 0.12, "locust_cpu_cores locust": 0.4}
