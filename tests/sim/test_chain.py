"""Tests the chain's models against their equations, and judges simulated runs with the same checkers as real ones."""

import csv
import functools
from collections import Counter

import numpy as np
import pytest

from lab.backends.simulator import with_sized_backlog
from lab.checkers.judge import judge
from lab.checkers.verdict import Verdict
from lab.core.paths import project
from lab.core.requests import parse_requests
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import FIXES
from lab.experiments.load import load_experiment
from lab.history.history import History
from lab.sim.chain.kubelet import KubeletLoop
from lab.sim.chain.nodes import AppNodes
from lab.sim.chain.parameters import Costs, Timers
from lab.sim.chain.plan import RunPlan, arrivals_in_second
from lab.sim.chain.platform import ClusterSetup, Platform, PlatformLoad
from lab.sim.chain.pods import EVICTED, FREE_ROW, PENDING, REMOVING, RUNNING, STOPPING, Pods
from lab.sim.chain.world import simulate
from lab.sim.fit.store import builtin_calibration_path, load_calibration
from tests.support.lessons import QUERIES_CASCADE

pytestmark = pytest.mark.slow

COSTS = Costs()


@functools.cache
def simulated(name: str, seed: int, *changes: str) -> tuple[History, Verdict]:
    experiment = with_sized_backlog(load_experiment(name, [f"seed={seed}", *changes]))
    outcome = simulate(experiment, load_calibration(builtin_calibration_path(experiment)).costs())
    return (history := History(outcome.events)), judge(history, parse_requests(outcome.requests))


def judged(name: str, seed: int = 20190115, *changes: str) -> Verdict:
    return simulated(name, seed, *changes)[1]


def fired(verdict: Verdict) -> dict[int, float]:
    return {link.link: link.fired_at_s for link in verdict.links if link.fired_at_s is not None}


def one_node() -> AppNodes:
    return AppNodes(1, 1.0, Timers(), np.random.default_rng(1))


def shared(rigid: float, greedy: list[float]) -> tuple[AppNodes, np.ndarray]:
    node = one_node()
    got = node.share_cpu(
        np.array([0.03]),
        np.array([rigid]),
        np.zeros(len(greedy), int),
        np.array(greedy),
        Costs(system_cores=0.02),
    )
    return node, got


def test_a_node_with_spare_cpu_meets_every_demand() -> None:
    node, got = shared(0.2, [0.3, 0.1])
    assert list(got) == pytest.approx([0.3, 0.1])
    assert (
        node.runtime_satisfied_ratio[0],
        node.kubelet_satisfied_ratio[0],
        node.app_satisfied_ratio[0],
        node.is_full[0],
    ) == (
        1.0,
        1.0,
        1.0,
        False,
    )
    assert node.load[0] == pytest.approx(0.65)


def test_a_full_node_leaves_the_system_its_share_and_splits_the_rest_evenly() -> None:
    costs = Costs(system_share=0.02, system_cores=0.04)
    node = one_node()
    got = node.share_cpu(
        np.array([0.06]), np.array([0.2]), np.zeros(3, int), np.array([1.0, 1.0, 0.1]), costs
    )
    assert node.runtime_satisfied_ratio[0] == pytest.approx(0.02 / 0.10)
    assert node.kubelet_satisfied_ratio[0] == pytest.approx(0.02 / 0.04)
    assert list(got) == pytest.approx([0.34, 0.34, 0.1])
    assert (node.overloaded_s[0], node.load[0]) == (1, pytest.approx(1.0))


def test_a_node_is_full_when_more_is_asked_of_it_for_some_seconds_in_a_row() -> None:
    node, seen = one_node(), []
    for asked in (5.0, 5.0, 0.0, 5.0, 5.0, 5.0, 5.0, 0.0):
        node.share_cpu(np.array([asked]), np.array([0.2]), np.zeros(0, int), np.zeros(0), COSTS)
        seen.append(bool(node.is_full[0]))
    assert seen == [False] * 5 + [True, True, False]


def test_the_runtimes_own_work_fills_a_node_and_does_not_starve_its_kubelet() -> None:
    node = one_node()
    node.share_cpu(np.array([5.0]), np.array([0.2]), np.zeros(0, int), np.zeros(0), COSTS)
    assert (node.overloaded_s[0], node.load[0], node.kubelet_satisfied_ratio[0]) == (
        1,
        pytest.approx(1.0),
        1.0,
    )


