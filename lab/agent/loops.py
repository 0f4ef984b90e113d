"""Loops: shell scripts that faults run in nodes until they are ended.

They are children of the agent, outside the nodes' CPU caps. Any session can find a loop by its name, the last word of its command.
"""

import subprocess
import time
from collections.abc import Sequence

from .failure import Failed
from .nodes import Node
from .processes import LOOK_S, Process, end, in_sessions, shells

ENDS_WITHIN_S = 8.0
"""Chosen: a killed process outside its node's cap ends within milliseconds; a heal may take 10 s."""


class Loops:
    """The loops of this machine; this session reads the exit codes of those that it started."""

    def __init__(self) -> None:
        self._started: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, nodes: Sequence[Node], script: str, group: str) -> None:
        """Start the loop in these nodes, unless it runs already. With `group` it uses the CPU share of that control group in its node."""
        if self.pids(name):
            return
        for node in nodes:
            words = node.command(["sh", "-c", f"read -r _; {script}", name])
            started = subprocess.Popen(
                words, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
            )
            self._started.append(started)
            if group:
                _charge(name, started.pid, node, group)
            if started.stdin:
                started.stdin.close()  # its shell goes on

    def pids(self, name: str) -> list[int]:
        """Return the running processes of a script."""
        self._started = [shell for shell in self._started if shell.poll() is None]
        return [process.pid for process in in_sessions(shells(name).values())]

    def end(self, name: str) -> list[int]:
        """End it on all nodes; returns the pids that are left after `ENDS_WITHIN_S`."""
        sessions: set[int] = set()

        def look() -> list[Process]:
            sessions.update(shells(name).values())
            return in_sessions(sessions)

        return [process.pid for process in end(look, ENDS_WITHIN_S)]


def _charge(name: str, pid: int, node: Node, group: str) -> None:
    """Move a loop into its group while it waits for its input, so that all that it starts is there too.

    It must not wait by SIGSTOP: `nsenter` would stop too, for good, and never read the exit code of its shell.
    """
    until_s = time.monotonic() + ENDS_WITHIN_S
    while not (waiting := [shell for shell, session in shells(name).items() if session == pid]):
        if time.monotonic() >= until_s:
            raise Failed(f"start {name}", "its shell does not start")
        time.sleep(LOOK_S)
    for process in waiting:
        node.charge(process, group)
