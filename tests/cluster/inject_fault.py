"""Injects one fault on the real lab, as a run does, and then waits to be killed: `inject_fault.py NAME RECORD FOLDER`."""

import json
import sys
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.clusters.kind.cluster import open_main
from lab.core.ledger import Ledger
from lab.core.paths import FAULT_LEDGER_FILE
from lab.faults.fault import Fault
from lab.faults.table import FAULTS
from lab.history.history import HistoryWriter
from lab.history.recorder import Recorder
from lab.runner.injector import FaultInjector
from lab.runner.interrupts import Interrupts
from lab.runner.watchdog_client import KIND_WATCHDOG, Watchdog

LONG_S = 600.0


def fault_of(name: str, settings: dict[str, object]) -> Fault:
    """Parse a fault, as an experiment file would give it."""
    return FAULTS[name].model_validate({"fault": name, **settings})


def main() -> None:
    name, settings, folder = sys.argv[1], json.loads(sys.argv[2]), Path(sys.argv[3])
    clock = SystemClock()
    guard = Watchdog(KIND_WATCHDOG, clock)
    guard.start()
    recorder = Recorder(HistoryWriter(folder / "history.jsonl", clock), Interrupts().shielded)
    injector = FaultInjector(folder.name, open_main(), Ledger(FAULT_LEDGER_FILE), recorder, guard)
    injector.inject(
        0,
        fault_of(name, settings),
        clock.now_s() + LONG_S,
        recorder.record("step", step=name, state="begin"),
    )
    injector.await_effects()
    sys.stdout.write("injected\n")
    sys.stdout.flush()
    clock.sleep(LONG_S)


if __name__ == "__main__":
    main()
