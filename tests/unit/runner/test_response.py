"""Tests actions, triggers and the end of a run on a fake platform."""

from types import SimpleNamespace

import pytest

from lab.checkers.actions import action_results, inconclusive_reasons
from lab.core.errors import Aborted, Refused
from lab.experiments.load import load_experiment
from lab.experiments.runbook_files import load_runbook
from lab.faults.table import OPERATOR_ACTIONS
from lab.runner.heal import heal_open_faults
from tests.support.acting import QUERIES, ActingRun
from tests.support.fakes import silent

ON_THE_CLUSTER = sorted(OPERATOR_ACTIONS.keys() - {"do-nothing", "shed-queries", "new-gossip-key"})
"""These actions change the nodes. The others have their own tests."""


def started(tmp_path, *steps, settings=()):
    run = ActingRun(
        tmp_path, f"runbook=[{', '.join(f'{{action: {step}}}' for step in steps)}]", *settings
    )
    return run, run.agent.state()


@pytest.mark.parametrize("undoer", ["runner", "watchdog", "node agent"])
@pytest.mark.parametrize("name", ON_THE_CLUSTER)
def test_each_action_proves_its_effect_and_any_process_can_undo_it(tmp_path, name, undoer):
    run, before = started(tmp_path, name)
    run.run_until(1)
    assert run.agent.state() != before
    assert [result.status for result in action_results(run.history)] == ["effective"]
    if undoer == "node agent":
        run.agent.undo_all()
    else:
        assert (
            run.response.finish() == []
            if undoer == "runner"
            else heal_open_faults(run.ledger, run.cluster) == [name]
        )
        assert run.ledger.open_entries() == []
    assert (run.agent.state(), run.agent.held) == (before, {})


@pytest.mark.parametrize("name", ON_THE_CLUSTER)
def test_nothing_changes_unless_the_undo_is_on_disk(tmp_path, name):
    run, before = started(tmp_path, name)
    (run.state / "ledger.jsonl").symlink_to("/dev/full")
    with pytest.raises(Aborted, match="the action was not started"):
        run.run_until(1)
    assert run.agent.state() == before


def test_a_step_whose_undo_the_agent_cannot_store_is_given_up_and_the_next_one_starts(tmp_path):
    run, before = started(tmp_path, "add-app-cpu", "shed-queries, wait_s: 5")
    run.agent.register_undo = silent
    run.run_until(2)
    assert (run.agent.state(), run.ledger.open_entries()) == (before, [])
    del run.agent.register_undo
    run.run_until(10)
    assert [result.status for result in action_results(run.history)] == ["failed", "effective"]


def test_cpu_is_added_to_the_cap_that_each_node_has_at_that_time(tmp_path):
    run, _ = started(tmp_path, "add-app-cpu, wait_s: 5, factor: 3")
    run.agent.caps["id-one"] = 0.5
    run.run_until(5)
    assert run.agent.caps == {"id-one": 1.5, "id-two": 0.75, "id-core": 0.3}


def test_shippers_of_new_pods_are_paused_too_and_the_nodes_take_turns_in_the_release(tmp_path):
    run, _ = started(tmp_path, "pause-shippers, for_s: 20, steps: 3")
    run.run_until(3)
    del run.agent.shippers["id-one-2"]
    run.agent.shippers["id-one-new"] = "S"
    states = []
    for at_s in (19, 20, 30, 40):
        run.run_until(at_s)
        states.append("".join(state for _, state in sorted(run.agent.shippers.items())))
    assert states == ["TTTTTT", "STTSTT", "SSTSST", "SSSSSS"]


def test_pods_and_queries_return_in_equal_steps(tmp_path):
    run, _ = started(
        tmp_path,
        "scale-app, keep_share: 0.2, for_s: 10, steps: 4",
        "shed-queries, for_s: 10, steps: 4",
    )
    seen = []
    for at_s in (9, 10, 20, 30, 40):
        run.run_until(at_s)
        seen.append((run.agent.replicas, run.queries.open))
    assert seen == [(2, 0), (4, 175), (6, 350), (8, 525), (10, QUERIES)]


def test_each_trigger_counts_from_its_own_event(tmp_path):
    run, _ = started(
        tmp_path,
        "shed-queries, after_link: 4, wait_s: 30, for_s: 20, steps: 2",
        "add-app-cpu, wait_s: 5",
        "stop-evictions, after_end_of: shed-queries, wait_s: 1",
        "add-consul-cpu, after_action: shed-queries, wait_s: 7",
    )
    run.run_until(50)
    run.judge.fired[4] = 40.0  # The link is noticed 10 s late.
    run.run_until(120)
    assert run.times("started") == [
        ("shed-queries", 70),
        ("add-app-cpu", 75),
        ("add-consul-cpu", 77),
        ("stop-evictions", 101),
    ]


