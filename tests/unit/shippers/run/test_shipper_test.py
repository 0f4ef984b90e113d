"""Tests whole shipper tests on a fake cluster, with shippers whose losses are known."""

import os
import signal

import pytest
from fake_shipper_lab import Lab, cells, counts, losing
from fake_testbed import Habits

from lab.core.nodes import MachineCpu
from lab.deployments.deployment import Output
from lab.logs.filtering import RateLimit
from lab.shippers.scenarios import table


@pytest.fixture(scope="module")
def full(tmp_path_factory):
    return Lab({"it": Habits(timeout_s=300)}).run(tmp_path_factory.mktemp("full"))


def test_time_out_is_charged_to_the_outage_and_to_no_scenario_that_shares_it(full):
    assert (losing(full, "it"), full.scorecard.exit_code) == ({"outage"}, 1)
    assert counts(full)["outage"].lost == pytest.approx(15 * 20, abs=60)


def test_shippers_side_by_side_each_get_their_own_losses(tmp_path):
    lab = Lab({"forgets": Habits(queue_in_memory=True), "cuts": Habits(line_bytes_max=32_000)})
    judged = lab.run(tmp_path, "long-lines", "oversized-line", "deleted-pods", quick=True)
    assert (losing(judged, "forgets"), losing(judged, "cuts")) == (
        {"update-in-outage", "kill-in-outage"},
        {"long-lines"},
    )
    assert (
        counts(judged, "cuts")["long-lines"].cut,
        counts(judged, "cuts")["oversized-line"].excused,
    ) == (2, 1)


def test_every_scenario_is_proven_and_its_count_adds_up(full):
    assert list(full.test.results) == [scenario.name for scenario in table.scenarios_of("default")]
    for result in full.test.results.values():
        for outcome in result.shippers.values():
            count = outcome.count
            assert outcome.proof.happened, (result.scenario, outcome.proof)
            assert 0 < count.written == count.whole + count.missing + count.excused + count.filtered
            assert (outcome.restarts, count.duplicates, bool(outcome.log_tail)) == (
                0,
                0,
                count.missing > 0,
            )
        assert full.test.lines[result.scenario][-1].written == count.written
    (outage,) = (mark for mark in full.test.marks if mark.lasts)
    assert outage.until_s - outage.at_s > 300


def test_sound_shipper_passes_without_waiting(tmp_path):
    judged = Lab({"it": Habits()}).run(tmp_path, quick=True)
    assert (
        judged.scorecard.exit_code,
        max(result.waited_s for result in judged.test.results.values()),
    ) == (0, 2)


def test_late_shipper_is_waited_for_and_passes(tmp_path):
    judged = Lab({"it": Habits(late_s=90)}).run(tmp_path, "outage")
    assert (losing(judged, "it"), judged.scorecard.exit_code) == (set(), 0)
    assert judged.test.results["outage"].waited_s == pytest.approx(90, abs=2)


@pytest.mark.parametrize(("wait_s", "exit_code"), [(None, 1), (200, 0)])
def test_user_can_wait_longer_for_a_very_late_shipper(tmp_path, wait_s, exit_code):
    assert (
        Lab({"it": Habits(late_s=150)})
        .run(tmp_path, "kill-in-outage", wait_s=wait_s)
        .scorecard.exit_code
        == exit_code
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines_per_s", "still_arriving", "exit_code"), [(60, False, 0), (20, True, 3)]
)
def test_slow_shipper_is_waited_for_while_lines_come_and_never_called_lossy(
    tmp_path, lines_per_s, still_arriving, exit_code
):
    judged = Lab({"it": Habits(lines_per_s=lines_per_s)}).run(tmp_path, "outage")
    count = counts(judged)["outage"]
    assert (count.lost, count.stuck, count.still_arriving, judged.scorecard.exit_code) == (
        0,
        False,
        still_arriving,
        exit_code,
    )
    assert judged.test.results["outage"].waited_s > 100


def test_stuck_shipper_fails_and_is_replaced_before_the_next_scenario(tmp_path):
    lab = Lab({"it": Habits(hangs_after_outage=True)})
    judged = lab.run(tmp_path, "outage", "topic-recreated")
    count = counts(judged)["outage"]
    assert (count.stuck, count.lost, count.never_arrived, judged.scorecard.exit_code) == (
        True,
        0,
        count.written,
        1,
    )
    assert (losing(judged, "it"), lab.testbed.discarded) == ({"outage"}, ["one"])


