"""Tests that the verdict names exits, a stale balancer and a lagging server, and nothing harmless."""

from types import SimpleNamespace

import pytest

from lab.checkers.run_times import RunTimes
from lab.checkers.services import service_warnings
from tests.support.histories import END, FLOOD, Story, platform


def warnings_of(story):
    history = story.history()
    return service_warnings(
        SimpleNamespace(
            history=history,
            times=RunTimes.from_history(history) or RunTimes.without_steady_phase(history),
        )
    )


def phases_only():
    return Story(platform().events)


def test_the_verdict_names_an_oom_kill_and_restarts():
    story = phases_only().add(
        FLOOD + 5, "service_exit", service="consul-1", reason="OOMKilled", exit_code=137
    )
    for at_s in (FLOOD + 9, FLOOD + 20):
        story.add(at_s, "service_exit", service="vault-0", reason="Error", exit_code=2)
    story.add(END, "log_file", name="kubelet-worker2", restarts=1).add(
        END, "log_file", name="kubelet-worker3", restarts=0
    )
    killed, exited, kubelet = warnings_of(story)
    assert killed.startswith("consul-1 was OOM-killed at +5")
    assert exited.startswith("vault-0 exited with code 2 at +9")
    assert exited.endswith("(2 times in all)")
    assert kubelet.startswith("kubelet-worker2 restarted once")
    assert killed in story.verdict().warnings
    assert kubelet not in warnings_of(story.drop_kind("phase", phase="steady"))


@pytest.mark.parametrize(
    ("differs", "seconds", "renders", "is_stale"),
    [
        pytest.param(3, 91, lambda _: 7, True, id="stuck"),
        pytest.param(3, 40, lambda _: 7, False, id="briefly"),
        pytest.param(3, 91, lambda at_s: at_s // 20, False, id="follows a changing catalog"),
        pytest.param(None, 91, lambda _: 7, False, id="Consul does not answer"),
        pytest.param(0, 91, lambda _: 7, False, id="nothing changes"),
    ],
)
def test_a_balancer_is_stale_if_it_differs_and_renders_nothing(differs, seconds, renders, is_stale):
    story = phases_only().during(
        "lb_config_differs", "balancer", (FLOOD, FLOOD + seconds), differs, 0
    )
    found = warnings_of(story.series("lb_rerenders", "balancer", renders))
    assert ["no new config for at least 90 s" in warning for warning in found] == [True] * is_stale


@pytest.mark.parametrize(
    ("leader", "follower", "lags"),
    [
        pytest.param(int, lambda at_s: min(at_s, FLOOD), True, id="stuck"),
        pytest.param(int, lambda at_s: at_s - 3, False, id="slightly behind"),
        pytest.param(int, lambda at_s: at_s if at_s < FLOOD else None, False, id="no answer"),
        pytest.param(
            lambda at_s: min(at_s, FLOOD), lambda at_s: min(at_s, FLOOD), False, id="no leader"
        ),
        pytest.param(
            lambda at_s: min(at_s, FLOOD + 1),
            lambda at_s: min(at_s, FLOOD),
            False,
            id="no leader, one entry behind",
        ),
    ],
)
def test_a_server_lags_if_its_index_stands_while_another_moves(leader, follower, lags):
    story = (
        phases_only()
        .series("consul_applied_index", "consul-0", leader, 10)
        .series("consul_applied_index", "consul-1", follower, 10)
    )
    assert ["Raft index of consul-1" in warning for warning in warnings_of(story)] == [True] * lags
    story.add(END, "log_file", name="consul-1-goroutines", raft_is_blocked=True)
    assert ["consul-1 deadlocked" in warning for warning in warnings_of(story)] == [True] * lags


def test_a_redeployment_excuses_one_exit_of_each_consul_server():
    story = phases_only().add(FLOOD, "action", action="new-gossip-key", change="started", number=1)
    for server in (0, 1, 2, 0):
        story.add(
            FLOOD + 5, "service_exit", service=f"consul-{server}", reason="Error", exit_code=1
        )
    (warning,) = warnings_of(story)
    assert warning.startswith("consul-0 exited with code 1")
