"""Registers the pod in Consul as one of WORKLOADS services, which are named workload-a, workload-b
and so on.

Each pod stands for one workload, but the pods of a Deployment have no identity of their own. So
each name has a lock in Consul, and a pod registers the name whose lock it holds. Consul deletes the
lock when the pod's agent leaves or fails, and the replacement takes it. In a rolling update, the
old pod frees the name before it ends, so that the service always has an instance. The names differ
in their first letter after the prefix, so that up to 26 of them share one branch of Consul's index
(lab/sim/chain/workloads.py). Source: Consul's documentation, "Sessions".
"""

import contextlib
import json
import os
import socket
import threading
import time
from typing import Any

AGENT = ("127.0.0.1", int(os.environ.get("CONSUL_PORT", "8500")))
LOCKS = "/v1/kv/workloads/"
SERVICE_ID = "workload"
WAIT_S = 600
"""This is the longest wait that Consul allows for a blocking query."""
RESPONSE_TIMEOUT_S = 1.1 * WAIT_S
"""Consul adds up to a sixteenth to the wait."""
RETRY_DELAY_S = 1.0


def request(method: str, path: str, body: object = None) -> tuple[Any, int]:
    """Return the JSON answer of the pod's agent, which is None for status 404, and its index.

    Raises OSError or ValueError.

    This uses a plain socket, because importing http.client would double the CPU time of the app's
    start.
    """
    payload = b"" if body is None else json.dumps(body).encode()
    with (
        socket.create_connection(AGENT, RESPONSE_TIMEOUT_S) as connection,
        connection.makefile("rb") as response,
    ):
        connection.sendall(
            f"{method} {path} HTTP/1.0\r\nContent-Length: {len(payload)}\r\n\r\n".encode() + payload
        )
        head, _, content = response.read().partition(b"\r\n\r\n")
    _, status, *words = head.lower().split()
    if status not in (b"200", b"404"):
        raise ConnectionError(content[:200])
    index = int(words[words.index(b"x-consul-index:") + 1]) if b"x-consul-index:" in words else 0
    return json.loads(content) if status == b"200" and content else None, index


class Registration:
    """Keeps the pod registered under a name that no other pod has.

    The session and the name outlive an error, because a request without an answer may still have
    taken the lock.
    """

    def __init__(self, workloads: int, port: int) -> None:
        self.names = [
            f"workload-{chr(ord('a') + number % 26)}{number // 26 or ''}"
            for number in range(workloads)
        ]
        self.port = port
        self.session = self.name = self.registered = ""
        self.is_replaced = False
        self._handover: threading.Thread | None = None

    def run(self) -> None:
        """Run until the pod retires.

        Errors are expected while the agent starts, and while Consul is overloaded.
        """
        while self._handover is None:
            try:
                self.step()
            except (OSError, ValueError):
                time.sleep(RETRY_DELAY_S)

    def step(self) -> None:
        """Hold the current name until its lock is lost, or else choose another one."""
        if not self.session or not request("GET", f"/v1/session/info/{self.session}")[0]:
            self.session = request(
                "PUT", "/v1/session/create", {"Behavior": "delete", "LockDelay": "0s"}
            )[0]["ID"]
        if self.name and request("PUT", f"{LOCKS}{self.name}?acquire={self.session}")[0]:
            self._register(self.name)
            self._wait_until_lock_is_lost()
        else:
            self._register("")
            self.name = self._wait_for_free_name()

    def retire(self) -> bool:
        """Hand the name over in the background, again if that failed, and return whether it is
        done.
        """
        if not self.is_replaced and not (self._handover and self._handover.is_alive()):
            self._handover = threading.Thread(target=self.hand_over, daemon=True)
            self._handover.start()
        return self.is_replaced

    def hand_over(self) -> None:
        """Free the name, stay registered, and wait until the service has a second instance."""
        with contextlib.suppress(OSError, ValueError):
            if self.session:
                request("PUT", f"/v1/session/destroy/{self.session}")
            instances, index = [], 0
            while self.registered and len(instances or ()) < 2:
                instances, index = request(
                    "GET", f"/v1/catalog/service/{self.registered}?index={index}&wait={WAIT_S}s"
                )
            self.is_replaced = True

    def _register(self, name: str) -> None:
        if name and name != self.registered:
            check = {
                "HTTP": f"http://127.0.0.1:{self.port}/healthz",
                "Interval": "10s",
                "Timeout": "5s",
                "Status": "passing",
            }
            request(
                "PUT",
                "/v1/agent/service/register",
                {"ID": SERVICE_ID, "Name": name, "Port": self.port, "Check": check},
            )
        elif self.registered and not name:
            request("PUT", f"/v1/agent/service/deregister/{SERVICE_ID}")
        self.registered = name

    def _wait_until_lock_is_lost(self) -> None:
        index = 0
        while True:
            entries, index = request("GET", f"{LOCKS}{self.name}?index={index}&wait={WAIT_S}s")
            if not entries or entries[0].get("Session") != self.session:
                return

    def _wait_for_free_name(self) -> str:
        """Choose at random, so that pods that start together seldom want the same name."""
        index = 0
        while True:
            keys, index = request("GET", f"{LOCKS}?keys&index={index}&wait={WAIT_S}s")
            taken = {key.rpartition("/")[2] for key in keys or ()}
            if free := [name for name in self.names if name not in taken]:
                return free[int.from_bytes(os.urandom(4)) % len(free)]
