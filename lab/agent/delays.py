"""Runs one `packet_queue` for each path that is slow. Each is a process of its own, so that no other command delays a packet further."""

import json
import subprocess
import sys
import threading
from collections.abc import Mapping
from pathlib import Path

from .failure import CommandFailed
from .nodes import Node

PROGRAM = Path(__file__).with_name("packet_queue.py")


class Delays:
    """Starts, asks and ends the programs of this session, by the number of their queue. They end with the session in any case."""

    def __init__(self) -> None:
        self._running: dict[int, subprocess.Popen[bytes]] = {}
        self._lock = threading.Lock()

    def start(self, node: Node, number: int, settings: Mapping[str, float]) -> None:
        """Start the program of a queue unless it runs, and wait until it has bound the queue."""
        with self._lock:
            if number in self._running:
                return
            arguments = json.dumps({"number": number, **settings})
            argv = ["nsenter", f"--target={node.pid}", "--net", "--", sys.executable, "-I", "-S", str(PROGRAM), arguments]
            started = subprocess.Popen(argv, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            if not (started.stdout and started.stdout.readline()):
                raise CommandFailed(f"bind netfilter queue {number}", started.communicate()[1].decode().strip().rpartition("\n")[2])
            self._running[number] = started

    def counters(self, number: int) -> dict[str, float]:
        """Return what the program of a queue has counted, which is nothing if it does not run."""
        with self._lock:
            program = self._running.get(number)
            if not (program and program.poll() is None and program.stdin and program.stdout):
                return {}
            program.stdin.write(b"\n")
            return dict(json.loads(program.stdout.readline() or "{}"))

    def end(self, number: int) -> None:
        """Let the program of a queue release its packets and exit, if it runs."""
        with self._lock:
            if program := self._running.pop(number, None):
                program.communicate()
