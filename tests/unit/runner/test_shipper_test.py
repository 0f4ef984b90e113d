"""Tests whole shipper tests on a fake cluster, with shippers whose losses are known."""

import os
import signal
from types import SimpleNamespace

import pytest
from fake_testbed import FakeTestbed, Habits

from lab.backends.scorecard import judge_folder
from lab.core.errors import Refused
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE
from lab.faults.line_writers import ORDERS_FOLDER
from lab.report.scorecard.wording import short_result
from lab.runner.shipper_test import ShipperTestRequest, execute_shipper_test
from lab.shippers.deployment import Output, RateLimit
from lab.shippers.results import Plan, PlannedScenario, PlannedShipper, Proof
from lab.shippers.scenarios import table
from lab.shippers.scenarios.scenario import Scenario
from tests.fakes import FakeAgent, FakeClock, FakeCluster, FakeProgress, FakeWatchdog


class Agent(FakeAgent):
    """Also keeps the marker files of the test's faults, and the machine's CPU counters."""

    def __init__(self, clock):
        super().__init__()
        self.clock, self.markers, self.idle_share = clock, set(), 0.5

    def run(self, node, argv, timeout_s):
        words = argv[-1].replace(";", " ").split()
        if argv[0] == "test":
            return [int((node, argv[-1]) not in self.markers), ""]
        paths = {(node, word) for word in words if word == ORDERS_FOLDER or word.endswith("small-log-files")}
        self.markers = self.markers - paths if "rm" in words else self.markers | paths
        return [0, ""]

    def machine_cpu(self):
        return SimpleNamespace(idle_s=self.idle_share * self.clock.now_s(), all_s=self.clock.now_s())


class Lab:
    def __init__(self, habits):
        clock = FakeClock()
        self.cluster = FakeCluster(Agent(clock), clock)
        self.cluster.app_nodes = ("one", "two", "three", "four", "five")
        self.cluster.nodes.machine_cpu = self.cluster.agent.machine_cpu
        self.testbed = FakeTestbed(self.cluster, habits)
        self.is_installed = False

    def prepare(self):
        return self.testbed

    def opened(self, folder):
        pass

    def install(self, meanwhile):
        self.is_installed = True
        meanwhile()

    def uninstall(self):
        self.is_installed = False

    def run(self, folder, *names, quick=False, wait_s=None):
        rounds = table.arrange_rounds(table.select_scenarios(names, quick=quick), 5)
        plan = Plan(
            shippers=[PlannedShipper(name=name, filters=one.filters) for name, one in self.testbed.habits.items()],
            scenarios=[PlannedScenario(name=one.name, round=number) for number, each in enumerate(rounds, 1) for one in each],
        )
        request = ShipperTestRequest(plan, rounds, wait_s, folder / "run", folder / "state")
        self.outcome = execute_shipper_test(request, self, FakeProgress(), FakeWatchdog())
        agent = self.cluster.agent
        assert not any([self.is_installed, agent.frozen, agent.markers, agent.held])
        assert Ledger(folder / "state" / FAULT_LEDGER_FILE.name).open_entries() == []
        return judge_folder(self.outcome.folder)


def counts(judged, shipper="it"):
    return {name: result.shippers[shipper].count for name, result in judged.test.results.items()}


def losing(judged, shipper):
    return {name for name, count in counts(judged, shipper).items() if count.missing or count.stuck}


@pytest.fixture(scope="module")
def full(tmp_path_factory):
    return Lab({"it": Habits(timeout_s=300)}).run(tmp_path_factory.mktemp("full"))


def test_time_out_is_charged_to_the_outage_and_to_no_scenario_that_shares_it(full):
    assert (losing(full, "it"), full.scorecard.exit_code) == ({"outage"}, 1)
    assert counts(full)["outage"].lost == pytest.approx(15 * 20, abs=60)


def test_shippers_side_by_side_each_get_their_own_losses(tmp_path):
    lab = Lab({"forgets": Habits(queue_in_memory=True), "cuts": Habits(line_bytes_max=32_000)})
    judged = lab.run(tmp_path, "long-lines", "oversized-line", "deleted-pods", quick=True)
    assert (losing(judged, "forgets"), losing(judged, "cuts")) == ({"update-in-outage", "kill-in-outage"}, {"long-lines"})
    assert (counts(judged, "cuts")["long-lines"].cut, counts(judged, "cuts")["oversized-line"].excused) == (2, 1)