def test_shipper_that_flushes_once_a_minute_passes(tmp_path):
    assert Lab({"it": Habits(flush_s=60)}).run(tmp_path, quick=True).scorecard.exit_code == 0


def test_lines_dropped_on_purpose_are_told_from_losses(tmp_path):
    def sampler(**habits):
        return Habits(keeps=lambda number: number % 10 == 0, **habits)

    habits = {
        "it": sampler(filters=("It samples.",), samples=True, queue_in_memory=True),
        "undeclared": sampler(),
    }
    judged = Lab(habits).run(tmp_path, "control", "rolling-update", "kill-in-outage")
    killed = counts(judged)["kill-in-outage"]
    assert losing(judged, "it") == {"kill-in-outage"}
    assert (killed.lost, killed.filtered) == (
        pytest.approx(75, abs=4),
        pytest.approx(0.9 * killed.written, abs=4),
    )
    assert "control" in losing(judged, "undeclared")


def test_output_that_gives_up_is_not_hidden_by_one_that_does_not(tmp_path):
    judged = Lab({"it": Habits(copies={Output(("archive",), "pods"): 30})}).run(
        tmp_path, "control", "outage"
    )
    outputs = judged.test.results["outage"].shippers["it"].outputs
    assert (outputs["it"].missing, outputs["archive"].lost) == (
        0,
        pytest.approx((315 - 30) * 20, abs=60),
    )
    assert (
        cells(judged)["control"],
        cells(judged)["outage"].endswith(" in archive"),
        judged.scorecard.exit_code,
    ) == ("no loss", True, 1)
    assert judged.scorecard.shippers[0].scenarios[1].extent == "what is older than about 30 s"


@pytest.mark.parametrize(
    ("route", "cell", "exit_code"),
    [
        ("pods", "missing (100 %) in archive", 1),
        ("*", "missing (100 %) in archive", 1),
        ("shop", "no loss, nothing in archive", 0),
    ],
)
def test_output_without_lines_fails_unless_it_may_be_meant_for_other_pods(
    tmp_path, route, cell, exit_code
):
    judged = Lab({"it": Habits(copies={Output(("archive",), route): -1})}).run(tmp_path, "control")
    assert (cells(judged)["control"].endswith(cell), judged.scorecard.exit_code) == (
        True,
        exit_code,
    )


def test_rate_limit_excuses_the_control_but_not_a_kill_at_a_lower_rate(tmp_path):
    lab = Lab(
        {
            "it": Habits(
                filters=("It throttles.",), rate_limit=RateLimit(100, 1), queue_in_memory=True
            )
        }
    )
    write = lab.testbed._write

    def throttled(node, stream, lines, order):
        lab.testbed.habits["it"].keeps = lambda number: (
            order.lines_per_s <= 100 or number % 200 < 100
        )
        write(node, stream, lines, order)

    lab.testbed._write = throttled
    judged = lab.run(tmp_path, "control", "kill-in-outage")
    control, killed = counts(judged).values()
    assert (control.missing, control.filtered) == (0, pytest.approx(1000, abs=100))
    assert (killed.filtered, killed.lost) == (0, pytest.approx(750, abs=30))


@pytest.mark.slow
@pytest.mark.parametrize(("pause_s", "exit_code"), [(0, 1), (2000, 0)])
def test_wait_follows_the_pause_between_the_shippers_retries(tmp_path, pause_s, exit_code):
    lab = Lab({"it": Habits(retry_pause_s=pause_s)})
    ship = lab.testbed._ship
    lab.testbed._ship = lambda *args: (
        lab.cluster.clock.now_s() > lab.testbed.away_s + 400 and ship(*args)
    )
    judged = lab.run(tmp_path, "outage")
    assert (counts(judged)["outage"].stuck, judged.scorecard.exit_code) == (
        bool(exit_code),
        exit_code,
    )


@pytest.mark.slow
@pytest.mark.parametrize(("second_retry_s", "lost"), [(100, 0), (130, 40)])
def test_wait_covers_one_more_pause_after_the_last_late_line(tmp_path, second_retry_s, lost):
    lab = Lab({"it": Habits(retry_pause_s=60, late_s=50)})
    ship = lab.testbed._ship

    def ship_one_chunk_later(name, process, *args):
        is_due = lab.cluster.clock.now_s() > process.away_s + second_retry_s
        chunk = [
            line
            for line in process.queue
            if not is_due and line[1] == "app-refused" and 1000 <= line[2] < 1040
        ]
        process.queue = [line for line in process.queue if line not in chunk]
        ship(name, process, *args)
        process.queue[:0] = chunk

    lab.testbed._ship = ship_one_chunk_later
    assert counts(lab.run(tmp_path, "refused"))["refused"].missing == lost


