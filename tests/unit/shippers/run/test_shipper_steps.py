"""Tests faults in combination, the exploration and the cost on a fake cluster, with shippers whose losses are known."""

import os
import signal

import pytest
from fake_shipper_lab import Lab, counts, losing
from fake_testbed import Habits

from lab.logs.filtering import RateLimit
from lab.shippers.scenarios.table import SCENARIOS
from lab.shippers.scorecard.wording import remarks

SIDE_EFFECTS = ("dead-output", "busy-node")
"""These are in test_side_effects.py."""
NEW = [
    scenario.name
    for scenario in SCENARIOS
    if scenario.tier == "thorough"
    and not any(step.needs for step in scenario.steps)
    and scenario.name not in SIDE_EFFECTS
]


@pytest.fixture(scope="module")
def thorough(tmp_path_factory):
    habits = {
        "rereads": Habits(rereads_logs=True, retry_pause_s=10),
        "gives-up": Habits(timeout_s=30, retry_pause_s=10),
    }
    return Lab(habits).run(
        tmp_path_factory.mktemp("thorough"), "control", "deleted-pods", "update-in-outage", *NEW
    )


def verdicts(judged, shipper=0):
    return {verdict.scenario: verdict for verdict in judged.scorecard.shippers[shipper].scenarios}


def cost(judged):
    return {one.name: one for one in judged.scorecard.shippers[0].cost}


def test_two_faults_cost_lines_that_neither_costs_alone(thorough):
    assert losing(thorough, "rereads") == {"deleted-pods-then-update"}
    verdict = verdicts(thorough)["deleted-pods-then-update"]
    assert (verdict.count.lost, verdict.worst_case, verdict.extent) == (
        5000,
        True,
        "all that deleted pods wrote in the outage",
    )


def test_outage_of_one_node_costs_the_other_nodes_nothing(thorough):
    assert losing(thorough, "gives-up") & set(NEW) == {
        "backlog-then-update",
        "deleted-pods-then-update",
        "refused",
    }
    assert verdicts(thorough, 1)["refused"].extent == "what is older than about 30 s"


def test_every_new_scenario_is_proven(thorough):
    assert [name for name in NEW if not verdicts(thorough)[name].happened] == []
    assert [mark.label for mark in thorough.test.marks if mark.scenarios == ("flapping",)] == [
        "Cut off"
    ] * 4


def test_cut_that_lets_lines_through_gives_no_verdict(tmp_path):
    lab = Lab({"it": Habits()})
    lab.testbed.cluster = type(
        "Uncut",
        (),
        {"broker_answers": lambda *_: True, "agent": type("Agent", (), {"cut_off": ()})},
    )()
    judged = lab.run(tmp_path, "refused")
    assert (verdicts(judged)["refused"].outcome, judged.scorecard.exit_code) == ("unknown", 3)


def test_interrupt_heals_the_outage_of_a_node(tmp_path):
    lab = Lab({"it": Habits()})
    lab.testbed.update_shipper = lambda *_: os.kill(os.getpid(), signal.SIGTERM)
    assert lab.run(tmp_path, "deleted-pods-then-update").test.status == "interrupted"


@pytest.mark.parametrize(
    ("habits", "wait_s", "waited_s"),
    [({"retry_pause_s": 10}, None, 15), ({"retry_pause_s": 10}, 40, 40), ({}, None, 45)],
)
def test_wait_ends_when_the_retries_are_over_unless_they_are_unknown_or_the_user_has_chosen_it(
    tmp_path, habits, wait_s, waited_s
):
    judged = Lab({"it": Habits(queue_in_memory=True, **habits)}).run(
        tmp_path, "kill-in-outage", wait_s=wait_s
    )
    assert (judged.test.results["kill-in-outage"].waited_s, judged.scorecard.exit_code) == (
        pytest.approx(waited_s, abs=1),
        1,
    )


@pytest.mark.parametrize(("pause_s", "has_note"), [(2000, True), (60, False)])
def test_loss_says_if_the_config_allows_a_longer_pause_than_the_wait(tmp_path, pause_s, has_note):
    verdict = verdicts(
        Lab({"it": Habits(timeout_s=30, retry_pause_s=pause_s)}).run(tmp_path, "refused")
    )["refused"]
    assert (verdict.outcome, any("--wait 2015" in note for note in verdict.notes)) == (
        "failed",
        has_note,
    )


@pytest.mark.slow
def test_a_loss_asks_for_no_longer_wait_if_its_round_has_waited_that_long(tmp_path):
    it, notes = Habits(timeout_s=30, retry_pause_s=160), []
    for others in ({}, {"slow": Habits(late_s=190, flush_s=100)}):
        judged = Lab({"it": it, **others}).run(tmp_path / str(len(others)), "refused")
        notes.append(
            any("--wait 175" in note for note in judged.scorecard.shippers[0].scenarios[0].notes)
        )
    assert judged.test.results["refused"].waited_s > 160
    assert notes == [True, False]