def test_every_scenario_is_proven_and_its_count_adds_up(full):
    assert list(full.test.results) == [scenario.name for scenario in table.SCENARIOS]
    for result in full.test.results.values():
        for outcome in result.shippers.values():
            count = outcome.count
            assert outcome.proof.happened, (result.scenario, outcome.proof)
            assert 0 < count.written == count.whole + count.missing + count.excused + count.filtered
            assert (outcome.restarts, count.duplicates, bool(outcome.log_tail)) == (0, 0, count.missing > 0)
        assert full.test.lines[result.scenario][-1].written == count.written
    (outage,) = (mark for mark in full.test.marks if mark.lasts)
    assert outage.until_s - outage.at_s > 300


def test_sound_shipper_passes_without_waiting(tmp_path):
    judged = Lab({"it": Habits()}).run(tmp_path, quick=True)
    assert (judged.scorecard.exit_code, max(result.waited_s for result in judged.test.results.values())) == (0, 2)


def test_late_shipper_is_waited_for_and_passes(tmp_path):
    judged = Lab({"it": Habits(late_s=90)}).run(tmp_path, "outage")
    assert (losing(judged, "it"), judged.scorecard.exit_code) == (set(), 0)
    assert judged.test.results["outage"].waited_s == pytest.approx(90, abs=2)


@pytest.mark.parametrize(("wait_s", "exit_code"), [(None, 1), (200, 0)])
def test_user_can_wait_longer_for_a_very_late_shipper(tmp_path, wait_s, exit_code):
    assert Lab({"it": Habits(late_s=150)}).run(tmp_path, "kill-in-outage", wait_s=wait_s).scorecard.exit_code == exit_code


@pytest.mark.parametrize(("lines_per_s", "still_arriving", "exit_code"), [(60, False, 0), (20, True, 3)])
def test_slow_shipper_is_waited_for_while_lines_come_and_never_called_lossy(tmp_path, lines_per_s, still_arriving, exit_code):
    judged = Lab({"it": Habits(lines_per_s=lines_per_s)}).run(tmp_path, "outage")
    count = counts(judged)["outage"]
    assert (count.lost, count.stuck, count.still_arriving, judged.scorecard.exit_code) == (0, False, still_arriving, exit_code)
    assert judged.test.results["outage"].waited_s > 100


def test_stuck_shipper_fails_and_is_replaced_before_the_next_scenario(tmp_path):
    lab = Lab({"it": Habits(hangs_after_outage=True)})
    judged = lab.run(tmp_path, "outage", "topic-recreated")
    count = counts(judged)["outage"]
    assert (count.stuck, count.lost, count.never_arrived, judged.scorecard.exit_code) == (True, 0, count.written, 1)
    assert (losing(judged, "it"), lab.testbed.discarded) == ({"outage"}, ["one"])


def test_shipper_that_flushes_once_a_minute_passes(tmp_path):
    assert Lab({"it": Habits(flush_s=60)}).run(tmp_path, quick=True).scorecard.exit_code == 0


def test_lines_dropped_on_purpose_are_told_from_losses(tmp_path):
    def sampler(**habits):
        return Habits(keeps=lambda number: number % 10 == 0, **habits)

    habits = {"it": sampler(filters=("It samples.",), samples=True, queue_in_memory=True), "undeclared": sampler()}
    judged = Lab(habits).run(tmp_path, "control", "rolling-update", "kill-in-outage")
    killed = counts(judged)["kill-in-outage"]
    assert losing(judged, "it") == {"kill-in-outage"}
    assert (killed.lost, killed.filtered) == (pytest.approx(75, abs=4), pytest.approx(0.9 * killed.written, abs=4))
    assert "control" in losing(judged, "undeclared")


def cells(judged):
    return {
        verdict.scenario: short_result(verdict).replace("\N{NO-BREAK SPACE}", " ") for verdict in judged.scorecard.shippers[0].scenarios
    }


def test_output_that_gives_up_is_not_hidden_by_one_that_does_not(tmp_path):
    judged = Lab({"it": Habits(copies={Output(("archive",), "pods"): 30})}).run(tmp_path, "control", "outage")
    outputs = judged.test.results["outage"].shippers["it"].outputs
    assert (outputs["it"].missing, outputs["archive"].lost) == (0, pytest.approx((315 - 30) * 20, abs=60))
    assert (cells(judged)["control"], cells(judged)["outage"].endswith(" in archive"), judged.scorecard.exit_code) == ("no loss", True, 1)
    assert judged.scorecard.shippers[0].scenarios[1].extent == "what is older than about 30 s"


@pytest.mark.parametrize(
    ("route", "cell", "exit_code"),
    [("pods", "missing (100 %) in archive", 1), ("*", "missing (100 %) in archive", 1), ("shop", "no loss, nothing in archive", 0)],
)
def test_output_without_lines_fails_unless_it_may_be_meant_for_other_pods(tmp_path, route, cell, exit_code):
    judged = Lab({"it": Habits(copies={Output(("archive",), route): -1})}).run(tmp_path, "control")
    assert (cells(judged)["control"].endswith(cell), judged.scorecard.exit_code) == (True, exit_code)


