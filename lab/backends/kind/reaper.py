"""Removes the cluster of a pytest session after the session has ended for any reason.

This process reads its standard input, which the kernel closes when the session ends.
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
"""The watchdog heals within seconds, and without nodes there is nothing left to heal."""
POLL_S = 1.0


def remove_lab_when_healed(clock: Clock, *, engine_too: bool) -> None:
    """Remove the cluster once all faults are healed.

    Args:
        clock: to wait with.
        engine_too: stop the engine, if the lab started it.

    Raises:
        Refused: another run uses the cluster.
        LabError: it cannot be removed.
    """
    until_s = clock.now_s() + HEAL_TIMEOUT_S
    while Ledger(paths.FAULT_LEDGER_FILE).open_entries() and clock.now_s() < until_s:
        clock.sleep(POLL_S)
    take_lab_down(terminal(), engine_too=engine_too)


def main() -> int:
    """Wait, remove the cluster, and return 0 if it is gone."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    command_log.open_log(["reaper", *sys.argv[1:]])
    sys.stdin.buffer.read()
    code = 0
    try:
        remove_lab_when_healed(SystemClock(), engine_too=KEEP_ENGINE_OPTION not in sys.argv)
    except LabError as error:
        terminal().error(error)
        code = error.exit_code
    command_log.close_log(code)
    return code


if __name__ == "__main__":
    sys.exit(main())
