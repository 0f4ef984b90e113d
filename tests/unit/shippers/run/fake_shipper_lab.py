"""Runs whole shipper tests on a fake cluster."""

from fake_testbed import FakeTestbed

from lab.core.ledger import Ledger
from lab.core.nodes import MachineCpu
from lab.core.paths import FAULT_LEDGER_FILE
from lab.faults.cut_off_node import CHAIN
from lab.faults.line_writers import ORDERS_FOLDER
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import select_scenarios
from lab.shippers.results import Plan, PlannedShipper
from lab.shippers.run.execute import ShipperTestRequest, execute_shipper_test
from lab.shippers.scenarios.table import arrange_rounds
from lab.shippers.scorecard.stored import judge_folder
from lab.shippers.scorecard.wording import short_result
from tests.support.fakes import FakeAgent, FakeClock, FakeCluster, FakeProgress, FakeWatchdog


class Agent(FakeAgent):
    """Also keeps the marker files and firewall rules of the test's faults, and the machine's CPU counters."""

    def __init__(self, clock):
        super().__init__()
        self.clock, self.markers, self.cut_off, self.idle_share = clock, set(), set(), 0.5

    def run(self, node, argv, timeout_s):
        words = argv[-1].replace(";", " ").split()
        if argv[0] == "iptables":
            return [int(node not in self.cut_off), ""]
        if CHAIN.name in words:
            self.cut_off = self.cut_off - {node} if "-X" in words else self.cut_off | {node}
        if argv[0] == "test":
            return [int((node, argv[-1]) not in self.markers), ""]
        paths = {(node, word) for word in words if word == ORDERS_FOLDER}
        self.markers = self.markers - paths if "rm" in words else self.markers | paths
        return [0, ""]

    def machine_cpu(self):
        return MachineCpu(
            idle_s=self.idle_share * self.clock.now_s(), stolen_s=0, all_s=self.clock.now_s()
        )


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

    def show_progress(self, folder):
        pass

    def install(self, before_pods_start):
        self.is_installed = True
        before_pods_start()

    def uninstall(self):
        self.is_installed = False

    def run(self, folder, *names, **options):
        asked = ShipperRequest.of("it", scenarios=names, **options)
        selection, deployments = select_scenarios(asked), list(self.testbed.deployments.values())
        rounds = arrange_rounds(selection.to_run(deployments), 5)
        plan = Plan(
            shippers=[
                PlannedShipper(name=name, filters=one.filters)
                for name, one in self.testbed.habits.items()
            ],
            scenarios=[
                one.planned(number) for number, each in enumerate(rounds, 1) for one in each
            ],
            accepted=[one.name for one in selection.accepted],
            limits=asked.limits(),
            untried=[one.name for one in selection.untried(deployments)],
        )
        search = selection.new_search(5) if asked.explore_minutes else None
        search_s = 60 * (asked.explore_minutes or 0)
        request = ShipperTestRequest(
            plan, rounds, asked.wait_s, folder / "run", folder / "state", search, search_s
        )
        self.outcome = execute_shipper_test(request, self, FakeProgress(), FakeWatchdog())
        agent = self.cluster.agent
        assert not any([self.is_installed, agent.frozen, agent.markers, agent.cut_off, agent.held])
        assert Ledger(folder / "state" / FAULT_LEDGER_FILE.name).open_entries() == []
        return judge_folder(self.outcome.folder)


def counts(judged, shipper="it"):
    return {name: result.shippers[shipper].count for name, result in judged.test.results.items()}


def losing(judged, shipper):
    return {name for name, count in counts(judged, shipper).items() if count.missing or count.stuck}


def cells(judged):
    return {
        verdict.scenario: short_result(verdict).replace("\N{NO-BREAK SPACE}", " ")
        for verdict in judged.scorecard.shippers[0].scenarios
    }