def test_late_retry_is_waited_for_although_new_lines_arrive(tmp_path):
    assert (
        Lab({"it": Habits(late_s=55, retry_pause_s=60)})
        .run(tmp_path, "refused")
        .scorecard.exit_code
        == 0
    )


@pytest.mark.parametrize(("discovery_s", "exit_code"), [(60, 0), (1, 1)])
def test_shipper_gets_its_scan_interval_to_find_a_new_log(tmp_path, discovery_s, exit_code):
    lab = Lab({"it": Habits(discovery_s=discovery_s)})
    ship, delete, found_s = lab.testbed._ship, lab.testbed.delete_writer, [0.0]
    lab.testbed.delete_writer = lambda pod: (
        found_s.append(lab.cluster.clock.now_s() + 60),
        delete(pod),
    )
    lab.testbed._ship = lambda *args: lab.cluster.clock.now_s() >= found_s[-1] and ship(*args)
    assert lab.run(tmp_path, "pod-replaced").scorecard.exit_code == exit_code


@pytest.mark.parametrize("scenario", ["rolling-update", "kill-in-outage"])
@pytest.mark.parametrize(("discovery_s", "exit_code"), [(60, 0), (1, 1)])
def test_restarted_shipper_gets_its_scan_interval_to_find_its_files(
    tmp_path, scenario, discovery_s, exit_code
):
    lab = Lab({"it": Habits(discovery_s=discovery_s)})
    ship, restart, found_s = lab.testbed._ship, lab.testbed._restart, [0.0]
    lab.testbed._restart = lambda *args, **changes: (
        found_s.append(lab.cluster.clock.now_s() + 70),
        restart(*args, **changes),
    )
    lab.testbed._ship = lambda *args: lab.cluster.clock.now_s() >= found_s[-1] and ship(*args)
    assert lab.run(tmp_path, scenario).scorecard.exit_code == exit_code


def test_shippers_that_read_every_node_cannot_pass_for_a_killed_one(tmp_path):
    lab = Lab({"it": Habits(queue_in_memory=True)})
    write = lab.testbed._write

    def read_by_all(node, stream, lines, order):
        own = lab.testbed.processes["it", node].queue
        before = len(own)
        write(node, stream, lines, order)
        for other in set(lab.cluster.app_nodes) - {node}:
            lab.testbed.processes["it", other].queue += own[before:]

    lab.testbed._write = read_by_all
    verdict = verdicts(lab.run(tmp_path, "kill-in-outage"))["kill-in-outage"]
    assert (
        verdict.count.missing,
        verdict.outcome,
        "other nodes probably send" in verdict.evidence,
    ) == (0, "unknown", True)


@pytest.mark.parametrize(
    ("senders", "outcome"), [(["one"], "passed"), (["one", "two"], "unknown"), (["two"], "unknown")]
)
def test_line_from_another_node_leaves_the_scenario_without_a_verdict(tmp_path, senders, outcome):
    lab = Lab({"it": Habits()})
    (lines,) = lab.testbed.arrivals["it"].by_output.values()
    lines.senders = {"app-rolling-update": senders, "app-elsewhere": ["three"]}
    verdict = verdicts(lab.run(tmp_path, "rolling-update"))["rolling-update"]
    assert (verdict.outcome, "were sent from two," in verdict.evidence) == (
        outcome,
        outcome == "unknown",
    )