def ends(share: float, call_s: float, spread: float, timeout_s: float = 1000.0) -> int:
    """Simulate 400 s of one kubelet's loop with a period of 2 s."""
    loop, chance = KubeletLoop(2.0, timeout_s, np.array([2.0])), np.random.default_rng(2)
    return sum(
        len(loop.simulate_second(np.array([share]), call_s, spread, chance)) for _ in range(400)
    )


def test_a_kubelet_loop_slows_down_with_less_cpu() -> None:
    assert ends(1.0, 3.0, 0.0) == 200
    assert ends(0.5, 3.0, 0.0) == 400 / 5
    assert ends(0.25, 3.0, 0.0) == pytest.approx(400 / 11, abs=1)
    assert ends(0.5, 0.5, 0.0) == 400 / 2.5


def test_call_durations_vary_only_on_full_nodes() -> None:
    assert ends(1.0, 3.0, 2.0) == 200
    assert ends(0.5, 3.0, 2.0) < 0.7 * ends(0.5, 3.0, 0.0)


def test_a_call_that_takes_too_long_is_made_again_from_the_start() -> None:
    assert ends(0.5, 5.0, 0.0, timeout_s=4.0) == 0
    assert ends(0.5, 3.0, 2.0, timeout_s=4.0) > 1.5 * ends(0.5, 3.0, 2.0)


def starved(seconds: int, pods: int = 10) -> Platform:
    """Return a platform one of whose nodes has no working kubelet."""
    platform = Platform(ClusterSetup(pods, 5, 1.5, 0), COSTS, np.random.default_rng(1))
    for at_s in range(seconds):
        platform.nodes.lease_loop.wait_left_s[0] = platform.nodes.status_loop.wait_left_s[0] = 10.0
        platform.simulate_second(float(at_s), PlatformLoad())
    return platform


def test_a_silent_node_is_lost_after_the_grace_and_its_pods_move_after_the_toleration() -> None:
    assert starved(12).nodes.ready[0]
    assert not starved(16).nodes.ready[0]
    assert starved(22).controllers.evictions == 0
    moved = starved(40)
    assert moved.controllers.evictions == 2
    assert moved.pods.count_in_state(EVICTED) == 2
    assert starved(90).pods.count_in_state(RUNNING) == 10


@pytest.mark.parametrize(("max_skew", "placed", "running"), [(None, 10, 2), (3, 3, 10)])
def test_lost_nodes_count_for_the_skew_of_the_only_ready_node(max_skew, placed, running) -> None:
    """As on containers, a node that gets all replacements does not start them."""
    setup = ClusterSetup(10, 5, 1.5, 0, max_skew=max_skew)
    platform = Platform(setup, COSTS, np.random.default_rng(1))
    for at_s in range(40):
        platform.simulate_second(float(at_s), PlatformLoad(frozen_kubelets=4))
    assert platform.pods.count_in_state(PENDING) == 10 - placed

    for at_s in range(40, 200):
        platform.simulate_second(float(at_s), PlatformLoad())
    assert platform.pods.count_in_state(RUNNING) == running


def test_a_longer_toleration_delays_the_first_eviction():
    usual = fired(judged("cascade"))
    later = fired(judged("cascade", 20190115, "kubernetes.toleration_s=30"))
    assert later[3] == usual[3]
    assert later[4] - usual[4] >= 20


def test_a_recovered_kubelet_stops_evicted_pods_and_reports_ready() -> None:
    platform = starved(40)
    platform.nodes.lease_loop.wait_left_s[0] = platform.nodes.status_loop.wait_left_s[0] = 1.0
    for at_s in range(40, 80):
        platform.simulate_second(float(at_s), PlatformLoad())
    assert platform.nodes.ready[0]
    assert platform.pods.count_in_state(EVICTED, STOPPING, REMOVING) == 0


def test_pod_rows_are_reused_but_pod_numbers_are_not() -> None:
    pods = Pods()
    first = pods.add_pending(3)
    pods.set_state(first[:1], FREE_ROW)
    assert list(pods.add_pending(1)) == [first[0]]
    assert sorted(pods.number[pods.state != FREE_ROW]) == [1, 2, 3]


def test_paced_arrivals_keep_their_rate() -> None:
    assert sum(arrivals_in_second(2.5, at_s) for at_s in range(100)) == 250
    assert {arrivals_in_second(2.5, at_s) for at_s in range(100)} == {2, 3}


