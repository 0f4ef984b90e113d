"""Tests the probes of Kafka, Consul, Vault and the balancer, with and without an answer."""

import queue
import threading
from types import SimpleNamespace

import numpy as np
import pytest
from probe_fakes import answers, over_time, sampled

from lab.adapters.vault import VaultHealth
from lab.probes import consul, lb
from lab.probes.kafka import KafkaProbe
from lab.probes.vault import NO_CREDENTIALS_REASON, vault_health, vault_logins
from tests.support.fakes import silent


def test_only_an_answer_of_the_broker_counts_and_the_rate_is_the_mean_over_a_freeze(clock):
    broker = SimpleNamespace(
        check=answers(lambda: clock.sleep(0.25), silent, None, None),
        end_offset=answers(500, 900, silent),
    )
    probe = KafkaProbe(broker, clock)
    assert sampled(probe) == {"kafka_answer_ms broker": 250, "kafka_end_offset logs": 500}
    assert list(sampled(probe).values()) == ["timed out"] * 3
    assert over_time(probe, clock, 1, "shipped_lines_per_s logs") == [200]
    assert list(sampled(probe).values()) == [0, "timed out", "timed out"], (
        "a missing topic is no dead broker"
    )


@pytest.mark.parametrize(
    ("make", "call", "key", "took_ms"),
    [
        (consul.server_reads, "read", "consul_read_ms servers", 500),
        (consul.server_writes, "write", "consul_write_ms servers", 250),
        (consul.agent_reads, "read", "agent_read_ms agents", 250),
        (lb.balancer_answers, "request_page", "lb_answer_ms balancer", 250),
    ],
)
def test_each_kind_of_request_is_timed_under_its_own_name(clock, make, call, key, took_ms):
    client = SimpleNamespace(
        **{call: lambda *_, consistent=False: clock.sleep(0.5 if consistent else 0.25)}
    )
    assert sampled(make(client, clock)) == {key: took_ms}
    assert sampled(make(SimpleNamespace(**{call: silent}), clock)) == {key: "timed out"}


def test_leader_changes_count_other_leaders_and_times_without_one(clock):
    probe = consul.leader_changes(
        SimpleNamespace(
            leader=answers("", "a", "a", silent, "a", "b", "", "b", "", "a"), last_log_term=silent
        )
    )
    assert over_time(probe, clock, 10, "leader_changes servers") == [
        "no leader",
        0,
        0,
        "timed out",
        0,
        1,
        "no leader",
        2,
        "no leader",
        3,
    ]


@pytest.mark.parametrize(
    ("leaders", "terms", "expected"),
    [
        ("aaaaaa", [2, 3, 3], [0, 0, 1, 1, 1, 1]),
        ("abbbbb", [2, 3, 3], [0, 1, 1, 1, 1, 1]),
        ("aabbbb", [2, 5, 5], [0, 0, 1, 1, 1, 1]),
        ("aabbbb", [2, 2, 3], [0, 0, 1, 1, 1, 1]),
        ("abbbbb", [2, 3, 4], [0, 1, 1, 1, 2, 2]),
    ],
    ids=[
        "the same leader wins",
        "term after the leader",
        "both at once, with split votes",
        "leader just after the term",
        "both kinds",
    ],
)
def test_leader_changes_count_each_election_once(clock, leaders, terms, expected):
    probe = consul.leader_changes(
        SimpleNamespace(leader=answers(*leaders), last_log_term=answers(*terms))
    )
    assert over_time(probe, clock, 6, "leader_changes servers") == expected


def test_the_configuration_ages_from_the_last_time_that_it_matched_the_catalog(clock):
    loaded = {"a": True, "b": False}
    balancer = SimpleNamespace(
        backends=answers(*[loaded] * 4, silent, loaded), render_count=lambda: 3
    )
    probe = lb.balancer_config(
        balancer,
        SimpleNamespace(
            healthy_instances=answers(set(), {"a", "b"}, {"b", "c"}, silent, {"a", "b"})
        ),
        clock,
    )
    series = [
        f"lb_{name} balancer"
        for name in ("config_age_s", "config_differs", "backends_live", "rerenders")
    ]
    never, gap = "has not matched the catalog yet", "timed out"
    for expected in [
        (never, 2, 1, 3),
        (0, 0, 1, 3),
        (2, 2, 1, 3),
        (4, gap, 1, 3),
        (6, gap, gap, gap),
        (0, 0, 1, 3),
    ]:
        assert sampled(probe) == dict(zip(series, expected, strict=True))
        clock.sleep(2)


@pytest.mark.parametrize(
    ("health", "expected"),
    [
        (VaultHealth(503, True), [503, 1, 0]),
        (VaultHealth(500, None), [500, "status 500 does not say", 0]),
        (silent, ["timed out"] * 3),
    ],
)
def test_each_vault_has_its_own_state(health, expected):
    vaults = [
        SimpleNamespace(name="a", health=answers(health)),
        SimpleNamespace(name="b", health=answers(VaultHealth(200, False))),
    ]
    sample = sampled(vault_health(vaults))
    assert [
        sample[f"vault_{series} {name}"]
        for name in "ab"
        for series in ("health_code", "sealed", "leader")
    ] == [*expected, 200, 0, 1]


def test_logins_go_to_the_instances_in_turn_and_give_their_tokens_back(clock):
    revoked = queue.SimpleQueue()
    first = SimpleNamespace(name="a", login=answers("token", silent), revoke=revoked.put)
    probe = vault_logins(
        [first, SimpleNamespace(name="b", login=lambda _: clock.sleep(0.25), revoke=silent)],
        "deployer",
        clock,
    )
    assert [sampled(probe) for _ in range(3)] == [
        {"vault_login_ms a": 0},
        {"vault_login_ms b": 250},
        {"vault_login_ms a": "timed out"},
    ]
    assert revoked.get(timeout=5) == "token"
    assert revoked.empty()
    assert sampled(vault_logins([first], None, clock)) == {
        "vault_login_ms a": NO_CREDENTIALS_REASON
    }


def test_a_slow_revocation_neither_delays_a_login_behind_later_failures_nor_stops_the_logins(clock):
    released, revoked = threading.Event(), []
    vault = SimpleNamespace(
        name="a",
        login=answers(*["token"] * 5, *[silent] * 3),
        revoke=lambda _: revoked.append(released.wait(5)),
    )
    probe = vault_logins([vault], "deployer", clock)
    try:
        for expected in [0] * 5 + ["timed out"] * 3:
            assert sampled(probe) == {"vault_login_ms a": expected}
            assert not revoked, "the login was recorded only after a revocation"
    finally:
        released.set()


@pytest.mark.parametrize("pods", [5, 10, 15])
def test_the_balancers_probe_leaves_each_pod_its_share_of_the_round_robin(clock, pods):
    interval_s, requests_per_s = (
        lb.balancer_answers(SimpleNamespace(request_page=None), clock).interval_s,
        0.4 * pods,
    )
    users = [(at_s, True) for at_s in np.arange(0.01, 60, 1 / requests_per_s)]
    turns = [
        is_user
        for _, is_user in sorted(users + [(at_s, False) for at_s in np.arange(0, 60, interval_s)])
    ]
    assert [sum(turns[pod::pods]) for pod in range(pods)] == pytest.approx([24] * pods, abs=4)
