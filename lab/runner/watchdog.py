"""The watchdog: a process that heals a run's faults if the runner is killed or stuck.

A file, the *ledger*, lists the open faults, each with a deadline. The runner starts this module
(`lab.runner.watchdog_client`), and holds its standard input open. The watchdog heals all faults:

* when a fault is past its deadline, which means that the runner is stuck;
* when the input ends, which means that the runner has died;
* when the runner sends `e` to say that the run is over. Usually nothing is left to heal then.

It skips a fault whose injection hung, and which the runner has *given up*. That fault may still
take effect after the watchdog has exited, so its entry must stay open for `lab heal`.
"""

import contextlib
import json
import os
import pkgutil
import signal
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from select import select
from typing import Any

from lab.adapters.clock import SystemClock
from lab.core.clock import Clock
from lab.core.cluster import Cluster
from lab.core.errors import NotHealed
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.polling import poll
from lab.runner.heal import heal_and_close

LEDGER_CHECK_INTERVAL_S = 5.0
"""The ledger is read this often even without a notification, which costs no measurable CPU."""

HEAL_TIMEOUT_S = 120.0
"""A Docker daemon restarts within a minute. After this time, the user has to run `lab heal`."""

RETRY_INTERVAL_S = 0.5

_STDIN = 0
_STDOUT = 1
_RUN_ENDED = b"e"


@dataclass(frozen=True, slots=True)
class Healer:
    """Runs the main loop. Each attempt to heal gets new connections from `open_cluster`."""

    ledger: Ledger
    log_folder: Path
    open_cluster: Callable[[], Cluster]
    clock: Clock

    def run(self, stdin: int) -> int:
        """Watch until the runner finishes or dies. Return the exit code: 0 if all is healed."""
        while True:
            wait_s = self._heal_if_overdue()
            readable, _, _ = select([stdin], [], [], wait_s)
            if not readable:
                continue

            message = os.read(stdin, 100)
            if not message:
                log_event(self.log_folder, "the runner died")
                return self._heal_before_exit(has_runner_died=True)
            if _RUN_ENDED in message:
                return self._heal_before_exit(has_runner_died=False)
            # Any other message says that the ledger has changed, which the next round reads.

    def _heal_if_overdue(self) -> float:
        """Heal all faults if any is past its deadline. Return the seconds until the next check."""
        entries = self._entries_to_heal()
        times_left_s = [entry.heal_by_s - self.clock.now_s() for entry in entries]
        if all(left_s > 0 for left_s in times_left_s):
            return min([LEDGER_CHECK_INTERVAL_S, *times_left_s])

        log_event(self.log_folder, "overdue", faults=[entry.id for entry in entries])
        self.heal()
        return RETRY_INTERVAL_S

    def _heal_before_exit(self, *, has_runner_died: bool) -> int:
        if not self.heal():
            log_event(self.log_folder, "given up")
            return 1

        if has_runner_died:
            log_event(self.log_folder, "done")
        return 0

    def heal(self) -> bool:
        """Heal all open faults, retrying for `HEAL_TIMEOUT_S`. Return whether all are healed."""
        problem = poll(self.clock, self._try_healing, HEAL_TIMEOUT_S, RETRY_INTERVAL_S)
        return problem is None

    def _try_healing(self) -> str | None:
        """Heal until the ledger is empty. Return None then, or else why a heal failed."""
        while entries := self._entries_to_heal():
            try:
                healed = heal_and_close(entries, self.ledger, self.open_cluster())
                log_event(self.log_folder, "healed", faults=healed)
            except Exception as error:  # noqa: BLE001  # The clients can raise any error.
                if isinstance(error, NotHealed):
                    problem = error.cause
                else:
                    problem = f"{type(error).__name__}: {error}"
                log_event(self.log_folder, "not healed yet", why=problem[:500])
                return problem
        return None

    def _entries_to_heal(self) -> list[LedgerEntry]:
        return [entry for entry in self.ledger.open_entries() if not entry.is_given_up]


def log_event(log_folder: Path, what: str, **fields: Any) -> None:
    """Add a line to `watchdog.jsonl`. A failed write stops no healing."""
    at_utc = SystemClock().utc().isoformat(timespec="milliseconds")
    event = {"at_utc": at_utc, "pid": os.getpid(), "what": what, **fields}

    log_file = log_folder / "watchdog.jsonl"
    with contextlib.suppress(OSError), log_file.open("a", encoding="utf-8") as log:
        log.write(json.dumps(event) + "\n")


def main(cluster_factory: str, ledger_file: str, log_folder: str, *factory_arguments: str) -> int:
    """Print `ready` and watch. The factory is the function that connects to the cluster:

    python -m lab.runner.watchdog MODULE:FUNCTION LEDGER_FILE LOG_FOLDER [ARGUMENT...]
    """
    # The watchdog must outlive a signal that ends the runner.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)

    try:
        open_cluster = partial(pkgutil.resolve_name(cluster_factory), *factory_arguments)
    except (ImportError, AttributeError, ValueError) as error:
        log_event(Path(log_folder), "cannot start", why=f"{type(error).__name__}: {error}")
        return 2

    with contextlib.suppress(OSError):  # The runner may already have closed the pipe.
        os.write(_STDOUT, b"ready\n")

    healer = Healer(Ledger(Path(ledger_file)), Path(log_folder), open_cluster, SystemClock())
    return healer.run(_STDIN)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
