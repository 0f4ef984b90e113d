"""Tests the models of Consul and its dependents: the leader's loop, raft, sessions, Vault's lock, the template and deploys."""

import numpy as np
import pytest

from lab.sim.chain.balancer import BalancerModel
from lab.sim.chain.catalog import RECONCILE_QUEUE_SIZE, Catalog
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.deploys import Deploys
from lab.sim.chain.lifecycle import PodEvent, PodTransition
from lab.sim.chain.parameters import Costs
from lab.sim.chain.queries import SharedQueries
from lab.sim.chain.vault import ACTIVE_CODE, LOCK_DELAY_S, SEALED_CODE, STANDBY_CODE, VaultModel
from lab.sim.chain.workloads import NOT_SERVING, SERVING

PODS = 1000
EXACT = Costs(write_spread=0.0, server_read_spread=0.0)
ANSWERS_PER_S = 0.1 / EXACT.watch_answer_s


def servers(costs: Costs = EXACT, watches: int = 0) -> ConsulServers:
    return ConsulServers(
        Catalog(PODS, PODS),
        costs,
        np.random.default_rng(1),
        SharedQueries(watches, 1, ANSWERS_PER_S),
    )


def failing(count: int) -> list[tuple[int, str]]:
    return [(pod, "failed") for pod in range(count)]


def test_the_leaders_loop_does_one_change_a_commit() -> None:
    found = servers(Costs(write_ms=100.0))
    found.simulate_second(1, failing(300), [], 0.0)
    assert PODS - int(found.catalog.is_alive_in_catalog.sum()) == 10
    found.simulate_second(2, [], [], 0.0)
    assert PODS - int(found.catalog.is_alive_in_catalog.sum()) == 20


def test_a_full_pass_finds_what_was_dropped() -> None:
    found = servers()
    found.simulate_second(1, failing(300), [], 0.0)
    for at_s in range(2, 60):
        found.simulate_second(at_s, [], [], 0.0)
    assert PODS - int(found.catalog.is_alive_in_catalog.sum()) == RECONCILE_QUEUE_SIZE
    for at_s in range(60, 64):
        found.simulate_second(at_s, [], [], 0.0)
    assert PODS - int(found.catalog.is_alive_in_catalog.sum()) == 300


def test_more_writes_than_raft_commits_pile_up_and_cost_the_leader_its_lease() -> None:
    found = servers()
    found.simulate_second(1, [], [], 2000.0)
    assert found.extra_latency_ms() == pytest.approx(1000, rel=0.05)
    found.simulate_second(2, [], [], 2000.0)
    assert (found.leader_changes, found.draw_write_ms(2), found.draw_read_ms(2)) == (1, None, None)
    assert found.draw_write_ms(5) is not None


def test_a_new_pods_service_passes_at_its_first_check_and_goes_when_the_pod_ends() -> None:
    found = servers()
    found.catalog.passing_from_s[7] = np.inf
    found.simulate_second(1, [], [PodTransition("a", PodEvent.RUNNING, 7)], 0.0)
    assert not found.catalog.passing_instances(1)[7]
    assert found.catalog.passing_instances(11)[7]
    found.simulate_second(12, [], [PodTransition("a", PodEvent.SIGNALLED, 7)], 0.0)
    assert not found.catalog.passing_instances(30)[7]


def test_new_instances_pass_without_waiting_for_the_leaders_loop_and_failed_ones_do_not() -> None:
    found = ConsulServers(
        Catalog(1, PODS), EXACT, np.random.default_rng(1), SharedQueries(0, 1, ANSWERS_PER_S)
    )
    new = range(1, PODS)
    found.simulate_second(
        1,
        [(1, "failed"), *((pod, "alive") for pod in new[1:])],
        [PodTransition("a", PodEvent.RUNNING, pod) for pod in new],
        0.0,
    )
    assert found.catalog.is_alive_in_catalog.sum() < RECONCILE_QUEUE_SIZE
    assert np.flatnonzero(~found.catalog.passing_instances(11)).tolist() == [1]


def test_a_change_wakes_all_blocking_queries_and_delays_other_requests() -> None:
    found, each_s = servers(watches=700), EXACT.watch_answer_s / 0.1
    found.simulate_second(1, [], [], 0.0)
    assert found.extra_latency_ms() == 0
    found.simulate_second(2, failing(1), [], 0.0)
    assert found.extra_latency_ms() == pytest.approx(1000 * (700 * each_s - 1))
    assert found.draw_read_ms(2) == pytest.approx(EXACT.server_read_ms + found.extra_latency_ms())
    for at_s in range(3, 3 + round(700 * each_s)):
        found.simulate_second(at_s, [], [], 0.0)
    assert found.extra_latency_ms() == 0


