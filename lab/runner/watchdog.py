"""The watchdog process heals open faults when the runner is killed or stuck.

It reads its standard input, where `l` means that the ledger changed and `e` means that the run is over. If the stream ends without `e`,
the runner has died. The watchdog also heals any fault that is still open after its `heal_by_s`.

It leaves the entry of a change that the runner has given up to `lab heal` and to the next run,
because that change may take effect after the watchdog has exited.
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
from lab.core.ledger import Entry, Ledger
from lab.core.polling import poll
from lab.runner.heal import heal_and_close

LEDGER_CHECK_INTERVAL_S = 5.0
"""The watchdog reads the ledger this often even without a notification, which costs no measurable CPU."""

HEAL_TIMEOUT_S = 120.0
"""A Docker daemon restarts within a minute. After this time, the user has to run `lab heal`."""

RETRY_INTERVAL_S = 0.5


def log_event(state: Path, what: str, **fields: Any) -> None:
    """Add a line to `watchdog.jsonl` in the folder `state`. A failed write does not stop the healing."""
    line = {"at_utc": SystemClock().utc().isoformat(timespec="milliseconds"), "pid": os.getpid(), "what": what, **fields}
    with contextlib.suppress(OSError), (state / "watchdog.jsonl").open("a", encoding="utf-8") as file:
        file.write(json.dumps(line) + "\n")


@dataclass(frozen=True, slots=True)
class Healer:
    """Runs the main loop of the watchdog."""

    ledger: Ledger
    state: Path
    open_cluster: Callable[[], Cluster]
    clock: Clock

    def run(self, stdin: int) -> int:
        """Watch until the runner finishes or dies, and return the exit code, which is 0 if all faults are healed."""
        while True:
            entries = self._entries_to_heal()
            left_s = min([LEDGER_CHECK_INTERVAL_S, *(entry.heal_by_s - self.clock.now_s() for entry in entries)])
            if left_s <= 0:
                log_event(self.state, "overdue", faults=[entry.id for entry in entries])
                self.heal()
            readable, _, _ = select([stdin], [], [], left_s if left_s > 0 else RETRY_INTERVAL_S)
            received = os.read(stdin, 100) if readable else None
            if received is not None and (not received or b"e" in received):
                return self._heal_before_exit(runner_finished=bool(received))

    def heal(self) -> bool:
        """Heal all open faults, retrying with new connections, and return whether all are healed."""
        return poll(self.clock, self._try_healing, HEAL_TIMEOUT_S, RETRY_INTERVAL_S) is None

    def _entries_to_heal(self) -> list[Entry]:
        return [entry for entry in self.ledger.open_entries() if not entry.is_given_up]

    def _try_healing(self) -> str | None:
        while entries := self._entries_to_heal():
            try:
                healed = heal_and_close(entries, self.ledger, self.open_cluster())
                log_event(self.state, "healed", faults=healed)
            except Exception as error:  # noqa: BLE001  # The clients can raise any error, which is logged and retried.
                why = error.cause if isinstance(error, NotHealed) else f"{type(error).__name__}: {error}"
                log_event(self.state, "not healed yet", why=why[:500])
                return why
        return None

    def _heal_before_exit(self, *, runner_finished: bool) -> int:
        if not runner_finished:
            log_event(self.state, "the runner died")
        healed = self.heal()
        if not runner_finished or not healed:
            log_event(self.state, "done" if healed else "given up")
        return 0 if healed else 1


def main(cluster: str, ledger: str, state: str, *arguments: str) -> int:
    """Import what healing needs, print `ready`, and watch. The arguments are those of `WatchdogSpec`."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    try:
        open_cluster = partial(pkgutil.resolve_name(cluster), *arguments)
    except (ImportError, AttributeError, ValueError) as error:
        log_event(Path(state), "cannot start", why=f"{type(error).__name__}: {error}")
        return 2
    with contextlib.suppress(OSError):
        os.write(1, b"ready\n")
    return Healer(Ledger(Path(ledger)), Path(state), open_cluster, SystemClock()).run(0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
