"""Tests that links 4 to 6 tell pods that are replaced or gone from a platform that fails."""

import pytest

from lab.checkers.members import lost_share, steady_pool_size
from lab.checkers.run_times import RunTimes
from lab.checkers.series import present_values, samples_between
from tests.support.histories import APP_NODES, END, PODS, between, constant, platform

NODE = APP_NODES[0]
RESET = "ConnectionResetError: [Errno 104] Connection reset by peer"


def replace_pods(story, count, apart_s, departure="left", end="terminating"):
    """Replace pods from 60 s on. Consul keeps listing their members."""
    moments_s = [60 + number * apart_s for number in range(count)]
    for number, at_s in enumerate(moments_s):
        story.add(at_s, "pod", pod=f"old-{number}", node=NODE, change=end, reason="")
        story.add(at_s + 0.1, "pod", pod=f"new-{number}", node="", change="created", reason="")
        story.members([f"old-{number}"], at_s + 0.7, departure).members(
            [f"new-{number}"], at_s + 1.7, "alive"
        )
    return story.series(
        f"members_{departure}", "pool", lambda now_s: sum(at_s + 0.7 <= now_s for at_s in moments_s)
    )


def updating(story):
    return story.add(55, "fault", fault="rolling-update", change="injected").add(
        280, "fault", fault="rolling-update", change="healed"
    )


def ending(story, pods, span_s=(100, 130)):
    return story.during("pods_terminating", "lab", span_s, pods, 0).during(
        "pods_running", "lab", span_s, PODS - pods, PODS
    )


def agent_reads(story, span_s, latency_ms, **sampling):
    return story.during("agent_read_ms", "agents", span_s, latency_ms, 2.0, every_s=0.5, **sampling)


@pytest.mark.parametrize("departure", ["left", "failed"])
def test_members_of_pods_that_were_deleted_long_ago_do_not_add_up(departure):
    assert replace_pods(platform(), 12, 15, departure).link(5).status == "quiet"


def test_failed_members_of_evicted_pods_add_up():
    assert replace_pods(platform(), 12, 15, "failed", end="evicting").link(5).status == "fired"


@pytest.mark.slow
@pytest.mark.parametrize("departure", ["left", "failed"])
def test_a_fast_rolling_update_is_no_churn_and_no_eviction_but_the_same_changes_without_it_are_churn(
    departure,
):
    assert {
        link.status for link in updating(replace_pods(platform(), 40, 3, departure)).verdict().links
    } == {"quiet"}
    assert replace_pods(platform(), 40, 3, departure).link(5).status == "fired"


@pytest.mark.slow
def test_evictions_and_flapping_members_count_during_a_rolling_update():
    evicted = updating(replace_pods(platform(), 4, 3, end="evicting"))
    assert [evicted.link(number).status for number in (4, 5)] == ["fired", "fired"]
    new = [f"new-{number}" for number in range(8)]
    assert (
        updating(replace_pods(platform(), 8, 3)).members(new, 150, "failed").link(5).status
        == "fired"
    )
    rejoined = (
        updating(replace_pods(platform(), 8, 3))
        .members(new, 100, "failed", 10)
        .members(new, 250, "alive")
    )
    assert rejoined.link(5).fired_at_s == 250


def test_an_evicted_pod_counts_although_the_update_created_it():
    story = updating(replace_pods(platform(), 5, 10))
    for number in range(5):
        story.add(
            200,
            "pod",
            pod=f"new-{number}",
            node=NODE,
            change="evicting",
            reason="DeletionByTaintManager",
        )
        story.add(
            70 + number * 10, "pod", pod=f"app-0{number}", node=NODE, change="deleted", reason=""
        )
        story.add(
            70 + number * 10, "pod", pod=f"old-{number}", node=NODE, change="deleted", reason=""
        )
    assert story.link(4).evidence["share"] == 5 / PODS


@pytest.mark.parametrize(
    "reason",
    [
        RESET,
        "RemoteDisconnected: Remote end closed connection without response",
        "connection refused",
    ],
)
def test_a_read_that_finds_no_agent_does_not_make_consul_slow(reason):
    verdict = agent_reads(platform(), (100, 125), None, reason=reason).verdict()
    assert (verdict.link(6).status, verdict.evidence.claims.agent_read_ms_p99_after_release) == (
        "quiet",
        2,
    )
    assert verdict.link(6).reason.endswith(
        "without 50 reads of pods that were gone, ending or starting"
    )
    assert agent_reads(platform(), (100, END), None, reason=reason).link(6).status == "unknown"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pods", "bad_s", "latency_ms", "status"),
    [
        (0, 2, None, "fired"),
        (3, 2, None, "quiet"),
        (3, 2, 4000, "quiet"),
        (3, 5, 4000, "fired"),
        (PODS, 20, None, "quiet"),
    ],
)
def test_ending_pods_explain_only_their_share_of_the_slow_reads(pods, bad_s, latency_ms, status):
    assert (
        agent_reads(ending(platform(), pods), (105, 105 + bad_s), latency_ms).link(6).status
        == status
    )


def test_slow_reads_count_while_all_pods_end_if_the_servers_are_slow_too():
    story = agent_reads(ending(platform(), PODS), (105, 110), 4000).during(
        "consul_read_ms", "servers", (106, 107), 4000, 2
    )
    assert "through the agents" in story.link(6).reason


@pytest.mark.parametrize(
    ("latency_ms", "words"),
    [(4000, "threshold of 250\u00a0ms at the servers"), (None, "at the servers within")],
)
def test_the_servers_fire_the_link_when_no_pod_is_left_to_ask(latency_ms, words):
    story = agent_reads(platform(), (100, END), None, reason=RESET)
    story.series(
        "consul_read_ms",
        "servers",
        between(150, 200, constant(latency_ms), constant(2)),
        reason="500 No cluster leader",
    )
    result = story.link(6)
    assert (result.status, words in result.reason) == ("fired", True)
    assert 146 <= result.fired_at_s <= 150
    assert 200 < result.recovered_at_s <= 220


@pytest.mark.parametrize("second_s", [110, 150])
def test_a_member_that_departs_twice_does_not_hide_another_lost_member(second_s):
    story = platform().members(["old"], 100, "left").members(["old"], second_s, "left")
    story.members(["lost"], 124, "failed")
    story.during("members_left", "pool", (100, END), 1, 0)
    history = story.during("members_failed", "pool", (124, END), 1, 0).history()

    times = RunTimes.from_history(history)
    shares = present_values(samples_between(lost_share(history, times), 126, 200))
    assert set(shares) == {1 / steady_pool_size(history, times)}