def test_rate_limit_excuses_the_control_but_not_a_kill_at_a_lower_rate(tmp_path):
    lab = Lab({"it": Habits(filters=("It throttles.",), rate_limit=RateLimit(100, 1), queue_in_memory=True)})
    write = lab.testbed._write

    def throttled(node, stream, lines, order):
        lab.testbed.habits["it"].keeps = lambda number: order.lines_per_s <= 100 or number % 200 < 100
        write(node, stream, lines, order)

    lab.testbed._write = throttled
    judged = lab.run(tmp_path, "control", "kill-in-outage")
    control, killed = counts(judged).values()
    assert (control.missing, control.filtered) == (0, pytest.approx(1000, abs=100))
    assert (killed.filtered, killed.lost) == (0, pytest.approx(750, abs=30))


@pytest.mark.parametrize(("pause_s", "exit_code"), [(0, 1), (2000, 0)])
def test_wait_follows_the_pause_between_the_shippers_retries(tmp_path, pause_s, exit_code):
    lab = Lab({"it": Habits(retry_pause_s=pause_s)})
    ship = lab.testbed._ship
    lab.testbed._ship = lambda *args: lab.cluster.clock.now_s() > lab.testbed.away_s + 400 and ship(*args)
    judged = lab.run(tmp_path, "outage")
    assert (counts(judged)["outage"].stuck, judged.scorecard.exit_code) == (bool(exit_code), exit_code)


def test_losses_are_restated_in_terms_that_do_not_depend_on_the_scenario(full, tmp_path):
    killed = Lab({"it": Habits(queue_in_memory=True)}).run(tmp_path, "kill-in-outage")
    extents = [verdict.extent for judged in (full, killed) for verdict in judged.scorecard.shippers[0].scenarios if verdict.is_loss]
    assert extents == ["what is older than about 300 s", "all that it held at a kill in an outage"]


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
        ("long-lines", "count_partial_lines"),
        ("oversized-line", "count_partial_lines"),
        ("topic-recreated", "delete_topics"),
    ],
)
def test_scenario_that_did_not_happen_gives_no_verdict(tmp_path, scenario, method):
    lab = Lab({"it": Habits()})
    setattr(lab.testbed, method, lambda *_: 0)
    if scenario == "topic-recreated":
        lab.testbed.create_topics = lambda *_: None
    judged = lab.run(tmp_path, scenario)
    assert (judged.test.results[scenario].shippers["it"].proof.happened, judged.scorecard.exit_code) == (False, 3)


def test_outage_in_which_kafka_answers_gives_no_verdict(tmp_path):
    lab = Lab({"it": Habits()})
    lab.cluster.deaf = True
    assert lab.run(tmp_path, "kill-in-outage").scorecard.exit_code == 3


def test_shipper_that_delivers_nothing_aborts_the_test(tmp_path):
    lab = Lab({"it": Habits(keeps=lambda _: False)})
    judged = lab.run(tmp_path, "control")
    assert (judged.test.status, lab.outcome.error.tried) == ("aborted", "get log lines from the shipper it")


def test_interrupt_in_the_outage_heals_everything_and_keeps_earlier_results(tmp_path):
    lab = Lab({"it": Habits()})
    lab.testbed.kill_shippers = lambda _: os.kill(os.getpid(), signal.SIGTERM)
    judged = lab.run(tmp_path, "control", "kill-in-outage", "backlog")
    assert (judged.test.status, list(judged.test.results), lab.outcome.error.exit_code) == ("interrupted", ["control"], 4)


def test_made_up_scenario_needs_only_a_table_entry(tmp_path, monkeypatch):
    def burst(context):
        context.write(1000)
        yield from context.sleep(2)
        return Proof(happened=context.written() >= 2000, evidence="It wrote a burst.")

    monkeypatch.setattr(table, "SCENARIOS", [*table.SCENARIOS, Scenario("burst", "A pod writes a burst", burst, 2)])
    assert [len(each) for each in table.arrange_rounds(table.SCENARIOS, 5)] == [5, 1, 5, 1]
    judged = Lab({"it": Habits()}).run(tmp_path, *table.parse_names(["Burst, control"]))
    assert (counts(judged)["burst"].whole >= 2000, judged.scorecard.exit_code) == (True, 0)


def test_misspelt_scenario_is_refused_with_the_closest_name():
    with pytest.raises(Refused, match="try: outage"):
        table.parse_names(["outgae"])
