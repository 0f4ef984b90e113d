"""The reaper: a process that removes the cluster of a pytest session, however that session ends.

The lab's pytest plugin, `lab.testing`, starts this module when it starts a cluster. The reaper
waits for the end of its standard input, which the kernel closes even if the session is killed.
"""

import signal
import sys

from lab.adapters.clock import SystemClock
from lab.backends.kind.local_lab import take_lab_down
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import LabError
from lab.core.ledger import Ledger
from lab.live import command_log
from lab.live.console import terminal

KEEP_ENGINE_OPTION = "--leave-engine"

HEAL_TIMEOUT_S = 120.0
"""The reaper waits this long for the watchdog, which heals within seconds. After that it removes
the nodes anyway, which leaves nothing to heal."""

POLL_S = 1.0


def remove_lab_when_healed(clock: Clock, *, engine_too: bool) -> None:
    """Remove the cluster once all faults are healed. With `engine_too`, stop the lab's own engine.

    Raises:
        Refused: another run uses the cluster.
        LabError: the cluster cannot be removed.
    """
    ledger = Ledger(paths.FAULT_LEDGER_FILE)
    deadline_s = clock.now_s() + HEAL_TIMEOUT_S
    while ledger.open_entries() and clock.now_s() < deadline_s:
        clock.sleep(POLL_S)

    take_lab_down(terminal(), engine_too=engine_too)


def main() -> int:
    """Wait for the session's end, remove the cluster, and return the exit code: 0 if it is gone."""
    # The reaper must outlive a signal that ends the session.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    command_log.open_log(["reaper", *sys.argv[1:]])

    sys.stdin.buffer.read()  # This blocks until the session ends.

    exit_code = 0
    try:
        remove_lab_when_healed(SystemClock(), engine_too=KEEP_ENGINE_OPTION not in sys.argv)
    except LabError as error:
        terminal().error(error)
        exit_code = error.exit_code

    command_log.close_log(exit_code)
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
