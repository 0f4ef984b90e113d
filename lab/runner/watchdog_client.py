"""Starts the watchdog, notifies it of changes and ends it.

The watchdog runs in its own session. When the runner dies for any reason, the kernel closes the watchdog's standard input, and it heals.
"""

import os
import sys
from dataclasses import dataclass
from pathlib import Path
from select import select

from lab.adapters.child_process import ChildProcess
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import Aborted

READY_TIMEOUT_S = 30.0
"""Importing the clients takes 1 to 2 s, and up to ten times as long on a busy machine."""

EXIT_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True)
class WatchdogSpec:
    """Holds the command-line arguments of the watchdog.

    Args:
        cluster: `module:function` that opens the cluster, given `arguments`.
        ledger: path of the ledger.
        state: folder for `watchdog.jsonl`.
    """

    cluster: str
    ledger: Path
    state: Path
    arguments: tuple[str, ...] = ()


KIND_WATCHDOG = WatchdogSpec("lab.clusters.kind.cluster:open_main", paths.FAULT_LEDGER_FILE, paths.STATE)
"""This watchdog heals the lab's own cluster."""


class Watchdog:
    """Controls one watchdog process. Only the run's own thread may use it."""

    def __init__(self, spec: WatchdogSpec, clock: Clock) -> None:
        self._spec = spec
        self._clock = clock
        self._process: ChildProcess | None = None
        self._ready = False

    def start(self) -> ChildProcess:
        """Start the watchdog in the background unless it is running. `ensure_ready` waits until it is ready."""
        if self._process is None or self._process.code is not None:
            self.end()
            spec, self._ready = self._spec, False
            self._process = ChildProcess(
                [sys.executable, "-m", "lab.runner.watchdog", spec.cluster, str(spec.ledger), str(spec.state), *spec.arguments]
            )
        return self._process

    def ensure_ready(self) -> None:
        """Wait until the watchdog is ready, and restart it if it has died.

        Raises:
            LabError: the watchdog does not become ready, so nothing may be injected.
        """
        output = self.start().output
        until_s = self._clock.now_s() + READY_TIMEOUT_S
        while not self._ready and self._clock.now_s() < until_s:
            if select([output], [], [], 1.0)[0]:  # The wait is short, because a signal to another thread does not interrupt it.
                self._ready = os.read(output.fileno(), 100).startswith(b"ready")
                break
        if not self._ready:
            raise Aborted("start the watchdog", f"it is not ready; see {self._spec.state / 'watchdog.jsonl'}", "lab doctor; then run again")

    def ledger_changed(self) -> None:
        """Notify the watchdog that the ledger has changed."""
        if self._process is not None:
            self._process.send(b"l")

    def end(self) -> None:
        """Notify the watchdog that the run is over. It heals any fault that is still open, and then exits."""
        process, self._process = self._process, None
        if process is not None:
            process.send(b"e")
            process.output.close()
            process.close_stdin_and_wait(EXIT_TIMEOUT_S)