def test_a_waiting_query_is_not_woken_twice() -> None:
    found = servers(watches=700)
    found.simulate_second(1, [], [], 0.0)
    for at_s in range(2, 20):
        found.simulate_second(at_s, [(at_s, "failed")], [], 0.0)
    assert found.queries.waiting_count == pytest.approx(700 - found.queries.answers_per_s)


def test_a_pool_of_many_services_wakes_the_watchers_of_those_that_change() -> None:
    ten = SharedQueries(700, 10, ANSWERS_PER_S)
    assert (ten.per_service, ten.total) == (700, 7000)
    ten.simulate_second(np.full(350, SERVING, np.int8))
    ten.simulate_second(np.where(np.arange(350) > 1, SERVING, NOT_SERVING).astype(np.int8))
    assert ten.waiting_count == pytest.approx(1400 - ten.answers_per_s)


def vault() -> VaultModel:
    return VaultModel(EXACT, np.random.default_rng(1))


def run(
    found: VaultModel, of: ConsulServers, seconds: range, owner_failed_at: int | None = None
) -> None:
    for at_s in seconds:
        found.simulate_second(at_s, of, owner_failed=at_s == owner_failed_at)


def test_at_rest_the_first_instance_leads_and_renews_its_session() -> None:
    found, of = vault(), servers()
    run(found, of, range(100))
    assert found.health_codes(100, of) == [ACTIVE_CODE, STANDBY_CODE]
    assert found.renewed_at_s >= 90
    assert found.draw_login_ms(100, of) == pytest.approx(
        EXACT.login_ms + 10 * EXACT.write_ms, rel=0.05
    )


def test_a_false_positive_on_the_sessions_node_costs_the_lock_at_once_and_for_the_lock_delay() -> (
    None
):
    found, of = vault(), servers()
    run(found, of, range(20), owner_failed_at=10)
    assert found.leader is None
    assert found.draw_login_ms(20, of) is None
    run(found, of, range(20, round(10 + LOCK_DELAY_S) + 5))
    assert found.leader is not None


def test_a_session_that_nobody_can_renew_expires_after_twice_its_ttl() -> None:
    found, of = vault(), servers()
    run(found, of, range(10))
    of.leaderless_until_s = 1000.0
    run(found, of, range(10, 37))
    assert found.leader == 0
    run(found, of, range(37, 40))
    assert found.leader is None
    assert found.health_codes(40, of) == [None, None]


def test_a_storage_error_in_a_take_over_makes_vault_seal_itself() -> None:
    found, of = vault(), servers()
    run(found, of, range(27), owner_failed_at=10)
    of.leaderless_until_s = 29.0
    run(found, of, range(27, 29))
    assert len(found.sealed) == 1
    assert SEALED_CODE in found.health_codes(28, of)


def balancer(of: ConsulServers) -> BalancerModel:
    return BalancerModel(of.catalog.passing_instances(0).copy())


def test_a_change_is_loaded_after_a_second_of_quiet_and_at_the_latest_after_three() -> None:
    of = servers()
    found = balancer(of)
    found.simulate_second(0, of)
    of.catalog.is_gone_in_catalog[0] = True
    for at_s in (1, 2):
        found.simulate_second(at_s, of)
    assert (found.renders, found.differences, int(found.backends.sum())) == (2, 0, PODS - 1)
    for at_s in (3, 4, 5, 6):  # something changes every second
        of.catalog.is_gone_in_catalog[at_s] = True
        found.simulate_second(at_s, of)
    assert found.renders == 3


def test_without_a_leader_the_balancer_keeps_serving_a_stale_configuration() -> None:
    of = servers()
    found = balancer(of)
    found.simulate_second(1, of)
    of.catalog.is_gone_in_catalog[:500] = True
    of.leaderless_until_s = 1000.0
    for at_s in range(2, 30):
        found.simulate_second(at_s, of)
    assert (found.in_sync_at_s, found.renders, found.differences) == (1, 1, 500)
    assert found.count_live_backends(np.ones(PODS, bool)) == PODS


def test_a_deploy_takes_its_login_a_write_and_the_quiescence_and_fails_where_nobody_answers() -> (
    None
):
    of, chance = servers(), np.random.default_rng(1)
    found, leads = Deploys(chance), vault()
    front = balancer(of)
    front.simulate_second(10, of)
    took_ms, reason = found.simulate_deploy(10, leads, of, front)
    assert took_ms is not None
    assert 1000 < took_ms < 3500
    assert reason == ""
    leads.leader = None
    assert found.simulate_deploy(14, leads, of, front) == (
        None,
        "failed at token: no answer, or too late",
    )
    assert found.failures_by_step["token"] == 1


def test_deploys_fail_at_the_serve_step_if_the_template_cannot_reach_consul() -> None:
    of = servers()
    found, front = Deploys(np.random.default_rng(1)), balancer(of)
    front.simulate_second(10, of)
    assert found.simulate_deploy(40, vault(), of, front)[1].startswith("failed at serve")
