"""Runs loops, the background shell scripts that faults keep running in nodes until they are healed.

A loop is a child of the agent, outside the nodes' CPU caps. Any session can find it by its name, the last argument of its shell.
"""

import subprocess
import time
from collections.abc import Sequence

from .failure import CommandFailed
from .nodes import Node
from .processes import POLL_INTERVAL_S, Process, find_by_session, kill_all, loop_shells, process_tree

START_STOP_TIMEOUT_S = 8.0
"""A killed process outside its node's cap exits within milliseconds, and healing a fault may take 10 s in all."""


class Loops:
    """Starts, finds and ends the loops on this machine, and reaps those that this session started."""

    def __init__(self) -> None:
        self._started: list[subprocess.Popen[bytes]] = []
        self._charged: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, nodes: Sequence[Node], script: str, group: str) -> None:
        """Start a loop in these nodes, unless it is already running. With `group`, that cgroup in each node is charged for its CPU."""
        if self.pids(name):
            return
        for node in nodes:
            argv = node.command_in_node(["sh", "-c", f"read -r _; {script}", name])
            started = subprocess.Popen(
                argv, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True
            )
            self._started.append(started)
            if group:
                self._charged.append(started)
                _move_loop_to_cgroup(name, started.pid, node, group)
            if started.stdin:
                started.stdin.close()  # This lets the shell continue after `read`.

    def pids(self, name: str) -> list[int]:
        """Return the running processes of a loop."""
        self._started = [shell for shell in self._started if shell.poll() is None]
        return [process.pid for process in find_by_session(loop_shells(name).values())]

    def charged_pids(self) -> set[int]:
        """Return the processes of this session's loops whose CPU is charged to a node."""
        return {pid for shell in self._charged if shell.poll() is None for pid in process_tree(shell.pid)}

    def end(self, name: str) -> list[int]:
        """End a loop on all nodes, and return the pids that are left after `START_STOP_TIMEOUT_S`."""
        sessions: set[int] = set()

        def find() -> list[Process]:
            sessions.update(loop_shells(name).values())
            return find_by_session(sessions)

        return [process.pid for process in kill_all(find, START_STOP_TIMEOUT_S)]


def _move_loop_to_cgroup(name: str, pid: int, node: Node, group: str) -> None:
    """Move a loop into its cgroup while it waits for input, so that its children inherit the cgroup.

    The loop must not wait by SIGSTOP, because `nsenter` would then stop for good and never reap the shell.
    """
    until_s = time.monotonic() + START_STOP_TIMEOUT_S
    while not (waiting := [shell for shell, session in loop_shells(name).items() if session == pid]):
        if time.monotonic() >= until_s:
            raise CommandFailed(f"start {name}", "its shell does not start")
        time.sleep(POLL_INTERVAL_S)
    for process in waiting:
        node.move_to_cgroup(process, group)
