"""A saturated, slower or faster machine takes away only the results that it could explain."""

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.judge import judge
from lab.checkers.speed import flood_slowdown, reference_settings
from lab.report.run.outcome import headline
from lab.report.run.sentence import summarize_run
from tests.support.disturbances import (
    CAP_CORES,
    at_speed,
    fill_cores,
    lose_node,
    slow_consul,
    stop_vault,
    wait_for_core,
    with_caps,
    with_settings,
)
from tests.support.histories import APP_NODES, END, constant, platform
from tests.support.recordings import recorded, recorded_requests

pytestmark = pytest.mark.slow

NODE = APP_NODES[4]
LOST_S = 100
BEFORE_LOSS_S = (LOST_S - 22, LOST_S + 2)
STALL_S = (100, 115)
QUICK_READS = {
    "limits": [{"name": "reads", "series": "consul_read_ms", "max": 100}],
    "expected": {"verdict": "held", "limits_only": True},
}


def capped():
    return with_caps(platform())


def lost_node():
    return lose_node(capped(), LOST_S, LOST_S + 20)


def doubts_of(story):
    return [doubt.name for doubt in story.verdict().doubts]


def test_a_node_that_waited_for_a_core_is_uncertain_and_the_rest_stands():
    history, verdict = wait_for_core(lost_node(), BEFORE_LOSS_S, [NODE]).judged()
    assert (verdict.verdict, verdict.doubts[0].name, verdict.doubts[0].links) == (
        "unknown",
        "saturation",
        [3],
    )
    assert "it waited for a core for 90% of the time" in verdict.reasons[0]
    assert "The lost nodes (link 3) are uncertain. Links 4 to 10 stayed quiet." in summarize_run(
        history, verdict
    )


def test_a_stall_that_takes_the_nodes_down_is_named_once():
    assert doubts_of(wait_for_core(lost_node(), BEFORE_LOSS_S)) == ["saturation"]


def test_a_node_that_dies_on_a_busy_machine_without_waiting_is_a_real_failure():
    story = fill_cores(wait_for_core(lost_node(), BEFORE_LOSS_S, wait_share=0.2), (0, END))
    assert (story.verdict().verdict, doubts_of(story)) == ("deviated", [])


def test_a_node_that_waited_but_got_its_cap_is_a_real_failure():
    story = wait_for_core(lost_node(), BEFORE_LOSS_S, [NODE]).during(
        "node_cpu_cores", NODE, BEFORE_LOSS_S, CAP_CORES, 0.09, every_s=2
    )
    assert (story.verdict().verdict, doubts_of(story)) == ("deviated", [])


def test_a_node_that_stays_away_long_after_the_wait_is_a_real_failure():
    verdict = wait_for_core(lose_node(capped(), LOST_S), BEFORE_LOSS_S, [NODE]).verdict()
    assert (verdict.verdict, verdict.link(3).status) == ("deviated", "fired")
    assert f"the machine itself was saturated before it lost {NODE}, so" in " ".join(
        verdict.warnings
    )


@pytest.mark.parametrize(
    ("down_s", "answer"),
    [((125, 270), "unknown"), ((200, 270), "deviated")],
    ids=["at once", "after a break"],
)
def test_a_collapse_is_uncertain_only_if_it_follows_the_starved_node_without_a_break(
    down_s, answer
):
    story = stop_vault(wait_for_core(lost_node(), BEFORE_LOSS_S, [NODE]), down_s)
    assert story.verdict().verdict == answer


@pytest.mark.parametrize(
    ("target", "span_s", "answer"),
    [
        ("host", BEFORE_LOSS_S, "unknown"),
        ("cpu1", BEFORE_LOSS_S, "unknown"),
        ("cpu0", BEFORE_LOSS_S, "deviated"),
        ("host", (LOST_S - 6, LOST_S + 60), "deviated"),
        ("host", (5, 75), "deviated"),
    ],
    ids=["machine", "its core", "another core", "briefly and afterwards", "earlier"],
)
def test_an_older_history_takes_low_use_on_a_full_core_for_a_wait(target, span_s, answer):
    assert fill_cores(lost_node(), span_s, target).verdict().verdict == answer


