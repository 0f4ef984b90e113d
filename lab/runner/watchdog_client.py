"""Starts, notifies and ends the *watchdog*, a process that heals the faults of a run that dies.

The watchdog (`lab.runner.watchdog`) reads the open faults from a file, the *ledger*. It runs in its
own session. When the runner dies for any reason, the kernel closes the watchdog's standard input,
which tells the watchdog to heal.
"""

import os
import sys
from dataclasses import dataclass
from pathlib import Path
from select import select

from lab.adapters.child_process import ChildProcess
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import CHECK_MACHINE_ADVICE, Aborted

READY_TIMEOUT_S = 30.0
"""The watchdog's imports take 1 to 2 s, and up to ten times as long on a busy machine."""

EXIT_TIMEOUT_S = 5.0

_READY = b"ready"
_LEDGER_CHANGED = b"l"
_RUN_ENDED = b"e"


@dataclass(frozen=True, slots=True)
class WatchdogSpec:
    """Holds the command-line arguments of the watchdog."""

    cluster_factory: str  # the `module:function` that connects to the cluster
    ledger: Path
    log_folder: Path  # for `watchdog.jsonl`
    arguments: tuple[str, ...] = ()  # for the cluster factory


KIND_WATCHDOG = WatchdogSpec(
    "lab.clusters.kind.cluster:open_main", paths.FAULT_LEDGER_FILE, paths.STATE
)
"""This watchdog heals the kind cluster that the lab creates on this machine."""


class Watchdog:
    """Controls one watchdog process. Only the run's own thread may use this class."""

    def __init__(self, spec: WatchdogSpec, clock: Clock) -> None:
        self._spec = spec
        self._clock = clock
        self._process: ChildProcess | None = None
        self._is_ready = False

    def start(self) -> ChildProcess:
        """Start the watchdog unless it is running, without waiting until it is ready."""
        if self._process is not None:
            has_exited = self._process.code is not None
            if not has_exited:
                return self._process
            self.end()  # For a watchdog that has died, this only closes the pipes.

        self._is_ready = False

        spec = self._spec
        arguments = [spec.cluster_factory, str(spec.ledger), str(spec.log_folder), *spec.arguments]
        self._process = ChildProcess([sys.executable, "-m", "lab.runner.watchdog", *arguments])
        return self._process

    def ensure_ready(self) -> None:
        """Wait until the watchdog is ready, restarting it if it has died, or raise a `LabError`."""
        process = self.start()
        if self._is_ready:
            return

        if not self._await_output(process).startswith(_READY):
            log_file = self._spec.log_folder / "watchdog.jsonl"
            cause = f"it is not ready; see {log_file}"
            raise Aborted("start the watchdog", cause, CHECK_MACHINE_ADVICE)
        self._is_ready = True

    def _await_output(self, process: ChildProcess) -> bytes:
        """Return what the process prints first. That is empty if it exits or takes too long."""
        deadline_s = self._clock.now_s() + READY_TIMEOUT_S
        while self._clock.now_s() < deadline_s:
            # Each wait is short, because a Ctrl-C that reaches another thread does not end it.
            readable, _, _ = select([process.output], [], [], 1.0)
            if readable:
                return os.read(process.output.fileno(), 100)
        return b""

    def ledger_changed(self) -> None:
        """Make the watchdog reread the open faults and their deadlines."""
        if self._process is not None:
            self._process.send(_LEDGER_CHANGED)

    def end(self) -> None:
        """Tell the watchdog that the run is over. It heals what is still open, and then exits."""
        process = self._process
        if process is None:
            return

        self._process = None
        process.send(_RUN_ENDED)
        process.output.close()
        process.close_stdin_and_wait(EXIT_TIMEOUT_S)
