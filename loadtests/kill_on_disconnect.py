"""Runs a program of this folder in a pod, and kills it as soon as the lab is gone: when standard input ends, or is silent for 10 s.

    python loadtests/kill_on_disconnect.py PROGRAM ARGUMENT...

Locust's workers alone would go on for a minute without their master. The lab's request to stop sending is passed on to the program.
"""

import contextlib
import os
import subprocess
import sys
import time
from select import select

SILENCE_S = 10.0
"""This equals five missed heartbeats from the lab."""
STOP_SENDING = b"!"
"""No heartbeat contains this byte (lab/workload/locust.py)."""


def main() -> int:
    """Run the program and return its exit code, or 0 if it was killed."""
    with subprocess.Popen([sys.executable, *sys.argv[1:]], stdin=subprocess.PIPE, env={**os.environ, "LOAD_PARENT_FD": "0"}) as program:
        heard_s = time.monotonic()
        while program.poll() is None and time.monotonic() - heard_s < SILENCE_S:
            if select([0], [], [], 0.5)[0]:
                heard = os.read(0, 4096)
                if not heard:
                    break
                if STOP_SENDING in heard:
                    with contextlib.suppress(BrokenPipeError):
                        os.write(program.stdin.fileno(), STOP_SENDING)
                heard_s = time.monotonic()
        code = program.poll() or 0
        program.kill()
    return code


if __name__ == "__main__":
    sys.exit(main())
