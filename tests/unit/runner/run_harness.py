"""Runs whole experiments on a fake cluster, with phases that last a fraction of a second."""

import os
import signal
from pathlib import Path
from typing import Any

from lab.adapters.clock import SystemClock
from lab.core.ledger import Ledger
from lab.history.history import History
from lab.runner.life_cycle import RunOutcome
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from tests.support.fakes import (
    FakeProgress,
    FakeWatchdog,
    FakeWorld,
)
from tests.unit.runner.short import experiment


class Harness:
    """Runs an experiment with fake components."""

    def __init__(self, tmp_path: Path) -> None:
        self.world = FakeWorld()
        self.watchdog = FakeWatchdog()
        self.state = tmp_path / "state"
        self.out = tmp_path / "run"
        self.ledger = Ledger(self.state / "ledger.jsonl")
        self.observers: list[Any] = []
        self.parts: dict[str, Any] = {}

    def run(self, **changed: Any) -> RunOutcome:
        request = ExperimentRequest(
            experiment(**changed), command="lab run short", out=self.out, state=self.state
        )
        return run_experiment(
            request,
            RunContext(
                self.world,
                SystemClock(),
                FakeProgress(),
                self.watchdog,
                self.observers,
                **self.parts,
            ),
        )

    @property
    def history(self) -> History:
        return History.read(self.out / "history.jsonl")

    def at(self, kind: str, call: Any, **fields: Any) -> None:
        """Call `call` when such an event is written."""

        def observe(event: Any) -> None:
            if event.kind == kind and all(event.get(k) == v for k, v in fields.items()):
                call()

        self.observers.append(observe)


def press_ctrl_c():
    os.kill(os.getpid(), signal.SIGINT)
