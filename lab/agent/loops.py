"""Runs *loops*, the background shell scripts that faults keep running in nodes until they heal.

A loop is a child of the agent, so it does not use a node's CPU quota unless it is *charged* to a
cgroup of that node. Its shell has the loop's name as the last argument, so any agent process can
find and end the loop, also after the one that started it has died. A *session* here is a Unix
session: each shell gets a new one, which its children share.
"""

import subprocess
import time
from collections.abc import Sequence
from subprocess import DEVNULL, PIPE

from .failure import CommandFailed
from .nodes import Node
from .processes import (
    POLL_INTERVAL_S,
    Process,
    find_by_session,
    kill_all,
    loop_shells,
    process_tree,
)

START_STOP_TIMEOUT_S = 8.0
"""A killed process outside its node's quota exits within milliseconds, and healing a fault may take
10 s in all."""


class Loops:
    """Starts, finds and ends the loops on this machine, and reaps those that it has started."""

    def __init__(self) -> None:
        self._started: list[subprocess.Popen[bytes]] = []
        self._charged: list[subprocess.Popen[bytes]] = []

    def start(self, name: str, nodes: Sequence[Node], script: str, group: str) -> None:
        """Start a loop in each of these nodes, unless a loop with this name is running.

        With a `group`, that cgroup in each node is charged for the loop's CPU.
        """
        if self.pids(name):
            return

        for node in nodes:
            # The shell first waits in `read`, so that it can be moved to the cgroup before it has
            # children. After a SIGSTOP, `nsenter` would stop for good, and never reap the shell.
            argv = node.command_in_node(["sh", "-c", f"read -r _; {script}", name])
            child = subprocess.Popen(
                argv, stdin=PIPE, stdout=DEVNULL, stderr=DEVNULL, start_new_session=True
            )
            self._started.append(child)

            if group:
                self._charged.append(child)
                for pid in _await_shells(name, session_id=child.pid):
                    node.move_to_cgroup(pid, group)

            if child.stdin:
                child.stdin.close()  # This ends the wait in `read`.

    def pids(self, name: str) -> list[int]:
        """Reap the children that have exited, and return the running processes of a loop."""
        self._started = [child for child in self._started if child.poll() is None]

        session_ids = loop_shells(name).values()
        return [process.pid for process in find_by_session(session_ids)]

    def charged_pids(self) -> set[int]:
        """Return the processes of the charged loops that this object has started."""
        pids: set[int] = set()
        for child in self._charged:
            if child.poll() is None:
                pids.update(process_tree(child.pid))
        return pids

    def end(self, name: str) -> list[int]:
        """End a loop on all nodes, and return the pids that outlive `START_STOP_TIMEOUT_S`."""
        # Once a shell is dead, only its session id leads to its children. So the ids are kept.
        session_ids: set[int] = set()

        def find_processes() -> list[Process]:
            session_ids.update(loop_shells(name).values())
            return find_by_session(session_ids)

        survivors = kill_all(find_processes, START_STOP_TIMEOUT_S)
        return [process.pid for process in survivors]


def _await_shells(name: str, session_id: int) -> list[int]:
    """Wait until a new loop has shells in this session, and return their pids."""
    deadline_s = time.monotonic() + START_STOP_TIMEOUT_S
    while True:
        pids = [pid for pid, session in loop_shells(name).items() if session == session_id]
        if pids:
            return pids
        if time.monotonic() >= deadline_s:
            raise CommandFailed(f"start {name}", "its shell does not start")
        time.sleep(POLL_INTERVAL_S)
