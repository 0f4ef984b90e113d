"""Connects to the node agent (`lab.agent`), which runs in a container next to kind's nodes.

Each process of the lab has its own session in that container (`lab.adapters.agent_container`). When
the process ends for any reason, the agent undoes the faults that the process has injected.
"""

import threading
from pathlib import Path
from typing import Any
from uuid import uuid4

from lab.adapters.agent_container import PYTHON_COMMAND, ProgramSession, packed_code
from lab.adapters.docker import Docker
from lab.agent.protocol import COMMAND_KEY, REPLY_TIMEOUT_S

SESSION_COMMAND = (*PYTHON_COMMAND, uuid4().hex)
"""The last argument identifies this process, whose sessions share the lock and the undo files."""


def packed_agent_code() -> bytes:
    """Return `lab.agent` as the first line of a session's input."""
    return packed_code(Path(__file__).parents[1] / "agent")


class NodeAgent:
    """Implements a thread-safe `Transport` to the agent of one Docker daemon.

    The first command starts the container and the session. A session that has ended is replaced.
    """

    def __init__(self, docker: Docker) -> None:
        self._docker = docker
        self._lock = threading.Lock()
        self._session: ProgramSession | None = None

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        with self._lock:
            if self._session is None or self._session.client.closed:
                self._session = ProgramSession(self._docker, SESSION_COMMAND, packed_agent_code())
            session = self._session
        return session.send_and_wait({COMMAND_KEY: command, **params}, within_s)

    def close(self) -> None:
        """End the session, which makes the agent undo all open faults."""
        with self._lock:
            if self._session is not None:
                self._session.close()
            self._session = None
