"""Runs a program that ignores its standard input, and kills it when the lab exits for any reason.

    python -m lab.adapters.supervisor FD FOLDER PROGRAM [ARGUMENT...]

The lab holds the write end of the pipe FD, which the kernel closes even if the lab is killed. When
the pipe closes, the supervisor kills the program with its descendants, and deletes FOLDER.
`lab.adapters.kubectl_proxy` runs kubectl this way.
"""

import os
import shutil
import signal
import subprocess
import sys
import threading

from lab.adapters import local_processes


def main(pipe: str, folder: str, *argv: str) -> int:
    """Run the program until it exits or the pipe closes, and return its exit code."""
    # The lab still needs the program to clean up after these signals.
    for signal_number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signal_number, signal.SIG_IGN)

    try:
        program = subprocess.Popen(argv)
        arguments = (int(pipe), program.pid)
        threading.Thread(target=_kill_when_pipe_closes, args=arguments, daemon=True).start()
        return program.wait()
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _kill_when_pipe_closes(pipe: int, pid: int) -> None:
    os.read(pipe, 1)  # The lab never writes, so this returns only at the end of the pipe.
    local_processes.kill_process_tree(pid)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
