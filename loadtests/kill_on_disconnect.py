"""Runs a program of this folder in a pod, and kills it as soon as the lab is gone.

    python loadtests/kill_on_disconnect.py PROGRAM ARGUMENT...

Without this, Locust's workers would go on for a minute. The lab sends heartbeats to this process's
standard input, and counts as gone when that input ends or falls silent.
"""

import contextlib
import os
import subprocess
import sys
import time
from select import select

STDIN = 0
POLL_INTERVAL_S = 0.5

SILENCE_S = 10.0
"""After this time, the lab has missed five heartbeats."""

STOP_SENDING = b"!"
"""With this byte, which no heartbeat contains, the lab asks Locust to send no more requests."""


def main() -> int:
    """Run the program and return its exit code, or 0 if it had to be killed."""
    command = [sys.executable, *sys.argv[1:]]
    environment = {**os.environ, "LOAD_PARENT_FD": "0"}  # The program watches its own stdin.

    with subprocess.Popen(command, stdin=subprocess.PIPE, env=environment) as program:
        wait_for_exit_or_disconnect(program)
        exit_code = program.poll() or 0
        program.kill()
    return exit_code


def wait_for_exit_or_disconnect(program: subprocess.Popen) -> None:
    """Listen to the lab's heartbeats, and pass its request to stop sending on to the program."""
    last_heard_s = time.monotonic()
    while program.poll() is None and time.monotonic() - last_heard_s < SILENCE_S:
        readable, _, _ = select([STDIN], [], [], POLL_INTERVAL_S)
        if not readable:
            continue

        message = os.read(STDIN, 4096)
        if not message:  # The connection has closed.
            return
        if STOP_SENDING in message:
            with contextlib.suppress(BrokenPipeError):
                os.write(program.stdin.fileno(), STOP_SENDING)
        last_heard_s = time.monotonic()


if __name__ == "__main__":
    sys.exit(main())