@pytest.mark.parametrize(
    ("cap_share", "grace_s", "doubts"),
    [(0.99, 12, []), (0.6, 12, ["saturation"]), (0.99, 20, ["saturation"])],
)
def test_the_share_of_the_cap_counts_in_the_grace_period(cap_share, grace_s, doubts):
    story = fill_cores(lost_node().asking(shape={"node_grace_period_s": grace_s}), BEFORE_LOSS_S)
    story.during(
        "node_cpu_cores", NODE, (LOST_S - 12, LOST_S), cap_share * CAP_CORES, 0.05, every_s=2
    )
    assert doubts_of(story) == doubts
    assert ("it got 60% of its cap" in story.verdict().reasons[0]) == (cap_share == 0.6)


@pytest.mark.parametrize(
    ("multiple", "advice"), [(2.4, "--set shape.cap_multiple=2"), (2, "small-cascade does")]
)
def test_a_saturated_run_never_suggests_a_multiple_below_2(multiple, advice):
    story = wait_for_core(
        lost_node().asking(shape={"cap_multiple": multiple}), BEFORE_LOSS_S, [NODE]
    )
    assert story.verdict().reasons[0].endswith(advice)


def test_saturation_only_warns_of_later_losses_and_of_nodes_without_caps():
    later = lose_node(lost_node(), 70, 90, APP_NODES[0])
    for story in (
        later,
        lose_node(with_settings(platform(), is_compared=False), LOST_S, LOST_S + 20),
    ):
        verdict = fill_cores(story, BEFORE_LOSS_S).verdict()
        assert verdict.verdict == "deviated"
        assert f"the machine itself was saturated before it lost {NODE}, so" in " ".join(
            verdict.warnings
        )


@pytest.mark.parametrize(
    ("nodes", "stall_s", "doubts"),
    [(3, STALL_S, ["saturation"]), (2, STALL_S, []), (3, (200, 215), [])],
    ids=["most nodes", "few nodes", "at another time"],
)
def test_a_slow_consul_is_uncertain_while_most_nodes_wait(nodes, stall_s, doubts):
    story = wait_for_core(slow_consul(capped(), STALL_S), stall_s, APP_NODES[:nodes])
    assert doubts_of(story) == doubts
    assert story.link(6).status == ("unknown" if doubts else "fired")


@pytest.mark.parametrize(
    ("took_ms", "reason", "cap_share", "busy_s", "doubts"),
    [
        (8000, "", 0.3, (0, END), ["saturation"]),
        (None, "timed out after 10 s", 0.3, (0, END), ["saturation"]),
        (None, "Connection refused", 0.3, (0, END), []),
        (8000, "", 0.99, (0, END), []),
        (8000, "", 0.3, (0, 0), []),
    ],
    ids=["slow calls", "time-outs", "refused calls", "limited by their caps", "idle machine"],
)
def test_an_older_history_takes_slow_runtimes_on_a_full_machine_for_a_stall(
    took_ms, reason, cap_share, busy_s, doubts
):
    story = fill_cores(slow_consul(capped(), STALL_S), busy_s)
    for node in APP_NODES[:3]:
        story.series("node_cpu_cores", node, constant(cap_share * CAP_CORES), every_s=2)
        story.during("cri_latency_ms", node, STALL_S, took_ms, 60, every_s=4, reason=reason)
    assert doubts_of(story) == doubts


def test_a_stall_does_not_excuse_a_node_that_got_its_cpu():
    verdict = wait_for_core(lost_node(), BEFORE_LOSS_S, APP_NODES[:4]).verdict()
    assert (verdict.verdict, verdict.link(3).status) == ("deviated", "fired")


def test_a_limit_that_is_broken_only_in_a_stall_is_unknown():
    verdict = wait_for_core(slow_consul(capped().asking(**QUICK_READS), STALL_S), STALL_S).verdict()
    assert (verdict.verdict, exit_code_of(verdict)) == ("unknown", 3)
    assert (verdict.limits[0].status, verdict.limits[0].value) == ("unknown", 5000)


def test_a_limit_that_is_broken_again_after_a_stall_is_broken():
    story = wait_for_core(capped().asking(**QUICK_READS), STALL_S)
    story.series(
        "consul_read_ms",
        "servers",
        lambda at_s: 5000 if 100 <= at_s < 115 or 220 <= at_s < 225 else 5,
    )
    assert (story.verdict().verdict, exit_code_of(story.verdict())) == ("deviated", 1)


