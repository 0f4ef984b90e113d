"""Starts and steers the stand-in for the rest of the gossip pool (`lab.workload.pool`).

The stand-in runs in the node agent's container, so no node's CPU cap counts it. It uses the network
and the address of the core node, which every pod can reach. So it changes nothing that would have
to be undone, and it ends with its session.
"""

import json
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import msgpack

from lab.adapters.agent_container import PYTHON_COMMAND, ProgramSession, packed_code
from lab.adapters.docker import Docker
from lab.agent.protocol import COMMAND_KEY, REPLY_TIMEOUT_S


@dataclass(frozen=True, slots=True)
class StandInCounts:
    """Holds what the stand-in has done and used since its start."""

    came: int
    died: int
    suspects: int
    joins: int
    push_pulls_started: int
    push_pulls_answered: int
    passed_on: int
    unreadable: int
    cpu_s: float
    memory_bytes: int


def packed_stand_in_code() -> bytes:
    """Return the program with msgpack's pure Python, which runs on any engine's machine."""
    program = Path(__file__).parents[1] / "workload" / "pool"
    return packed_code(program, Path(msgpack.__file__).parent)


class PoolStandIn:
    """Runs the stand-in from the first request until `close`.

    The methods are thread-safe, and raise `Unavailable`. A stand-in that has ended is not started
    again, because it would announce the same members once more.

    Args:
        node: the container whose network the stand-in uses.
        address: that node's address, which is the only one that the stand-in announces.
        settings: the experiment's `seed`, and the fields of its `rest_of_pool`.
    """

    def __init__(
        self, docker: Docker, node: str, address: str, settings: Mapping[str, Any]
    ) -> None:
        in_network = ["nsenter", f"--target={docker.inspect(node)['State']['Pid']}", "--net", "--"]
        argv = [*in_network, *PYTHON_COMMAND, json.dumps({"address": address, **settings})]
        self._start = partial(ProgramSession, docker, argv, packed_stand_in_code())
        self._lock = threading.Lock()
        self._session: ProgramSession | None = None

    def steer(
        self, waiting_share: float, servers: Sequence[str], agents: Sequence[str]
    ) -> StandInCounts:
        """Set the share of the pods that wait to start, and the real members' addresses."""
        steering = {"waiting_share": waiting_share, "servers": servers, "agents": agents}
        return self._ask(steering=steering)

    def counts(self) -> StandInCounts:
        return self._ask()

    def close(self) -> None:
        self._started_session().close()

    def _ask(self, **fields: Any) -> StandInCounts:
        request = {COMMAND_KEY: "the stand-in for the gossip pool", **fields}
        return StandInCounts(**self._started_session().send_and_wait(request, REPLY_TIMEOUT_S))

    def _started_session(self) -> ProgramSession:
        with self._lock:
            if self._session is None:
                self._session = self._start()
            return self._session
