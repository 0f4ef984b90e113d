"""Tests the verdict of a shipper test, from its history to the exit code."""

from dataclasses import replace

import pytest

from lab.shippers.results import PlannedAdvice, PlannedShipper
from lab.shippers.scorecard.judge import judge_shipper_test
from lab.shippers.scorecard.next_steps import next_steps
from lab.shippers.scorecard.stored import judge_folder
from lab.shippers.scorecard.wording import summarize
from tests.support.shipper_tests import FLUENT_BIT, outcome, store

DROPPED, RETRIES = "fluentbit_output_dropped_records_total", "fluentbit_output_retries_total"


def judge(folder, result, scenario="outage", **options):
    return judge_folder(
        store(folder, {"control": [outcome()], scenario: [result] if result else []}, **options)
    ).scorecard


@pytest.mark.parametrize(
    ("result", "options", "expected"),
    [
        pytest.param(outcome(), {}, ("passed", 0), id="late, but all arrived"),
        pytest.param(
            outcome(duplicates=900, filtered=500), {}, ("passed", 0), id="duplicates and filters"
        ),
        pytest.param(outcome(excused=1), {}, ("passed", 0), id="only the oversized line"),
        pytest.param(outcome(excused=1, lost=1), {}, ("failed", 1), id="its neighbour too"),
        pytest.param(outcome(cut=1, still_arriving=True), {}, ("failed", 1), id="cut"),
        pytest.param(outcome(never_arrived=1), {}, ("failed", 1), id="never arrived"),
        pytest.param(outcome(never_arrived=700, stuck=True), {}, ("failed", 1), id="stuck"),
        pytest.param(outcome(stuck=True), {}, ("failed", 1), id="stuck after the last line"),
        pytest.param(
            outcome(never_arrived=700, still_arriving=True),
            {},
            ("unknown", 3),
            id="later than the wait",
        ),
        pytest.param(outcome(lost=5), {"accepted": ["outage"]}, ("accepted", 0), id="accepted"),
        pytest.param(
            outcome(lost=5), {"accepted": ["control"]}, ("failed", 1), id="accepted elsewhere"
        ),
        pytest.param(
            outcome(happened=False), {"accepted": ["outage"]}, ("unknown", 3), id="not proven"
        ),
        pytest.param(
            outcome(lost=5, happened=False), {}, ("failed", 1), id="lost although not proven"
        ),
        pytest.param(outcome(), {"saturation": "no idle CPU"}, ("passed", 0), id="saturated"),
        pytest.param(
            outcome(lost=5), {"saturation": "no idle CPU"}, ("failed", 1), id="saturated and lost"
        ),
        pytest.param(
            outcome(never_arrived=5, stuck=True),
            {"saturation": "no idle CPU"},
            ("unknown", 3),
            id="saturated and stuck",
        ),
        pytest.param(
            outcome(lost=5),
            {"saturation": "no idle CPU", "scenario": "backlog"},
            ("unknown", 3),
            id="saturated in a race",
        ),
        pytest.param(None, {"status": "interrupted"}, ("unknown", 3), id="interrupted"),
        pytest.param(outcome(), {"status": "running"}, ("unknown", 3), id="killed before its end"),
        pytest.param(
            outcome(lost=5), {"status": "aborted"}, ("failed", 1), id="aborted after a loss"
        ),
    ],
)
def test_outcome_and_exit_code(tmp_path, result, options, expected):
    card = judge(tmp_path, result, **options)
    assert (card.outcome, card.exit_code) == expected
    assert card.shippers[0].scenarios[0].outcome == "passed"


def test_advice_says_where_no_setting_helps(tmp_path):
    (advice,) = judge(tmp_path, outcome(lost=10), "topic-recreated").shippers[0].advice
    assert (advice.instruction, advice.lines) == (
        "No setting that the lab can change prevents this.",
        "",
    )


@pytest.mark.parametrize(
    ("lines_before_gap", "longest_gap", "expected"),
    [
        (0, 125, "what is older than about 50 s"),
        (25, 125, "what is older than about 50 s"),
        (500, 125, "10 s of"),
        (0, 20, "10 s of"),
    ],
)
def test_loss_has_an_age_only_if_it_is_that_of_the_oldest_lines(
    tmp_path, lines_before_gap, longest_gap, expected
):
    card = judge(
        tmp_path, outcome(lost=125, lines_before_gap=lines_before_gap, longest_gap=longest_gap)
    )
    assert card.shippers[0].scenarios[1].extent.startswith(expected)


def test_too_many_duplicates_are_no_loss_and_get_no_advice(tmp_path):
    test = judge_folder(store(tmp_path, {"rolling-update": [outcome(duplicates=11)]})).test
    card = judge_shipper_test(
        replace(test, plan=test.plan.model_copy(update={"duplicates_max": 10}))
    )
    assert (card.exit_code, card.shippers[0].advice) == (1, [])
    assert (
        summarize(card)
        == "fluent-bit lost no line in 1 scenario and sent too many duplicates in rolling-update."
    )