@pytest.mark.parametrize(("lost_s", "answer"), [(105, "unknown"), (220, "deviated")])
def test_a_stall_takes_only_its_own_increases_from_a_counter(lost_s, answer):
    limits = [{"name": "leader", "series": "leader_changes", "max": 0}]
    story = wait_for_core(capped().asking(**QUICK_READS | {"limits": limits}), STALL_S)
    story.series("leader_changes", "servers", lambda at_s: (at_s >= 103) + (at_s >= lost_s))
    assert story.verdict().verdict == answer


@pytest.mark.parametrize(("until_s", "answer"), [(125, "unknown"), (270, "deviated")])
def test_a_stall_does_not_excuse_a_long_outage_that_began_in_it(until_s, answer):
    limits = [{"name": "vault", "series": "vault_outage_s", "max": 10}]
    story = wait_for_core(capped().asking(**QUICK_READS | {"limits": limits}), STALL_S)
    assert stop_vault(story, (102, until_s)).verdict().verdict == answer


def test_a_stall_does_not_excuse_a_limit_on_a_node_that_got_its_cpu():
    limits = [{"name": "nodes", "series": "nodes_lost", "max": 0}]
    story = wait_for_core(
        lost_node().asking(**QUICK_READS | {"limits": limits}), BEFORE_LOSS_S, APP_NODES[:4]
    )
    assert story.verdict().verdict == "deviated"


def test_a_broken_limit_fails_a_run_whose_links_are_uncertain():
    story = wait_for_core(lost_node().asking(limits=QUICK_READS["limits"]), BEFORE_LOSS_S, [NODE])
    verdict = story.during("consul_read_ms", "servers", (220, 222), 200, 5).verdict()
    assert (verdict.verdict, exit_code_of(verdict)) == ("unknown", 1)
    assert headline(verdict).startswith("The platform broke a limit.")


def expecting(links, ready_s=None):
    return lose_node(platform(), LOST_S, ready_s).asking(
        expected={"verdict": "deviated", "links": links}
    )


@pytest.mark.parametrize(
    ("stolen", "ready_s", "links", "code"),
    [
        (0.18, None, [3, 6], 3),
        (0.06, None, [3, 6], 1),
        (0.18, 130, [3, 6], 1),
        (0.18, None, [3], 0),
        (0.18, None, [3, 4, 6], 1),
    ],
    ids=[
        "all three",
        "little steal time",
        "the node returned",
        "no link is missing",
        "an earlier link is missing",
    ],
)
def test_a_quiet_link_is_uncertain_if_steal_time_was_high_and_a_node_never_returned(
    stolen, ready_s, links, code
):
    verdict = (
        expecting(links, ready_s).series("host_stolen_ratio", "host", constant(stolen)).verdict()
    )
    assert (verdict.verdict, exit_code_of(verdict)) == ("deviated", code)


@pytest.mark.parametrize(
    ("factor", "links", "code"),
    [(2, [3, 4, 6], 3), (1.15, [3, 4, 6], 1), (0.5, [3, 4, 6], 1), (2, [3], 0)],
    ids=["twice as fast", "a little faster", "slower", "no link is missing"],
)
def test_a_quiet_link_is_uncertain_if_the_machine_became_faster(factor, links, code):
    verdict = at_speed(expecting(links), factor).verdict()
    assert (verdict.verdict, exit_code_of(verdict)) == ("deviated", code)
    assert ("times as fast" in verdict.reasons[0]) == (code == 3)
    assert "times as fast" not in " ".join(verdict.warnings), "a faster machine causes no failure"


@pytest.mark.parametrize(("links", "code"), [([3, 6], 3), ([3, 4], 1)])
def test_faster_cores_of_the_core_node_explain_only_quiet_links_of_consul(links, code):
    verdict = at_speed(at_speed(expecting(links), 1), 2, cores="core-node").verdict()
    assert exit_code_of(verdict) == code
    assert ("Consul and Vault were 2.0 times as fast" in verdict.reasons[0]) == (code == 3)


def test_slower_cores_of_the_core_node_explain_a_slow_consul_but_no_lost_node():
    def slowed(story):
        return at_speed(at_speed(story, 1), 0.5, (80, 130), cores="core-node").verdict().verdict

    assert slowed(slow_consul(platform(), (100, 115))) == "unknown"
    assert slowed(lost_node()) == "deviated"


