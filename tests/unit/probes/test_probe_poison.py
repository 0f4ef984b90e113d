"""Tests how the stand-in for the gossip pool is steered, and how the poison is counted."""

from types import SimpleNamespace

import pytest
from probe_fakes import answers, ignore, listed, pod, sampled

from lab.adapters.kube import REDEPLOYED_ANNOTATION
from lab.adapters.pool_stand_in import StandInCounts
from lab.core.errors import Unavailable
from lab.core.reasons import ReasonCode
from lab.experiments.rest_of_pool import RestOfPool
from lab.probes.pods import PodWatch
from lab.probes.poison import PoisonMeter
from lab.workload.rest_of_pool import StandInSteering

REAL_MEMBERS = {f"agent-{number}" for number in range(13)}


class FakeStandIn:
    def __init__(self):
        self.shares, self.came, self.died = [], 0, 0

    def steer(self, waiting_share, servers, agents):
        assert (servers, agents) == (["address of core"], ["address of app", "address of other"])
        self.shares.append(waiting_share)
        return self.counts()

    def counts(self):
        return StandInCounts(self.came, self.died, 0, 0, 0, 0, 0, 0, 0.0, 0)


@pytest.fixture
def pods():
    return listed(PodWatch, pod("a"), pod("b"))


@pytest.fixture
def watch(pods, clock):
    nodes = SimpleNamespace(gossip_addresses=lambda names: [f"address of {names[0]}"])
    experiment = SimpleNamespace(
        workload=SimpleNamespace(pods=2), rest_of_pool=RestOfPool(life_s=10)
    )
    main = SimpleNamespace(nodes=nodes, core="core", app_nodes=["app"], clock=clock)
    neighbour = SimpleNamespace(nodes=nodes, app_nodes=["other"])
    return StandInSteering(
        FakeStandIn(), lambda: pods.waiting_replacements, experiment, [main, neighbour]
    )


def evict_and_replace(pods, name):
    pods.apply("MODIFIED", pod(name, disruption="Taint"), ignore)
    pods.apply("ADDED", pod(f"new-{name}", "", "Pending", ready=False), ignore)


def stats(members, failed=0):
    return {"members": str(members), "failed": str(failed), "left": "0"}


def test_members_come_only_while_replacements_of_evicted_pods_wait(pods, watch):
    for step in (
        lambda: evict_and_replace(pods, "a"),
        lambda: evict_and_replace(pods, "b"),
        lambda: pods.apply("MODIFIED", pod("new-a"), ignore),
        lambda: pods.apply("DELETED", pod("new-b", ready=False), ignore),
    ):
        step()
        watch.steer()
    assert watch.stand_in.shares == [0.5, 1, 0.5, 0]


@pytest.mark.parametrize(("annotations", "share"), [({REDEPLOYED_ANNOTATION: "1"}, 0.5), ({}, 1)])
def test_a_redeployed_replacement_brings_no_member(pods, watch, annotations, share):
    evict_and_replace(pods, "a")
    pods.apply("MODIFIED", pod("b", disruption="Taint"), ignore)
    pods.apply("ADDED", pod("new-b", "", "Pending", ready=False, annotations=annotations), ignore)
    watch.steer()
    assert watch.stand_in.shares == [share]


def test_a_rolling_update_brings_no_member(pods, watch):
    pods.apply("MODIFIED", pod("a", deletionTimestamp="soon"), ignore)
    pods.apply("ADDED", pod("new-a", "", "Pending", ready=False), ignore)
    watch.steer()
    assert (watch.has_members, watch.stand_in.shares) == (False, [])


def test_phantoms_are_the_listed_members_that_cannot_be_alive(pods, watch, clock):
    server = SimpleNamespace(gossip_stats=lambda: stats(members=1013, failed=400))
    probe = PoisonMeter(watch, lambda: REAL_MEMBERS, clock).server_probe(server)
    assert sampled(probe) == {}

    evict_and_replace(pods, "a")
    watch.stand_in.came, watch.stand_in.died = 1000, 900
    watch.steer()
    assert sampled(probe)["gossip_phantoms pool"] == 0  # The news may still be on its way.
    clock.sleep(5)
    assert sampled(probe) == {
        "members_alive pool": 613,
        "members_failed pool": 400,
        "members_left pool": 0,
        "gossip_phantoms pool": 500,
    }


@pytest.mark.parametrize(
    ("known_and_failed", "phantoms"),
    [
        pytest.param([(513, 0), (1013, 0), (1513, 100), (2013, 100)], 400, id="misses deaths"),
        pytest.param([(513, 0), (1013, 0), (1513, 500), (2013, 1000)], 0, id="keeps up"),
        pytest.param([(513, 0), (1013, 0), (13, 0), (513, 0)], 0, id="has restarted"),
    ],
)
def test_phantoms_are_found_while_more_members_live_than_a_server_lists(
    pods, watch, clock, known_and_failed, phantoms
):
    server = SimpleNamespace(gossip_stats=answers(*(stats(*each) for each in known_and_failed)))
    probe = PoisonMeter(watch, lambda: REAL_MEMBERS, clock).server_probe(server)
    watch.has_members, watch.stand_in.came = True, 5000
    counts = [clock.sleep(5) or sampled(probe)["gossip_phantoms pool"] for _ in range(4)]
    assert counts == [0, 0, 0, phantoms]


@pytest.mark.parametrize(
    ("cause", "is_result"), [("timed out after 10 s", True), ("connection refused", False)]
)
def test_an_agent_that_is_too_slow_is_a_result(watch, clock, cause, is_result):
    def fail():
        raise Unavailable("ask Consul", cause, "lab status")

    agents = SimpleNamespace(gossip_stats=answers(fail))
    (reading,) = PoisonMeter(watch, set, clock).agent_probe(agents).sample()
    assert reading.value is None
    assert (reading.code == ReasonCode.TOO_SLOW) is is_result
