"""Tests the model of the stand-in's members, and of the server that has to keep up with them."""

import numpy as np
import pytest

from lab.experiments.rest_of_pool import RestOfPool
from lab.sim.chain import server_list
from lab.sim.chain.lifecycle import PodEvent, PodTransition
from lab.sim.chain.parameters import Costs
from lab.sim.chain.platform import ClusterSetup, Platform, PlatformLoad
from lab.sim.chain.server_list import ServerList
from lab.sim.chain.stand_in import StandIn
from lab.workload.pool.stand_in import OPEN_JOINS_MAX

PODS = 10


def platform():
    return Platform(ClusterSetup(PODS, 5, 2.4, 0), Costs(), np.random.default_rng(1))


def stand_in(spare_cores=0.06, members=41_000, **settings):
    server = ServerList(members, spare_cores, np.random.default_rng(1))
    rest_of_pool = RestOfPool(members=members, members_per_s=200, life_s=10, **settings)
    return StandIn(rest_of_pool, PODS, 5, server)


def changes(event, pods):
    return [PodTransition("", event, pod) for pod in pods]


def evictions(count):
    replacements = range(PODS, PODS + count)
    return changes(PodEvent.EVICTING, range(count)) + changes(PodEvent.CREATED, replacements)


def advance(model, seconds, first_changes=()):
    idle = platform()
    for second in range(seconds):
        model.simulate_second(idle, () if second else first_changes)
    return model


def test_members_come_in_proportion_to_the_waiting_replacements_and_die_after_their_life():
    model = advance(stand_in(), 15, evictions(2))
    assert (model.came, model.died) == (15 * 40, 5 * 40)

    advance(model, 10, changes(PodEvent.RUNNING, [PODS, PODS + 1]))
    assert (model.came, model.died) == (600, 600)


def test_a_new_pod_that_replaces_no_evicted_one_brings_no_member():
    assert advance(stand_in(), 5, changes(PodEvent.CREATED, [PODS])).came == 0


def test_no_more_members_come_than_the_experiment_allows():
    assert advance(stand_in(members=500), 5, evictions(PODS)).came == 500


@pytest.mark.parametrize(("spare_cores", "is_poisoned"), [(0.06, True), (4.0, False)])
def test_only_a_server_that_lacks_cpu_keeps_phantoms(spare_cores, is_poisoned):
    model = advance(
        stand_in(spare_cores, members=12_000, push_pull_interval_s=0), 400, evictions(PODS)
    )
    assert model.died == 12_000
    assert (model.server.deaths_dropped > 0, model.count_phantoms() > 0) == (is_poisoned,) * 2
    assert model.count_phantoms() <= model.server.deaths_dropped


def test_push_pull_removes_the_phantoms_after_the_churn():
    model = advance(stand_in(members=12_000), 100, evictions(PODS))
    assert model.count_phantoms() > 100
    assert advance(model, 600).count_phantoms() == 0


def test_a_suspect_whose_death_is_lost_goes_when_the_longest_suspicion_ends():
    server = ServerList(100, 1.0, np.random.default_rng(1))
    nobody = range(0)
    server.simulate_second(range(100), nobody, nobody, joining=[])
    server.simulate_second(nobody, range(60), nobody, joining=[])

    alive_counts = []
    for _ in range(48):  # That is 6 x 4 x log10(100) seconds.
        server.simulate_second(nobody, nobody, nobody, joining=[])
        alive_counts.append(server.alive_count)
    assert alive_counts[-2:] == [100, 40]


@pytest.mark.parametrize(("members", "measured_core_s"), [(2_000, 0.2), (10_000, 22.0)])
def test_taking_in_members_costs_what_it_cost_a_real_agent(members, measured_core_s):
    spare_cores = measured_core_s / 100
    server = ServerList(members, spare_cores, np.random.default_rng(1))
    sent = seconds = 0
    while server.alive_count < members:
        until = min(members, server.alive_count + server_list.HAND_OFF_QUEUE_SIZE)
        server.simulate_second(range(sent, until), range(0), range(0), joining=[])
        sent = until
        seconds += 1
    assert seconds * spare_cores == pytest.approx(measured_core_s, rel=0.1)


def test_as_many_joins_wait_as_on_containers():
    assert server_list.OPEN_JOINS_MAX == OPEN_JOINS_MAX
    server = advance(stand_in(), 60, evictions(PODS)).server
    assert OPEN_JOINS_MAX / 2 < len(server.open_joins) <= OPEN_JOINS_MAX


def test_busy_agents_slow_the_flood_down_and_miss_messages():
    shipped = {}
    for demand_cores in (0.0, 0.04):
        flooded = platform()
        flooded.write_backlog(1e6)
        flooded.simulate_second(0.0, PlatformLoad(agent_demand_cores=demand_cores))
        shipped[demand_cores] = flooded.lines.delivered
        assert flooded.unserved_agents.any() == bool(demand_cores)
    assert shipped[0.04] == pytest.approx(shipped[0.0] / 2)