@pytest.mark.parametrize(("factor", "doubts"), [(0.5, []), (1, ["faster-machine"])])
def test_each_group_of_cores_is_compared_with_the_same_group_in_the_control(factor, doubts):
    def with_speeds(story, factor):
        return at_speed(at_speed(story, 1), factor, (0, END), cores="core-node")

    settings = reference_settings(with_speeds(platform(), 0.5).history())
    assert doubts_of(with_speeds(with_settings(platform(), **settings), factor)) == doubts


def test_a_slower_machine_leaves_the_quiet_links():
    history, verdict = at_speed(lost_node(), 0.5).judged()
    assert (verdict.verdict, verdict.doubts[0].name) == ("unknown", "slower-machine")
    assert "The lost nodes (link 3) are uncertain. Links 4 to 10 stayed quiet." in summarize_run(
        history, verdict
    )
    assert at_speed(platform(), 0.5).verdict().as_expected


@pytest.mark.parametrize(
    ("ready_s", "later_loss_s", "answer"),
    [(230, None, "unknown"), (None, None, "deviated"), (230, 200, "deviated")],
    ids=["returns long after it", "never returns", "another node is lost later"],
)
def test_a_slowdown_explains_only_the_nodes_that_were_lost_in_it_and_returned(
    ready_s, later_loss_s, answer
):
    story = lose_node(capped(), LOST_S, ready_s)
    if later_loss_s:
        lose_node(story, later_loss_s, ready_s, APP_NODES[0])
    assert at_speed(story, 0.5, (60, 120)).verdict().verdict == answer


@pytest.mark.parametrize(
    ("control_slowdown", "slowdown", "answer"),
    [(1.25, 1.4, "deviated"), (1.25, 1.7, "unknown"), (1, 1.4, "unknown"), (0.8, 1.2, "deviated")],
    ids=["like the control", "far slower", "steady control", "faster control"],
)
def test_a_fix_with_its_own_caps_may_slow_down_like_its_control(control_slowdown, slowdown, answer):
    control = at_speed(platform(), 1 / control_slowdown, (95, 190)).history()
    settings = {"is_compared": True, "control_flood_slowdown": flood_slowdown(control)}
    fix = at_speed(with_settings(lost_node(), **settings), 1 / slowdown)
    assert fix.verdict().verdict == answer


def test_the_slowdown_of_the_control_does_not_count_twice_with_its_caps():
    # The control's work time in the flood, which is the reference here, includes its slowdown.
    caps = reference_settings(at_speed(platform(), 1).history())
    fix = with_settings(lost_node(), is_compared=True, control_flood_slowdown=1.5, **caps)
    assert at_speed(fix, 1 / 1.6).verdict().verdict == "unknown"


def test_the_slowdown_of_the_control_does_not_make_a_steady_machine_look_faster():
    fix = with_settings(platform(), is_compared=True, control_flood_slowdown=1.5)
    assert doubts_of(at_speed(fix, 1)) == []


@pytest.mark.parametrize(("planned_s", "doubts"), [(None, ["faster-machine"]), (160, [])])
def test_the_speed_counts_in_the_planned_flood(planned_s, doubts):
    story = with_settings(platform(), is_compared=True, sizing={"planned_flood_s": planned_s})
    assert doubts_of(at_speed(story, 2, (51, 105))) == doubts


@pytest.mark.parametrize(
    ("achieved", "is_fixed", "warning"),
    [
        (2.7, False, "2.70 times their use instead of 2.4 times"),
        (2.2, False, "less capacity"),
        (2.5, False, ""),
        (2.7, True, ""),
    ],
)
def test_a_run_that_sized_its_own_nodes_warns_of_a_wrong_multiple(achieved, is_fixed, warning):
    verdict = with_settings(
        platform(), sizing={"asked_multiple": 2.4, "achieved_multiple": achieved, "fixed": is_fixed}
    ).verdict()
    assert verdict.as_expected
    assert len(verdict.warnings) == bool(warning)
    assert warning in "".join(verdict.warnings)


def test_a_recorded_fix_on_a_slower_machine_keeps_its_quiet_links():
    history = recorded("no-eviction")
    verdict = judge(history, recorded_requests("no-eviction"))
    assert (verdict.verdict, verdict.doubts[0].name) == ("unknown", "slower-machine")
    assert summarize_run(history, verdict).endswith(
        "The lost nodes (links 2 and 3) are uncertain. Links 4 to 10 stayed quiet and none of 2,160 user requests failed."
    )
