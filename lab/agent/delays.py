"""Runs the program `packet_queue` for each network path that a fault makes slow.

The fault's firewall rules send the packets of a path to a numbered netfilter queue. Each queue is
served by a process of its own, so that no other command of the agent delays a packet further.
"""

import json
import subprocess
import sys
import threading
from collections.abc import Mapping
from pathlib import Path
from subprocess import PIPE

from .failure import CommandFailed
from .nodes import Node

PROGRAM_FILE = Path(__file__).with_name("packet_queue.py")


class Delays:
    """Starts, queries and ends the programs of one session, by the number of their queue.

    A program exits when its input closes, so none outlives the session. The class is thread-safe.
    """

    def __init__(self) -> None:
        self._programs: dict[int, subprocess.Popen[bytes]] = {}
        self._lock = threading.Lock()

    def start(self, node: Node, queue: int, settings: Mapping[str, float]) -> None:
        """Start the program of a queue unless it is running, and wait until it has bound it."""
        with self._lock:
            if queue in self._programs:
                return

            argv = _command_line(node, queue, settings)
            program = subprocess.Popen(argv, bufsize=0, stdin=PIPE, stdout=PIPE, stderr=PIPE)

            # The first line of output says that the queue is bound.
            if not program.stdout or not program.stdout.readline():
                _, errors = program.communicate()
                last_line = errors.decode().strip().rpartition("\n")[2]
                raise CommandFailed(f"bind netfilter queue {queue}", last_line)
            self._programs[queue] = program

    def counters(self, queue: int) -> dict[str, float]:
        """Ask the program of a queue for its counters. They are empty if it is not running."""
        with self._lock:
            program = self._programs.get(queue)
            if program is None or program.poll() is not None:
                return {}

            assert program.stdin is not None
            assert program.stdout is not None
            program.stdin.write(b"\n")  # The program answers each line with its counters.
            reply = program.stdout.readline()
            return dict(json.loads(reply)) if reply else {}

    def end(self, queue: int) -> None:
        """Let the program of a queue release its packets and exit, if it is running."""
        with self._lock:
            program = self._programs.pop(queue, None)
            if program:
                program.communicate()


def _command_line(node: Node, queue: int, settings: Mapping[str, float]) -> list[str]:
    in_node_network = ["nsenter", f"--target={node.pid}", "--net", "--"]
    arguments = json.dumps({"number": queue, **settings})
    # With -I and -S, Python loads nothing but its standard library.
    return [*in_node_network, sys.executable, "-I", "-S", str(PROGRAM_FILE), arguments]