def with_fault(fault: dict[str, object]) -> RunPlan:
    raw = load_experiment("cascade", ["outage_s=170"]).model_dump(mode="json")
    return RunPlan(
        Experiment.model_validate(
            {**raw, "faults": [{"inject_at_s": 0.0, "heal_at_s": 40.0, **fault}]}
        )
    )


def test_each_fault_acts_when_the_experiment_says() -> None:
    paused = with_fault({"fault": "pause-broker"})
    begin = paused.outage_begin_s
    assert [paused.is_broker_up(begin + at_s) for at_s in (-1, 0, 39, 40)] == [
        True,
        False,
        False,
        True,
    ]
    flapping = with_fault({"fault": "flap-broker", "away_s": 15.0, "back_s": 5.0})
    assert [flapping.is_broker_up(begin + at_s) for at_s in (0, 14, 15, 19, 20)] == [
        False,
        False,
        True,
        True,
        False,
    ]
    churning = with_fault(
        {"fault": "churn-pods", "pods_low": 5, "pods_high": 10, "half_period_s": 15.0}
    )
    assert [churning.pods_wanted(begin + at_s) for at_s in (-1, 0, 15, 30, 40)] == [
        10,
        5,
        10,
        5,
        10,
    ]
    assert with_fault({"fault": "stress-node", "nodes": 1, "workers": 2}).stress_workers_by_node(
        begin
    ) == [2, 0, 0, 0, 0]


def test_more_agents_mean_more_nodes_and_more_traffic_and_the_same_load_on_each() -> None:
    small, large = (
        RunPlan(load_experiment("cascade", changes)) for changes in ([], ["agents=100"])
    )
    assert (large.pod_count, large.node_count) == (10 * small.pod_count, 10 * small.node_count)
    assert large.requests_per_s == 10 * small.requests_per_s


def test_a_simulated_baseline_holds_as_expected() -> None:
    verdict = judged("baseline")
    assert verdict.as_expected, verdict.reasons


@pytest.mark.parametrize("seed", [20190115, 1, 2, 3, 4, 10])
@pytest.mark.parametrize("name", ["cascade", QUERIES_CASCADE], ids=["stand-in", "queries"])
def test_a_simulated_cascade_fires_its_links_and_consul_fails_after_the_first_eviction(
    name: str, seed: int
) -> None:
    verdict = judged(name, seed)
    assert set(range(10)) <= fired(verdict).keys()
    assert (verdict.as_expected, verdict.evidence.out_of_order) == (True, []), verdict.reasons
    assert fired(verdict)[4] < min(fired(verdict)[link] for link in range(5, 10))
    assert not any("before the first eviction" in warning for warning in verdict.warnings)


@pytest.mark.parametrize(
    "changes",
    [(), ("workload.services=shared", "shape.pods_weight=275")],
    ids=["per-pod", "shared"],
)
def test_users_requests_fail_with_the_balancer(changes: tuple[str, ...]) -> None:
    """With a shared service and the usual weight, only one node is lost, so the balancer keeps answering."""
    limit = "limits=[{name: errors, series: requests_failed_ratio, max: 1 %}]"
    history, verdict = simulated(QUERIES_CASCADE, 20190115, limit, *changes)
    unanswered_s = sum(sample.value is None for sample in history.samples("lb_answer_ms"))
    assert verdict.requests.failed == pytest.approx(
        unanswered_s * load_experiment("cascade").workload.requests_per_s, rel=0.1
    )
    assert verdict.limits[0].status == "broken"


@pytest.mark.parametrize("weight", ["3", "12", "37.5", "120"])
def test_each_measured_weight_fires_the_links_of_containers_in_four_of_five_seeds(weight) -> None:
    with (project() / "tests/data/queries-margin.csv").open() as file:
        (links,) = {
            row["fired_links"] for row in csv.DictReader(file) if row["pods_weight"] == weight
        }

    verdicts = [
        judged(QUERIES_CASCADE, seed, f"shape.pods_weight={weight}") for seed in range(1, 6)
    ]
    found = [" ".join(map(str, fired(verdict))) for verdict in verdicts]
    assert found.count(links) >= 4, found


def test_with_the_default_cap_period_a_starved_kubelet_keeps_its_node_for_longer() -> None:
    """On containers, the first node was lost 96 s after Kafka's return instead of 20 s."""
    usual = fired(judged(QUERIES_CASCADE, 1))
    short_period = fired(judged(QUERIES_CASCADE, 1, "shape.cap_period_s=0.1"))
    assert short_period[3] > usual[3] + 20


