"""`pgrep [-c] -x NAME` and `pkill -SIGNAL -x NAME` for the processes of the lab's pods alone: a team's node may run its own Consul or Java."""

import signal
import sys

from . import processes
from .own_node import lab_pods


def main(command: str, *words: str) -> int:
    """Returns the exit code: 1 if there is no such process."""
    found = processes.of_program(lab_pods(), words[-1])
    if command == "pkill":
        processes.send_signal(found, signal.Signals[f"SIG{words[0][1:]}"] if words[0][1:].isupper() else signal.SIGTERM)
    else:
        sys.stdout.write(f"{len(found)}\n" if "-c" in words else "".join(f"{process.pid}\n" for process in found))
    return int(not found)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
