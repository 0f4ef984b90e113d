"""Tests the services per pod: whose queries a change wakes, how a name passes on, and how fast capped servers answer."""

import numpy as np
import pytest

from lab.experiments.load import load_experiment
from lab.sim.chain.parameters import Costs
from lab.sim.chain.plan import RunPlan
from lab.sim.chain.queries import WorkloadQueries, answer_rate_per_s, create_queries
from lab.sim.chain.workloads import FAILED, LEFT, NOT_SERVING, SERVING, WorkloadServices
from tests.support.lessons import QUERIES_CASCADE


def three_services() -> WorkloadServices:
    return WorkloadServices(3)


def woken(services: WorkloadServices, *states: int) -> set[int]:
    return set(services.simulate_second(np.array(states, np.int8)).tolist())


def test_a_change_wakes_only_its_own_service_while_all_others_have_an_instance() -> None:
    services = three_services()
    assert woken(services, SERVING, NOT_SERVING, SERVING) == set()
    assert woken(services, SERVING, FAILED, SERVING) == {1}
    assert woken(services, SERVING, FAILED, LEFT) == {2}
    assert woken(services, SERVING, FAILED, LEFT) == set()


def test_a_service_without_instances_is_woken_when_another_workload_gains_or_loses_one() -> None:
    services = three_services()
    assert woken(services, LEFT, SERVING, SERVING) == {0}
    assert woken(services, LEFT, LEFT, SERVING) == {0, 1}
    assert woken(services, LEFT, LEFT, FAILED) == {2}
    assert woken(services, LEFT, LEFT, FAILED, SERVING) == {0, 1, services.name_of[3]}


def test_a_deploy_wakes_only_the_services_without_instances() -> None:
    services = three_services()
    for states, expected in (((SERVING, SERVING, SERVING), set()), ((LEFT, LEFT, SERVING), {0, 1})):
        woken(services, *states)
        services.note_deploy()
        assert woken(services, *states) == expected


def test_a_new_pod_waits_for_a_name_and_takes_that_of_the_pod_that_leaves() -> None:
    services = three_services()
    assert (
        woken(services, SERVING, SERVING, SERVING, SERVING)
        == woken(services, SERVING, SERVING, SERVING, SERVING)
        == set()
    )
    assert woken(services, SERVING, LEFT, SERVING, SERVING) == {1}
    services.note_deploy()
    assert woken(services, SERVING, LEFT, SERVING, SERVING) == set()
    assert (services.name_of, services.instances.tolist()) == ({0: 0, 2: 2, 3: 1}, [1, 1, 1])


@pytest.mark.parametrize(
    ("other", "names"), [(NOT_SERVING, {0: 0, 1: 1, 2: 2}), (SERVING, {1: 1, 2: 2, 3: 0})]
)
def test_a_pod_that_was_wrongly_marked_as_failed_keeps_its_name_unless_another_took_it(
    other: int, names: dict[int, int]
) -> None:
    services = three_services()
    for first in (FAILED, FAILED, SERVING, SERVING):
        woken(services, first, SERVING, SERVING, other)
    assert (services.name_of, services.instances.tolist()) == (names, [1, 1, 1])


def test_a_waiting_query_is_not_woken_twice_and_a_login_waits_less_if_the_queue_drains() -> None:
    queries = WorkloadQueries(200, three_services(), 50)
    for at_s in range(60):
        queries.simulate_second(
            np.array([SERVING if at_s % 2 else FAILED, SERVING, SERVING], np.int8)
        )
    assert (queries.extra_latency_ms(), queries.saved_by_draining_ms(10)) == (
        pytest.approx(3000),
        pytest.approx(0, abs=200),
    )
    once = WorkloadQueries(200, three_services(), 100)
    once.simulate_second(np.array([LEFT, SERVING, SERVING], np.int8))
    assert 10 * once.extra_latency_ms() - once.saved_by_draining_ms(10) == pytest.approx(
        1000 / (1 - 0.2), rel=0.01
    )


def rate(*changes: str) -> float:
    return answer_rate_per_s(load_experiment(QUERIES_CASCADE, changes), Costs())


def test_the_servers_cap_limits_their_answers() -> None:
    """Servers with 0.1 cores each, which is 2.8 times their use, took 25 s for 3,000 queries. That run did not go into the costs."""
    assert 3000 / rate("shape.consul_cap_multiple=2.8") == pytest.approx(25, rel=0.2)
    assert (
        0
        < rate("shape.consul_cap_multiple=0.5")
        < rate("shape.consul_cap_multiple=3")
        < rate("shape.consul_cap_multiple=0")
    )
    assert rate("shape.consul_cap_multiple=100") == rate("shape.consul_cap_multiple=0")


def test_services_and_the_servers_cpu_grow_with_the_agents() -> None:
    experiments = (load_experiment(QUERIES_CASCADE, changes) for changes in ([], ["agents=100"]))
    small, large = (
        create_queries(experiment, RunPlan(experiment), Costs()) for experiment in experiments
    )
    assert (large.per_service, len(large.services.instances)) == (small.per_service, 100)
    assert large.answers_per_s == pytest.approx(10 * small.answers_per_s)
