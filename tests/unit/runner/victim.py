"""Starts a real runner for tests to kill. `victim.py STATE OUT PHASE` prints PHASE when that phase begins, and then stays in it."""

import sys
from pathlib import Path

from process_cluster import open_cluster
from short import experiment

from lab.adapters.clock import SystemClock
from lab.history.history import Event
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from lab.runner.watchdog_client import Watchdog, WatchdogSpec
from tests.support.fakes import FakeProgress, FakeWorld

LONG_S = 120.0


def main() -> int:
    state, out, phase = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
    clock = SystemClock()
    longer = {f"{phase}_s": LONG_S} if phase != "prepare" else {"steady_s": LONG_S}
    chosen = experiment(**longer)
    if phase == "outage":
        spec = chosen.faults[0].model_copy(update={"heal_at_s": LONG_S})
        chosen = chosen.model_copy(update={"faults": [spec]})

    def observe(event: Event) -> None:
        begun = (
            event.kind == "phase" and event.get("phase") == phase and event.get("state") == "begin"
        )
        if (begun and phase != "outage") or (
            phase == "outage" and event.get("change") == "witnessed"
        ):
            sys.stdout.write(f"{phase}\n")
            sys.stdout.flush()

    watchdog = Watchdog(
        WatchdogSpec("process_cluster:open_cluster", state / "ledger.jsonl", state), clock
    )
    world = FakeWorld()
    world.cluster = open_cluster()
    outcome = run_experiment(
        ExperimentRequest(chosen, out=out, state=state),
        RunContext(world, clock, FakeProgress(), watchdog, [observe]),
    )
    sys.stderr.write(f"{outcome.status} {outcome.reason}\n")
    return outcome.error.exit_code if outcome.error else 0


if __name__ == "__main__":
    sys.exit(main())
