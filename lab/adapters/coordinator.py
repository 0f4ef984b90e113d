"""The connection to the coordinator on a team's cluster (`lab.agent.coordinator`), and to programs in the lab's other pods.

All of them are a `kubectl exec`, so no port is open to others, here or there.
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
from lab.adapters.rpc_client import RpcClient, late

COORDINATOR = "deployment/coordinator"
GREET_EVERY_S = 2.0
"""Agents and load stop after 10 s without a greeting."""
SILENCE_S = 20.0
"""The coordinator answers each greeting. Chosen: by then the agents have given up on this connection."""


def in_pod(context: Context, pod: str, argv: Sequence[str]) -> list[str]:
    """The command that runs a program in a pod of the lab, joined to our standard input and output."""
    return context.kubectl("exec", "--namespace", NAMESPACE, "--stdin", pod, "--", *argv)


def greeted(context: Context, pod: str, argv: Sequence[str], errors: Path) -> ChildProcess:
    """Start a program in a pod of the lab, and send it a line `{}` now and then, for as long as both of us run."""
    program = ChildProcess(in_pod(context, pod, argv), env=context.env, errors=errors)

    def greet() -> None:
        while program.code is None:
            program.send(b"{}\n")
            threading.Event().wait(GREET_EVERY_S)

    threading.Thread(target=greet, name=f"greet {pod}", daemon=True).start()
    return program


class Coordinator:
    """Gives orders to the agents. Thread-safe. Connects when first asked, and again after the connection has ended."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._open: tuple[ChildProcess, RpcClient] | None = None

    def ask(self, orders: Mapping[str, Mapping[str, Any]], within_s: float) -> list[Any]:
        """Give each of these nodes its order, all at once; returns the answers in the same order.

        Raises:
            Unavailable: one was not carried out, or not answered in time. The others were sent all the same.
        """
        talk = self._talk()
        answers = {node: talk.begin({"to": node, **order}) for node, order in orders.items()}
        wait(answers.values(), within_s)
        if silent := [node for node, answer in answers.items() if answer.cancel()]:
            raise late(orders[silent[0]]["order"], within_s, silent[0])
        return [answer.result() for answer in answers.values()]

    def close(self) -> None:
        """End the session; the agents undo what is still open."""
        with self._lock:
            if self._open:
                self._open[0].release(GREET_EVERY_S)
                self._open[0].end(GREET_EVERY_S)
            self._open = None

    def _talk(self) -> RpcClient:
        with self._lock:
            if self._open is None or self._open[1].over:
                log = self._context.state / "kubectl.log"
                relay = greeted(self._context, COORDINATOR, ["python3", "-S", "-m", "agent.coordinator", "relay"], log)
                self._open = relay, RpcClient(relay.send)
                threading.Thread(target=_listen, args=(*self._open, log), name="coordinator", daemon=True).start()
            return self._open[1]


def _listen(relay: ChildProcess, talk: RpcClient, log: Path) -> None:
    with relay.output, contextlib.suppress(OSError, ValueError):
        while select([relay.output], [], [], SILENCE_S)[0] and (received := os.read(relay.output.fileno(), 1 << 20)):
            talk.hear(received)
    talk.end((shell.tail(log).splitlines() or ["no answer"])[-1] if log.exists() else "")
    relay.end(GREET_EVERY_S)
