"""Connects to the coordinator on an existing cluster (`lab.agent.coordinator`), and to programs in the lab's other pods.

Every connection is a `kubectl exec`, so the lab opens no port to other users on either side.
"""

import contextlib
import os
import threading
from collections.abc import Mapping, Sequence
from concurrent.futures import wait
from pathlib import Path
from select import select
from typing import Any

from lab.adapters import shell
from lab.adapters.child_process import ChildProcess
from lab.adapters.kube import NAMESPACE
from lab.adapters.kubeconfig import Context
from lab.adapters.rpc_client import RpcClient, timeout_error

COORDINATOR_DEPLOYMENT = "deployment/coordinator"
HEARTBEAT_INTERVAL_S = 2.0
"""The node agents and the load generators stop after 10 s without a heartbeat."""
RESPONSE_TIMEOUT_S = 20.0
"""The coordinator answers each heartbeat. After this much silence, the agents have already dropped the session."""


def kubectl_exec_command(context: Context, pod: str, argv: Sequence[str]) -> list[str]:
    """Return the command that runs a program in one of the lab's pods, attached to standard input and output."""
    return context.kubectl("exec", "--namespace", NAMESPACE, "--stdin", pod, "--", *argv)


def start_with_heartbeat(context: Context, pod: str, argv: Sequence[str], errors: Path) -> ChildProcess:
    """Start a program in one of the lab's pods, and send it the heartbeat line `{}` until the program or the lab exits."""
    program = ChildProcess(kubectl_exec_command(context, pod, argv), env=context.env, errors=errors)

    def send_heartbeats() -> None:
        while program.code is None:
            program.send(b"{}\n")
            threading.Event().wait(HEARTBEAT_INTERVAL_S)

    threading.Thread(target=send_heartbeats, name=f"heartbeat {pod}", daemon=True).start()
    return program


class Coordinator:
    """Sends commands to the node agents. It is thread-safe, connects on first use, and reconnects after the connection has ended."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._session: tuple[ChildProcess, RpcClient] | None = None

    def send_all(self, commands: Mapping[str, Mapping[str, Any]], within_s: float) -> list[Any]:
        """Send each node its command in parallel, and return the results in the same sequence.

        Raises:
            Unavailable: a command failed or timed out. The other commands were still sent.
        """
        client = self._connected_client()
        answers = {node: client.submit({"to": node, **command}) for node, command in commands.items()}
        wait(answers.values(), within_s)
        if timed_out := [node for node, answer in answers.items() if answer.cancel()]:
            raise timeout_error(commands[timed_out[0]]["order"], within_s, timed_out[0])
        return [answer.result() for answer in answers.values()]

    def close(self) -> None:
        """End the session, which makes the agents undo all open faults."""
        with self._lock:
            if self._session:
                self._session[0].close_stdin_and_wait(HEARTBEAT_INTERVAL_S)
                self._session[0].end(HEARTBEAT_INTERVAL_S)
            self._session = None

    def _connected_client(self) -> RpcClient:
        with self._lock:
            if self._session is None or self._session[1].closed:
                log = self._context.state / "kubectl.log"
                relay = start_with_heartbeat(
                    self._context, COORDINATOR_DEPLOYMENT, ["python3", "-S", "-m", "agent.coordinator", "relay"], log
                )
                self._session = relay, RpcClient(relay.send)
                threading.Thread(target=_read_responses, args=(*self._session, log), name="coordinator", daemon=True).start()
            return self._session[1]


def _read_responses(relay: ChildProcess, client: RpcClient, log: Path) -> None:
    with relay.output, contextlib.suppress(OSError, ValueError):
        while select([relay.output], [], [], RESPONSE_TIMEOUT_S)[0] and (received := os.read(relay.output.fileno(), 1 << 20)):
            client.feed(received)
    client.end((shell.read_log_tail(log).splitlines() or ["no answer"])[-1] if log.exists() else "")
    relay.end(HEARTBEAT_INTERVAL_S)