def test_no_request_fails_on_an_ordinary_day() -> None:
    assert judged("ordinary-day", 1).requests.failed == 0


@pytest.mark.parametrize("name", ["log-burst", "flapping"])
def test_a_simulated_log_burst_is_as_expected(name: str) -> None:
    assert judged(name).as_expected, judged(name).reasons


def test_without_blocking_queries_the_nodes_are_lost_but_vault_and_the_deploys_work() -> None:
    assert fired(judged(QUERIES_CASCADE, 1, "workload.watches=0")).keys() & {3, 4, 7, 9} == {3, 4}


def test_the_stand_in_poisons_the_pool_and_without_it_vault_and_the_deploys_work() -> None:
    history, verdict = simulated("cascade", 1)
    assert verdict.link(5).evidence["poisoned_at_s"] == fired(verdict)[5]
    assert 10 in fired(verdict)
    assert len(history.targets("gossip_deaths_dropped")) == 1 + 5  # The servers, and each node

    assert fired(judged("cascade", 1, "rest_of_pool.members=0")).keys() & {3, 4, 7, 9} == {3, 4}


@pytest.mark.parametrize(
    ("fix", "links"), [("kubelet-weight", {0, 1}), ("no-eviction", {0, 1, 2, 3})]
)
def test_a_fix_that_prevents_evictions_adds_no_member(fix: str, links: set[int]) -> None:
    history, verdict = simulated("cascade", 1, *FIXES[fix].settings)
    assert fired(verdict).keys() == links
    assert history.samples("stand_in_members_total")[-1].value == 0


@pytest.mark.parametrize(
    ("changes", "backlog_s"),
    [([], 600), (["workload.drain_s=90"], 490), (["workload.backlog_s=500"], 500)],
)
def test_the_backlog_follows_the_time_to_drain_unless_it_is_set(changes, backlog_s) -> None:
    assert with_sized_backlog(load_experiment("cascade", changes)).workload.backlog_s == backlog_s


def test_a_longer_grace_period_keeps_the_nodes() -> None:
    assert fired(judged("cascade", 1, "shape.node_grace_period_s=300", "recovery_s=60")).keys() & {
        2,
        3,
        4,
    } == {2}


@pytest.mark.parametrize("seed", [1, 2])
def test_an_ordinary_day_holds_while_the_oldest_pods_are_replaced_one_at_a_time(seed: int) -> None:
    history, verdict = simulated("ordinary-day", seed)
    assert verdict.as_expected, verdict.reasons
    running = [sample.value for sample in history.samples("pods_running")]
    assert (min(running), max(running), running[-1]) == (10, 11, 10)
    ended = [
        int(event["pod"].removeprefix("app-"))
        for event in history.events_of("pod")
        if event["change"] == "terminating"
    ]
    assert (len(ended) >= 4, ended) == (True, sorted(ended))
    nodes = {
        event["pod"]: event["node"]
        for event in history.events_of("pod")
        if event["change"] == "running"
    }
    deleted = {event["pod"] for event in history.events_of("pod") if event["change"] == "deleted"}
    assert (
        list(Counter(node for pod, node in nodes.items() if pod not in deleted).values()) == [2] * 5
    )


def test_with_one_service_for_all_queries_a_replaced_pod_takes_vault_down() -> None:
    assert 7 in fired(
        judged("ordinary-day", 1, "workload.services=shared", "workload.watches=2000")
    )


def test_a_cascade_with_a_shared_service_says_that_its_order_is_not_that_of_containers() -> None:
    verdict = judged(QUERIES_CASCADE, 1, "workload.services=shared", "recovery_s=60")
    assert any("before the first eviction" in warning for warning in verdict.warnings)


@pytest.mark.parametrize("evict", [True, False])
def test_a_frozen_kubelet_loses_its_node_whatever_the_cap_and_its_pods_leave_only_if_they_are_evicted(
    evict: bool,
) -> None:
    settings = ["shape.cap_multiple=20", "outage_s=40", f"kubernetes.evict_pods={evict}"]
    outcome = simulate(load_experiment("domino", settings), COSTS)
    verdict = judge(History(outcome.events), parse_requests(outcome.requests))
    assert (verdict.verdict, verdict.link(4).evidence["evicted"]) == ("held", 5 if evict else 0)


@pytest.mark.parametrize("seed", [20190115, 1])
def test_a_simulated_domino_is_as_expected(seed: int) -> None:
    assert judged("domino", seed).as_expected
