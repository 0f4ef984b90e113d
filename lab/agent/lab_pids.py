"""Implements `pgrep` and `pkill` for the lab's pods only.

A node of an existing cluster may run other Consuls or JVMs, which a fault must not touch. So
`own_node.PGREP_PKILL_SHIMS` replaces both programs in the scripts of faults. These forms work:

    python3 -m agent.lab_pids pgrep [-c] -x NAME
    python3 -m agent.lab_pids pkill [-SIGNAL] -x NAME
"""

import signal
import sys

from . import processes
from .own_node import lab_pod_uids


def main(tool: str, *arguments: str) -> int:
    """Act as `pgrep` or `pkill`, and return the exit code, which is 1 if no process matches."""
    matches = processes.find_by_program(lab_pod_uids(), program=arguments[-1])

    if tool == "pkill":
        processes.send_signal(matches, _parse_signal(arguments[0]))
    elif "-c" in arguments:
        sys.stdout.write(f"{len(matches)}\n")
    else:
        sys.stdout.writelines(f"{process.pid}\n" for process in matches)

    return 0 if matches else 1


def _parse_signal(option: str) -> signal.Signals:
    """Return SIGSTOP for `-STOP`, and SIGTERM for an option that names no signal, such as `-x`."""
    name = option[1:]
    if name.isupper():
        return signal.Signals[f"SIG{name}"]
    return signal.SIGTERM


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