def test_losses_are_restated_in_terms_that_do_not_depend_on_the_scenario(full, tmp_path):
    killed = Lab({"it": Habits(queue_in_memory=True)}).run(tmp_path, "kill-in-outage")
    extents = [
        verdict.extent
        for judged in (full, killed)
        for verdict in judged.scorecard.shippers[0].scenarios
        if verdict.is_loss
    ]
    assert extents == ["what is older than about 300 s", "all that it held at a kill in an outage"]


@pytest.mark.slow
@pytest.mark.parametrize(("idle_for_s", "outcome"), [(100, "unknown"), (235, "failed")])
def test_saturation_after_the_outage_does_not_excuse_skipped_lines(tmp_path, idle_for_s, outcome):
    lab = Lab({"it": Habits(timeout_s=20)})
    clock = lab.cluster.clock
    idle_until_s = clock.now_s() + idle_for_s
    lab.cluster.nodes.machine_cpu = lambda: MachineCpu(
        stolen_s=0, idle_s=min(clock.now_s(), idle_until_s) / 2, all_s=clock.now_s()
    )
    judged = lab.run(tmp_path, "backlog")
    assert "no CPU to spare" in judged.test.results["backlog"].saturation
    assert judged.scorecard.outcome == outcome


def test_saturated_machine_is_said(tmp_path):
    lab = Lab({"it": Habits()})
    lab.cluster.agent.idle_share = 0.01
    assert "no CPU to spare" in lab.run(tmp_path, "outage").test.results["outage"].saturation


@pytest.mark.parametrize(
    ("scenario", "method"),
    [
        ("rolling-update", "update_shipper"),
        ("kill-in-outage", "kill_shippers"),
        ("deleted-pods", "delete_writer"),
        ("short-lived-pods", "delete_writer"),
        ("long-lines", "count_in_log"),
        ("oversized-line", "count_in_log"),
        ("pod-replaced", "delete_writer"),
        ("topic-recreated", "delete_topics"),
    ],
)
def test_scenario_that_did_not_happen_gives_no_verdict(tmp_path, scenario, method):
    lab = Lab({"it": Habits()})
    setattr(lab.testbed, method, lambda *_: 0)
    if scenario == "topic-recreated":
        lab.testbed.create_topics = lambda *_: None
    judged = lab.run(tmp_path, scenario)
    assert (
        judged.test.results[scenario].shippers["it"].proof.happened,
        judged.scorecard.exit_code,
    ) == (False, 3)


def test_outage_in_which_kafka_answers_gives_no_verdict(tmp_path):
    lab = Lab({"it": Habits()})
    lab.cluster.deaf = True
    assert lab.run(tmp_path, "kill-in-outage").scorecard.exit_code == 3


def test_shipper_that_delivers_nothing_aborts_the_test(tmp_path):
    lab = Lab({"it": Habits(keeps=lambda _: False)})
    judged = lab.run(tmp_path, "control")
    assert (judged.test.status, lab.outcome.error.tried) == (
        "aborted",
        "get log lines from the shipper it",
    )


def test_control_without_a_line_ends_the_test_although_heartbeats_arrive(tmp_path):
    lab = Lab({"it": Habits()})
    ship = lab.testbed._ship

    def ship_heartbeats(name, process, *rest):
        process.queue = [line for line in process.queue if line[1].endswith(".heartbeat")]
        ship(name, process, *rest)

    lab.testbed._ship = ship_heartbeats
    judged = lab.run(tmp_path, "control", "outage")
    assert (judged.test.status, list(judged.test.results)) == ("aborted", ["control"])


def test_interrupt_in_the_outage_heals_everything_and_keeps_earlier_results(tmp_path):
    lab = Lab({"it": Habits()})
    lab.testbed.kill_shippers = lambda _: os.kill(os.getpid(), signal.SIGTERM)
    judged = lab.run(tmp_path, "control", "kill-in-outage", "backlog")
    assert (judged.test.status, list(judged.test.results), lab.outcome.error.exit_code) == (
        "interrupted",
        ["control"],
        4,
    )
