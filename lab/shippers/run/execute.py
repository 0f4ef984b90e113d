"""Executes a shipper test from start to end, and leaves a history.

A test heals leftover faults, installs the shippers, runs its scenarios in *rounds* (one scenario on
each node), and removes everything again. `LifeCycle` provides the lock, history and healing.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from lab.core.cluster import Cluster
from lab.core.paths import STATE
from lab.core.progress import Progress
from lab.runner.folder import make_folder
from lab.runner.life_cycle import LifeCycle, RunOutcome
from lab.runner.watchdog_client import Watchdog
from lab.shippers.results import PLAN_EVENT, STAGE_EVENT, Plan
from lab.shippers.run.faults import ShipperFaults
from lab.shippers.run.rounds import Rounds
from lab.shippers.run.ticker import Ticker
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search
from lab.shippers.testbed import Testbed

FOLDER_NAME = "shipper-test"


class ShipperLab(Protocol):
    """Provides the cluster of a shipper test."""

    @property
    def cluster(self) -> Cluster: ...

    def prepare(self) -> Testbed:
        """Leave the cluster without a workload, and return the test's connections to it."""

    def show_progress(self, folder: Path) -> None:
        """Start showing the test, whose folder now has a history."""

    def install(self, before_pods_start: Callable[[], None]) -> None:
        """Install the shippers with empty destinations."""

    def uninstall(self) -> None:
        """Remove the shippers, also after a failed `install`."""


@dataclass(frozen=True, slots=True)
class ShipperTestRequest:
    """Describes what to test and where to store the results.

    Args:
        plan: the first event of the history.
        wait_s: how long to wait for late lines, or None to follow the shippers' configs.
        out: the folder of the run, or None for `runs/UTC-shipper-test`.
        state: the folder with the lock, and with the ledger of faults that must be healed.
        search: proposes further rounds after the planned ones, for `--explore`.
        search_s: the time for the further rounds.
    """

    plan: Plan
    rounds: Sequence[Sequence[Scenario]]
    wait_s: float | None = None
    out: Path | None = None
    state: Path = STATE
    search: Search | None = None
    search_s: float = 0.0


def execute_shipper_test(
    request: ShipperTestRequest, lab: ShipperLab, progress: Progress, watchdog: Watchdog
) -> RunOutcome:
    """Run the test, and return how it ended.

    After any signal or error, all faults are healed and the shippers are removed.

    Raises:
        LabError: the cluster could not be prepared, or the test did not start; see
            `LifeCycle.claim_lab`.
    """
    cluster = lab.cluster
    life_cycle = LifeCycle(cluster, cluster.clock, progress, watchdog, request.state)
    with life_cycle.claim_lab("test", FOLDER_NAME, request.out):
        testbed = lab.prepare()
        make_folder(life_cycle.folder)
        injector = life_cycle.open_history()

        faults = ShipperFaults(injector, life_cycle.recorder, cluster.clock)
        ticker = Ticker(cluster, testbed, life_cycle.recorder, life_cycle.check_for_abort)
        rounds = Rounds(ticker, faults, progress, request.wait_s)

        def run_test() -> None:
            _announce(request.plan, lab, life_cycle)
            watchdog.start()  # This process heals the faults if the lab is killed.
            life_cycle.recorder.record(STAGE_EVENT, title="Installing the shippers")
            _install_and_run(request, lab, rounds)

        return life_cycle.run_and_heal(
            run=run_test, heal=injector.heal_all, clean_up=lambda _: lab.uninstall()
        )


def _announce(plan: Plan, lab: ShipperLab, life_cycle: LifeCycle) -> None:
    """Begin the history with the plan, and only then point readers to the folder."""
    fields = plan.model_dump(mode="json")
    fields["started_utc"] = lab.cluster.clock.utc().isoformat(timespec="seconds")
    life_cycle.recorder.record(PLAN_EVENT, sync=True, **fields)

    life_cycle.lock.record_run_folder(life_cycle.folder)
    lab.show_progress(life_cycle.folder)


def _install_and_run(request: ShipperTestRequest, lab: ShipperLab, rounds: Rounds) -> None:
    lab.install(before_pods_start=lambda: rounds.create_writers(request.rounds))
    rounds.run_all()
    if request.search:
        rounds.explore(request.search, request.search_s)