def test_rate_limit_excuses_a_fast_step_among_slow_ones(tmp_path):
    lab = Lab({"it": Habits(filters=("It throttles.",), rate_limit=RateLimit(100, 1))})
    write = lab.testbed._write

    def throttled(node, stream, lines, order):
        lab.testbed.habits["it"].keeps = lambda number: number % max(1, order.lines_per_s) < 100
        write(node, stream, lines, order)

    lab.testbed._write = throttled
    count = counts(lab.run(tmp_path, "update-full-log"))["update-full-log"]
    assert (count.missing, count.filtered) == (0, pytest.approx(37_000, abs=500))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_exploration_finds_a_loss_shortens_it_and_its_file_repeats_it(tmp_path, seed):
    habits = {"it": Habits(rereads_logs=True, retry_pause_s=10)}
    judged = Lab(habits).run(tmp_path / "explore", explore_minutes=30, seed=seed)
    judged.write_files()
    *_, last = judged.test.plan.scenarios
    outage, removal, restart = last.steps
    assert (
        outage in {"cut-off", "refuse-connections"},
        removal in {"delete-pods", "run-short-lived-pods"},
    ) == (True, True)
    assert (restart in {"update-shipper", "kill-shipper"}, judged.scorecard.exit_code) == (True, 1)
    again = Lab(habits).run(tmp_path / "again", str(judged.folder / "shortest-loss.yaml"))
    assert "In shortest-loss, it lost lines on 5 of 5 nodes." in remarks(again.scorecard)
    assert all(
        "step: " + outage in (judged.folder / name).read_text()
        for name in ("summary.md", "report.html")
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "nodes"),
    [("shortest-loss", "all"), ("shortest-loss-node2", 1), ("random-1", 1), ("shorter-1", 1)],
)
def test_exploration_keeps_the_result_of_a_file_named_like_its_own_scenarios(tmp_path, name, nodes):
    harmless = tmp_path / f"{name}.yaml"
    harmless.write_text(f"nodes: {nodes}\nsteps: [write]\n")
    habits = {"it": Habits(rereads_logs=True, retry_pause_s=10)}

    judged = Lab(habits).run(tmp_path / "explore", str(harmless), explore_minutes=30, seed=1)

    planned = judged.test.plan.scenarios
    from_file = [scenario.name for scenario in planned if scenario.round == 1]
    assert {verdicts(judged)[scenario].outcome for scenario in from_file} == {"passed"}
    assert len({scenario.name for scenario in planned}) == len(planned)
    assert judged.scorecard.exploration.shortest


@pytest.mark.slow
def test_exploration_of_a_sound_shipper_passes_within_its_time(tmp_path):
    judged = Lab({"it": Habits()}).run(tmp_path, explore_minutes=8)
    (remark,) = remarks(judged.scorecard)
    assert (judged.scorecard.exit_code, "found no loss" in remark, judged.test.end_s < 8 * 60) == (
        0,
        True,
        True,
    )
    assert len({scenario.steps for scenario in judged.test.plan.scenarios}) >= 10


def test_loss_on_some_nodes_is_counted_by_node_and_accepted_by_one_name(tmp_path):
    lab = Lab({"it": Habits(queue_in_memory=True)})
    restart = lab.testbed._restart

    def unlucky(name, node, **changes):
        lab.testbed.habits[name].queue_in_memory = node in {"two", "four"}
        restart(name, node, **changes)

    lab.testbed._restart = unlucky
    card = lab.run(tmp_path, "kill-in-outage", all_nodes=True, accept="kill-in-outage").scorecard
    assert (next(remarks(card)), card.outcome) == (
        "In kill-in-outage, it lost lines on 2 of 5 nodes.",
        "accepted",
    )


def test_only_a_pass_with_scenarios_left_mentions_thorough(tmp_path):
    sound = Lab({"it": Habits()}).run(tmp_path / "sound", quick=True)
    lossy = Lab({"it": Habits(queue_in_memory=True)}).run(tmp_path / "lossy", quick=True)
    assert (
        ["--thorough" in remark for remark in remarks(sound.scorecard)],
        list(remarks(lossy.scorecard)),
    ) == ([True], [])


@pytest.mark.slow
def test_cost_has_the_peaks_and_the_burst_as_a_multiple_of_the_control(tmp_path):
    figures = cost(Lab({"it": Habits(lines_per_s=2100)}).run(tmp_path, "control", "backlog"))
    held = 220 * 510
    assert figures["memory"].value == pytest.approx(10**6 + 100 * held, rel=0.02)
    assert figures["disk"].value == pytest.approx(200 * held, rel=0.02)
    assert (figures["burst"].value, figures["duplicates"].value) == (
        pytest.approx(10, rel=0.1),
        None,
    )


@pytest.mark.parametrize(
    ("limit", "failed"),
    [
        ({"max_memory": "1.1MB"}, ["memory"]),
        ({"max_disk": "500 Ki"}, ["disk"]),
        ({"max_burst": 2}, ["burst"]),
        ({"max_memory": "2Mi", "max_disk": "1g", "max_burst": 9}, []),
    ],
)
def test_each_limit_on_the_cost_fails_a_test_without_loss(tmp_path, limit, failed):
    judged = Lab({"it": Habits()}).run(tmp_path, "refused", **limit)
    assert (
        [name for name, one in cost(judged).items() if one.outcome == "failed"],
        judged.scorecard.exit_code,
    ) == (failed, len(failed))
    judged.write_files()
    assert (judged.folder / "junit.xml").read_text().count("<failure") == len(failed)


def test_limit_without_a_figure_gives_no_verdict(tmp_path):
    lab = Lab({"it": Habits()})
    lab.testbed.usage = lambda _: {}
    assert lab.run(tmp_path, "control", max_memory="1Gi").scorecard.exit_code == 3