def test_one_shippers_loss_is_not_charged_to_another(tmp_path):
    shippers = (FLUENT_BIT, PlannedShipper(name="other"))
    card = judge_folder(
        store(tmp_path, {"outage": [outcome(), outcome(lost=1)]}, shippers=shippers)
    ).scorecard
    assert [(shipper.outcome, len(shipper.advice)) for shipper in card.shippers] == [
        ("passed", 0),
        ("failed", 1),
    ]


@pytest.mark.parametrize(
    ("scrapes", "expected"),
    [
        pytest.param([("a", {DROPPED: 7}), ("a", {DROPPED: 107})], ("yes", DROPPED), id="counted"),
        pytest.param(
            [("a", {DROPPED: 500}), ("a", {DROPPED: 530}), ("b", {DROPPED: 30})],
            ("yes", DROPPED),
            id="across a restart",
        ),
        pytest.param([("a", {}), ("a", {DROPPED: 1})], ("partly", DROPPED), id="too few"),
        pytest.param(
            [("a", {DROPPED: 500}), ("a", {DROPPED: 500})], ("no", None), id="an earlier loss"
        ),
        pytest.param(
            [("a", {RETRIES: 0}), ("a", {RETRIES: 4})], ("no", RETRIES), id="only a warning"
        ),
        pytest.param([], ("unknown", None), id="no answer"),
    ],
)
def test_own_metrics_are_compared_with_the_count(tmp_path, scrapes, expected):
    elsewhere = [("control", "c", {}), ("control", "c", {DROPPED: 999})]
    card = judge(
        tmp_path,
        outcome(lost=100),
        scrapes=[*elsewhere, *(("outage", *scrape) for scrape in scrapes)],
    )
    answer = card.shippers[0].scenarios[1].metrics
    assert (answer.admitted, answer.alert_on) == expected


@pytest.mark.parametrize(
    ("changes", "happened", "expected"),
    [
        ({}, True, "output kafka: rdkafka.message.timeout.ms 0\n"),
        ({"advice": None}, True, "This test has stored no fixes"),
        ({"advice": PlannedAdvice(command="x")}, True, "This test has stored no fixes"),
        ({"advice": PlannedAdvice(command="x", fixes=())}, True, "The lab knows no cause"),
        ({"program": "syslog-ng", "advice": None}, True, "kafka-c(\n  sync-send(yes)"),
        (
            {"program": "syslog-ng", "advice": None, "applied_fixes": ("commit-before-ack",)},
            True,
            "The config already has",
        ),
        ({"program": "vector", "advice": None}, True, "The lab knows no cause"),
        ({}, False, "The lab knows no cause"),
    ],
)
def test_advice_fits_the_input(tmp_path, changes, happened, expected):
    card = judge(
        tmp_path,
        outcome(lost=9, happened=happened),
        shippers=(FLUENT_BIT.model_copy(update=changes),),
    )
    (advice,) = card.shippers[0].advice
    assert (advice.lines or advice.cause).startswith(expected)
    assert advice.scenarios == ["outage"]


@pytest.mark.parametrize(
    ("program", "names_hardened_config"), [("fluent-bit", True), ("vector", False)]
)
def test_loss_without_measured_advice_points_to_the_hardened_config_if_there_is_one(
    tmp_path, program, names_hardened_config
):
    card = judge(
        tmp_path,
        outcome(lost=9),
        "deleted-pods",
        shippers=(FLUENT_BIT.model_copy(update={"program": program}),),
    )
    (advice,) = card.shippers[0].advice
    assert (advice.lines, f"manifests/shippers/{program}" in advice.instruction) == (
        "",
        names_hardened_config,
    )


def test_scenario_that_does_not_apply_is_skipped_and_an_unread_config_gets_no_advice(tmp_path):
    shipper = PlannedShipper(
        name="it",
        program="other",
        not_applicable={"topic-recreated": "it needs a server with topics"},
    )
    outcomes = {
        "control": [outcome()],
        "outage": [outcome(lost=5)],
        "topic-recreated": [outcome(lost=900)],
    }
    card = judge_folder(
        store(tmp_path, outcomes, shippers=(shipper,), accepted=("outage",))
    ).scorecard
    assert [one.outcome for one in card.shippers[0].scenarios] == ["passed", "accepted", "skipped"]
    assert (card.exit_code, card.shippers[0].advice) == (0, [])


@pytest.mark.parametrize("command", ["", "lab", "lab shipper fix 'open quote"])
def test_damaged_stored_fix_command_is_not_suggested(tmp_path, command):
    advice = FLUENT_BIT.advice.model_copy(update={"command": command})
    shipper = FLUENT_BIT.model_copy(update={"advice": advice})
    judged = judge_folder(store(tmp_path, {"outage": [outcome(lost=5)]}, shippers=[shipper]))

    steps = next_steps(judged.test.plan, judged.scorecard, tmp_path, verbose=False)
    assert [suggested for suggested, _ in steps] == [f"lab report {tmp_path} --open"]


def test_summary_adds_up_all_rows_if_a_search_repeats_the_name_of_a_scenario_file(tmp_path):
    test = judge_folder(store(tmp_path, {"shortest-loss": [outcome(lost=5)]})).test
    plan = test.plan.model_copy(update={"scenarios": test.plan.scenarios * 2})

    card = judge_shipper_test(replace(test, plan=plan))

    assert "failed to deliver 10 lines in 2 of 2 scenarios" in summarize(card)
