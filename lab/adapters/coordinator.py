"""Connects to the coordinator on an existing cluster, and to programs in the lab's other pods.

The coordinator (`lab.agent.coordinator`) passes commands on to the agent of each node. Every
connection is a `kubectl exec`, so the lab opens no port to other users on either side. A program in
a pod gets heartbeats, from which it can tell that the lab is still there.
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
from lab.agent.protocol import COMMAND_KEY

COORDINATOR_DEPLOYMENT = "deployment/coordinator"
HEARTBEAT_INTERVAL_S = 2.0
"""The node agents and the load generators stop after 10 s without a heartbeat."""
RESPONSE_TIMEOUT_S = 20.0
"""The coordinator answers each heartbeat. After this much silence, the agents have already dropped
the session."""
_RELAY_COMMAND = ("python3", "-S", "-m", "agent.coordinator", "relay")
_READ_BYTES_MAX = 1024 * 1024


def kubectl_exec_command(context: Context, pod: str, argv: Sequence[str]) -> list[str]:
    """Return the command that runs a program in one of the lab's pods, with its input attached."""
    return context.kubectl("exec", "--namespace", NAMESPACE, "--stdin", pod, "--", *argv)


def start_with_heartbeat(
    context: Context, pod: str, argv: Sequence[str], errors: Path
) -> ChildProcess:
    """Start a program in one of the lab's pods, and keep sending it the heartbeat line `{}`."""
    program = ChildProcess(kubectl_exec_command(context, pod, argv), env=context.env, errors=errors)

    def send_heartbeats() -> None:
        while program.code is None:
            program.send(b"{}\n")
            threading.Event().wait(HEARTBEAT_INTERVAL_S)

    threading.Thread(target=send_heartbeats, name=f"heartbeat {pod}", daemon=True).start()
    return program


class CoordinatorClient:
    """Sends commands to the node agents of an existing cluster.

    The class is thread-safe. It connects on first use, and again after the connection has ended.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._session: _RelaySession | None = None

    def send_all(self, commands: Mapping[str, Mapping[str, Any]], within_s: float) -> list[Any]:
        """Send each node its command in parallel, and return the answers in the same order.

        Raises:
            Unavailable: a command failed or timed out. The other commands were still sent.
        """
        client = self._connected_client()
        replies = {}
        for node, command in commands.items():
            replies[node] = client.submit({"to": node, **command})
        wait(replies.values(), within_s)

        # Only a reply that is still pending can be cancelled.
        silent_nodes = [node for node, reply in replies.items() if reply.cancel()]
        if silent_nodes:
            node = silent_nodes[0]
            raise timeout_error(commands[node][COMMAND_KEY], within_s, node)
        return [reply.result() for reply in replies.values()]

    def close(self) -> None:
        """End the session, which makes the agents undo all open faults."""
        with self._lock:
            if self._session:
                self._session.close()
            self._session = None

    def _connected_client(self) -> RpcClient:
        with self._lock:
            if self._session is None or self._session.client.closed:
                self._session = _RelaySession(self._context)
            return self._session.client


class _RelaySession:
    """Runs the relay in the coordinator's pod, and passes its output to `client` in a thread."""

    def __init__(self, context: Context) -> None:
        self._log = context.state / "kubectl.log"
        self._relay = start_with_heartbeat(
            context, COORDINATOR_DEPLOYMENT, _RELAY_COMMAND, errors=self._log
        )
        self.client = RpcClient(self._relay.send)
        threading.Thread(target=self._read_replies, name="coordinator", daemon=True).start()

    def close(self) -> None:
        self._relay.close_stdin_and_wait(HEARTBEAT_INTERVAL_S)
        self._relay.end(HEARTBEAT_INTERVAL_S)

    def _read_replies(self) -> None:
        """Read until the relay exits or falls silent, and then fail the pending requests."""
        with self._relay.output as output, contextlib.suppress(OSError, ValueError):
            while select([output], [], [], RESPONSE_TIMEOUT_S)[0]:
                received = os.read(output.fileno(), _READ_BYTES_MAX)
                if not received:
                    break
                self.client.feed(received)

        self.client.end(self._last_kubectl_error())
        self._relay.end(HEARTBEAT_INTERVAL_S)

    def _last_kubectl_error(self) -> str:
        if not self._log.exists():
            return ""
        lines = shell.read_log_tail(self._log).splitlines()
        return lines[-1] if lines else "no answer"
