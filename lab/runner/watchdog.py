"""The watchdog process: heals open faults when the runner was killed or is stuck.

It waits for its standard input. A byte `l` means that the ledger changed, `e` that the run is over; the end of the stream without `e` means
that the runner died. In any case it heals a fault that is open past its `heal_by_s`.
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
from lab.core.ledger import Ledger
from lab.runner.heal import heal_open

LOOK_EVERY_S = 5.0
"""Chosen: interval of its own checks of the ledger; the CPU cost is not measurable."""

TRY_FOR_S = 120.0
"""Chosen: time limit for healing; a container engine restarts within a minute. After that the user has to run `lab heal`."""

TRY_EVERY_S = 0.5


def note(state: Path, what: str, **fields: Any) -> None:
    """Add a line to `watchdog.jsonl` in the folder `state`. A failed write does not stop the healing."""
    line = {"at_utc": SystemClock().utc().isoformat(timespec="milliseconds"), "pid": os.getpid(), "what": what, **fields}
    with contextlib.suppress(OSError), (state / "watchdog.jsonl").open("a", encoding="utf-8") as file:
        file.write(json.dumps(line) + "\n")


@dataclass(frozen=True, slots=True)
class Healer:
    """The main loop of the watchdog."""

    ledger: Ledger
    state: Path
    open_cluster: Callable[[], Cluster]
    clock: Clock

    def run(self, stdin: int) -> int:
        """Watch until the runner is done or dead; returns the exit code, 0 if all faults are healed."""
        while True:
            entries = self.ledger.open_entries()
            left_s = min([LOOK_EVERY_S, *(entry.heal_by_s - self.clock.now_s() for entry in entries)])
            if left_s <= 0:
                note(self.state, "overdue", faults=[entry.id for entry in entries])
                self.heal()
            readable, _, _ = select([stdin], [], [], left_s if left_s > 0 else TRY_EVERY_S)
            words = os.read(stdin, 100) if readable else None
            if words is not None and (not words or b"e" in words):
                return self._over(said_so=bool(words))

    def heal(self) -> bool:
        """Heal all open faults, retrying with new connections; returns True if all are healed."""
        until_s = self.clock.now_s() + TRY_FOR_S
        while self.ledger.open_entries():
            try:
                healed = heal_open(self.ledger, self.open_cluster())
                note(self.state, "healed", faults=healed)
            except NotHealed as error:
                why = error.cause
            except Exception as error:  # noqa: BLE001  # the clients can raise anything: note it and retry
                why = f"{type(error).__name__}: {error}"
            else:
                continue
            note(self.state, "not healed yet", why=why[:500])
            if self.clock.now_s() >= until_s:
                return False
            self.clock.sleep(TRY_EVERY_S)
        return True

    def _over(self, *, said_so: bool) -> int:
        if not said_so:
            note(self.state, "the runner died")
        healed = self.heal()
        if not said_so or not healed:
            note(self.state, "done" if healed else "given up")
        return 0 if healed else 1


def main(cluster: str, ledger: str, state: str, *arguments: str) -> int:
    """Import what healing needs, print `ready`, and watch. The arguments are those of `WatchdogSpec`."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    try:
        open_cluster = partial(pkgutil.resolve_name(cluster), *arguments)
    except (ImportError, AttributeError, ValueError) as error:
        note(Path(state), "cannot start", why=f"{type(error).__name__}: {error}")
        return 2
    with contextlib.suppress(OSError):
        os.write(1, b"ready\n")
    return Healer(Ledger(Path(ledger)), Path(state), open_cluster, SystemClock()).run(0)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
