"""Implements `pgrep [-c] -x NAME` and `pkill -SIGNAL -x NAME` for the lab's pods only, since a node may run other Consuls or JVMs."""

import signal
import sys

from . import processes
from .own_node import lab_pod_uids


def main(command: str, *args: str) -> int:
    """Return the exit code, which is 1 if no process matches."""
    found = processes.find_by_program(lab_pod_uids(), args[-1])
    if command == "pkill":
        processes.send_signal(found, signal.Signals[f"SIG{args[0][1:]}"] if args[0][1:].isupper() else signal.SIGTERM)
    else:
        sys.stdout.write(f"{len(found)}\n" if "-c" in args else "".join(f"{process.pid}\n" for process in found))
    return int(not found)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