def test_a_trigger_that_never_fires_is_told_apart_from_an_action_without_effect(tmp_path):
    run, _ = started(tmp_path, "pause-shippers, after_link: 4")
    run.agent.immune = True
    run.run_until(10)
    assert "link 4, never fired" in inconclusive_reasons(action_results(run.history))[0]
    run.judge.fired[4] = 10.0
    run.run_until(20)
    assert (
        "pause-shippers had no visible effect"
        in inconclusive_reasons(action_results(run.history, {4}))[0]
    )


def test_a_recovered_run_ends_only_after_its_runbook_has_been_over_for_the_stable_time(tmp_path):
    run, _ = started(
        tmp_path, "add-app-cpu, wait_s: 50, for_s: 50", settings=["recovery_ends_early=true"]
    )
    run.judge.recovered_at_s = 0.0
    run.run_until(129)
    assert not run.response.is_over
    run.run_until(130)
    assert run.response.is_over


def test_a_held_run_records_its_recovery_and_a_relapse_but_goes_on(tmp_path):
    run = ActingRun(tmp_path, "hold=true", "recovery_ends_early=true")
    for at_s, recovered_at_s in ((40, 0.0), (50, None)):
        run.judge.recovered_at_s = recovered_at_s
        run.run_until(at_s)
    assert [event["state"] for event in run.history.events_of("recovery")] == [
        "recovered",
        "relapsed",
    ]
    assert not run.response.is_over


@pytest.mark.parametrize("late_link", [7, 9])
def test_a_run_stops_early_a_minute_after_the_last_expected_link(tmp_path, late_link):
    run = ActingRun(tmp_path, "stop_early=true")
    run.judge.fired = {link: 100.0 for link in range(10) if link != late_link}
    run.run_until(230)
    assert not run.response.is_over
    run.judge.fired[late_link] = 220.0  # The link is noticed 10 s late.
    run.run_until(279.5)
    assert not run.response.is_over
    run.run_until(280)
    assert run.response.is_over


def test_a_run_does_not_stop_early_before_link_10_is_decided(tmp_path):
    run = ActingRun(tmp_path, "stop_early=true")
    run.judge.fired, run.judge.decided_at_s = dict.fromkeys(range(10), 100.0), None
    run.run_until(200)
    run.judge.decided_at_s = 250.0
    run.run_until(249.5)
    assert not run.response.is_over
    run.run_until(250)
    assert run.response.is_over


@pytest.mark.parametrize(("calm_from_s", "end_s"), [(0, 200), (230, 230)])
def test_a_run_that_is_expected_to_hold_stops_once_it_is_long_enough_and_calm(
    tmp_path, calm_from_s, end_s
):
    run = ActingRun(
        tmp_path,
        "stop_early=true",
        "expected.verdict=held",
        "expected.links=[]",
        "recovery_s_min=80",
    )
    run.run_until(calm_from_s)
    run.judge.is_calm = True
    run.run_until(300)
    assert [event.at_s for event in run.history.events_of("recovery")] == [end_s]
    assert run.response.is_over


def test_a_minimum_of_the_recovery_phase_is_refused_without_stop_early():
    with pytest.raises(Refused, match="recovery_s_min needs stop_early"):
        load_experiment("baseline", ["recovery_s_min=60"])


def test_a_run_whose_links_have_all_fired_goes_on_without_stop_early(tmp_path):
    run = ActingRun(tmp_path)
    run.judge.fired = dict.fromkeys(range(11), 100.0)
    run.run_until(255)
    assert not run.response.is_over


@pytest.mark.parametrize(
    ("name", "setting"),
    [
        ("baseline", "seed=1"),
        ("cascade", "hold=true"),
        ("cascade", "runbook=[{action: do-nothing}]"),
    ],
)
def test_stop_early_is_refused_where_the_result_needs_the_recovery_phase(name, setting):
    with pytest.raises(Refused, match=r"stop_early (needs|cannot)"):
        load_experiment(name, ["stop_early=true", setting])


@pytest.mark.parametrize(
    ("settings", "key", "share"),
    [("", "new", 1.0), ("key: unchanged, share_at_once: 0.25", "unchanged", 0.25)],
)
def test_the_redeployment_waits_for_link_10_and_by_default_replaces_all_pods_at_once(
    tmp_path, settings, key, share
):
    (step,) = load_runbook("new-gossip-key")
    run, _ = started(tmp_path, f"{step.action}, after_link: {step.after_link}, {settings}")
    begun = []
    run.cluster.redeployment = lambda: SimpleNamespace(
        begin=lambda _mark, *settings, verify: begun.append((*settings, verify)),
        count_replaced_pods=lambda: len(begun),
    )
    run.judge.fired = {5: 1.0}
    run.run_until(10)
    assert begun == []

    run.judge.fired[10] = 10.0
    run.run_until(12)
    assert begun == [(key, share, True)]
    assert [result.status for result in action_results(run.history)] == ["effective"]
    assert (run.response.finish(), run.ledger.open_entries()) == ([], [])
