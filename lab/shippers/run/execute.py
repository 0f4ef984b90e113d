"""Executes a shipper test: it heals leftovers, installs the shippers, runs the rounds, removes everything, and leaves a history."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from lab.core.cluster import Cluster
from lab.core.errors import Aborted, LabError
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE, LOCK, STATE
from lab.core.progress import Progress
from lab.history.history import HISTORY_FILE, HistoryWriter
from lab.history.recorder import Recorder
from lab.runner.folder import choose_folder, make_folder, require_free_space
from lab.runner.heal import claim_and_heal, not_healed_error
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupted, Interrupts
from lab.runner.lock import run_lock
from lab.runner.run import RunOutcome, Status, as_lab_error, describe_failure
from lab.runner.watchdog_client import Watchdog
from lab.shippers.results import PLAN_EVENT, STAGE_EVENT, Plan
from lab.shippers.run.faults import ShipperFaults
from lab.shippers.run.rounds import Rounds, explore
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

    def opened(self, folder: Path) -> None:
        """Start showing the test, whose folder now has a history."""

    def install(self, meanwhile: Callable[[], None]) -> None:
        """Install the shippers with empty destinations. `meanwhile` runs before their pods are created."""

    def uninstall(self) -> None:
        """Remove the shippers, also after a failed `install`."""


@dataclass(frozen=True, slots=True)
class ShipperTestRequest:
    """Describes what to test and where to store the results.

    Args:
        plan: is stored as the first event.
        rounds: the scenarios of each round.
        wait_s: how long to wait for late lines, or None to follow the shippers' configs.
        out: folder of the run; None for `runs/UTC-shipper-test`.
        state: folder of ledger and lock.
        search: proposes further rounds after these.
        search_s: the time for those rounds.
    """

    plan: Plan
    rounds: Sequence[Sequence[Scenario]]
    wait_s: float | None = None
    out: Path | None = None
    state: Path = STATE
    search: Search | None = None
    search_s: float = 0.0


def execute_shipper_test(request: ShipperTestRequest, lab: ShipperLab, progress: Progress, watchdog: Watchdog) -> RunOutcome:
    """Run the test, and return how it ended. After any signal or error, all faults are healed and the shippers are removed.

    Raises:
        Refused: another run is active, the folder is not empty, or the disk is nearly full; nothing was changed.
        NotHealed: a fault left by an earlier run cannot be healed.
        Aborted: the cluster could not be prepared, or the test was interrupted before its folder existed.
    """
    cluster, interrupts, ledger = lab.cluster, Interrupts(), Ledger(request.state / FAULT_LEDGER_FILE.name)
    with run_lock(request.state / LOCK.name, cluster.clock) as lock, interrupts.installed():
        try:
            folder = choose_folder(FOLDER_NAME, request.out, Path("runs"), cluster.clock)
            require_free_space(request.state)
            with progress.step("Healing faults of earlier runs") as step:
                step.set_detail(", ".join(claim_and_heal(ledger, cluster)) or "nothing to heal")
            testbed = lab.prepare()
            make_folder(folder)
            history = HistoryWriter(folder / HISTORY_FILE, cluster.clock)
        except Interrupted as interrupted:
            raise Aborted("start the test", f"interrupted by {interrupted}", "run it again") from interrupted
        recorder = Recorder(history, interrupts.shielded)
        injector = FaultInjector(folder.name, cluster, ledger, recorder, watchdog)

        def check_for_abort() -> None:
            interrupts.raise_if_interrupted()
            watchdog.ensure_ready()

        def run() -> None:
            started = {"started_utc": cluster.clock.utc().isoformat(timespec="seconds")}
            recorder.record(PLAN_EVENT, sync=True, **request.plan.model_dump(mode="json") | started)
            lock.record_run_folder(folder)
            lab.opened(folder)
            watchdog.start()
            faults = ShipperFaults(injector, recorder, cluster.clock)
            rounds = Rounds(cluster, testbed, progress, recorder, faults, check_for_abort, request.wait_s)
            recorder.record(STAGE_EVENT, title="Installing the shippers")
            lab.install(lambda: rounds.create_writers(request.rounds))
            rounds.run()
            if request.search:
                explore(rounds, request.search, request.search_s)

        status, error = _run_until_end(run, interrupts)
        failure = _clean_up(lab, injector, progress) or as_lab_error(status, error)
        status = "aborted" if failure and status == "completed" else status
        reason = describe_failure(failure) if failure else ""
        try:
            recorder.record("end", sync=True, status=status, reason=reason)
            history.close()
        except (Aborted, OSError) as full:
            failure = failure or as_lab_error("aborted", full)
        watchdog.end()
        return RunOutcome(folder, status, reason, failure)


def _run_until_end(run: Callable[[], None], interrupts: Interrupts) -> tuple[Status, BaseException | None]:
    """Return how `run` ended. Signals are ignored from then on, so that nothing interrupts the clean-up."""
    ended: tuple[Status, BaseException | None] = "completed", None
    try:
        try:
            run()
        except Exception as error:  # noqa: BLE001  # The test cleans up after any error, and reports it afterwards.
            ended = "aborted", error
        interrupts.stop_raising()
    except Interrupted as interrupted:
        ended = "interrupted", interrupted
    interrupts.stop_raising()
    return ended


def _clean_up(lab: ShipperLab, injector: FaultInjector, progress: Progress) -> LabError | None:
    """Heal all faults and remove the shippers. Return the error if something remains."""
    with progress.step("Healing") as step:
        failed = injector.heal_all()
        step.set_detail("not healed" if failed else "all faults healed")
    try:
        lab.uninstall()
    except LabError as error:
        return not_healed_error(failed) if failed else error
    return not_healed_error(failed) if failed else None
