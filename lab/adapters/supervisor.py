"""Runs a program that ignores its standard input, and kills it when the lab exits for any reason.

Usage: supervisor.py FD FOLDER PROGRAM [ARGUMENT...]. The lab holds the write end of the pipe FD. When the pipe closes, the supervisor kills
the program with its descendants and deletes FOLDER.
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
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)  # The lab still needs the program to clean up after these signals.
    try:
        with subprocess.Popen(argv) as program:
            threading.Thread(target=_kill_on_close, args=(int(pipe), program.pid), daemon=True).start()
        return program.returncode
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _kill_on_close(pipe: int, pid: int) -> None:
    os.read(pipe, 1)
    local_processes.kill_process_tree(pid)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
