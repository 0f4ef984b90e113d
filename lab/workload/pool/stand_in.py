"""Does on the network what the thousands of other agents of a large pool would do.

1. It gossips to every real member that a member has come, is suspected, and has died.
2. A share of the members also joins at each server, which then sends its whole list.
3. It passes gossip on. A real member gossips to random members that it lists as alive. If most of
   those are gone, its news would never reach the few other real members, whereas in a large pool it
   reaches many. All stale members have the stand-in's address, so their packets arrive here, and a
   share of them goes on to the real members, unchanged.
4. It exchanges whole lists with the real members, which repairs lost gossip (`push_pull`).

It contacts only the addresses of the last `steer`, and answers no probe.
"""

import contextlib
import resource
import socket
import threading
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from . import messages
from .members import Members
from .push_pull import PushPull

GOSSIP_INTERVAL_S = 0.2
"""This is memberlist's interval on a LAN."""
OPEN_JOINS_MAX = 64
"""At most this many joins wait for one server. Consul 1.2.2 accepts any number, and keeps a copy of
its list for each, until it is killed for its memory. Later versions accept 128."""
JOIN_TIMEOUT_S = 120.0
"""A join waits this long for a slow server, because giving up would free no memory there."""
_RECEIVE_BYTES = 65_536


@dataclass(frozen=True, slots=True)
class _Steering:
    waiting_share: float = 0.0
    servers: Sequence[str] = ()
    real_members: Sequence[str] = ()


class StandIn:
    """Listens on the gossip port of `address`, and runs in threads that end with the process."""

    def __init__(
        self,
        address: str,
        members: Members,
        push_pull: PushPull,
        join_share: float,
        pass_on_share: float,
    ) -> None:
        self._address = address
        self._members = members
        self._push_pull = push_pull
        self._join_share = join_share
        self._pass_on_share = pass_on_share

        self._steering = _Steering()  # It is replaced as a whole, because all threads read it.
        self._suspects = 0
        self._joining_members = 0
        self._joins = 0
        self._join_slots: dict[str, threading.Semaphore] = defaultdict(
            lambda: threading.Semaphore(OPEN_JOINS_MAX)
        )
        self._gossip_packets = 0
        self._passed_on = 0
        self._unreadable = 0

        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((address, messages.GOSSIP_PORT))

    def start(self) -> None:
        for work in (self._gossip_forever, self._pass_on_forever, self._push_pull.answer_forever):
            threading.Thread(target=work, daemon=True).start()

    def steer(self, waiting_share: float, servers: Sequence[str], agents: Sequence[str]) -> None:
        """Take the share of the pods that wait to start, and the real members' addresses."""
        self._steering = _Steering(waiting_share, servers, [*servers, *agents])

    def counts(self) -> dict[str, float]:
        """Return the fields of `lab.adapters.pool_stand_in.StandInCounts`."""
        died = self._members.died  # It is read first, so that it is never above `came`.
        return {
            "came": self._members.came,
            "died": died,
            "suspects": self._suspects,
            "joins": self._joins,
            "push_pulls_started": self._push_pull.started,
            "push_pulls_answered": self._push_pull.answered,
            "passed_on": self._passed_on,
            "unreadable": self._unreadable,
            "cpu_s": time.process_time(),
            "memory_bytes": 1024 * resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
        }

    # Announcing members

    def _gossip_forever(self) -> None:
        last_s = time.monotonic()
        while True:
            time.sleep(GOSSIP_INTERVAL_S)
            now_s = time.monotonic()
            self._gossip(elapsed_s=now_s - last_s)
            last_s = now_s

    def _gossip(self, elapsed_s: float) -> None:
        steering = self._steering
        news = self._members.advance(elapsed_s, steering.waiting_share)

        alive = [messages.alive(number, self._address) for number in news.arrivals]
        suspects = [messages.suspect(number) for number in news.suspects]
        dead = [messages.dead(number) for number in news.deaths]
        for packet in messages.compound_packets([*alive, *suspects, *dead]):
            for real_member in steering.real_members:
                self._send(packet, real_member)
        self._suspects += len(suspects)

        for number in news.arrivals:
            if self._joining_members < int((number + 1) * self._join_share):
                self._joining_members += 1
                self._start_joins(number, steering.servers)

        self._push_pull.advance(elapsed_s, steering.real_members)

    def _start_joins(self, number: int, servers: Sequence[str]) -> None:
        for server in servers:
            if self._join_slots[server].acquire(blocking=False):
                self._joins += 1
                threading.Thread(target=self._join, args=(number, server), daemon=True).start()

    def _join(self, number: int, server: str) -> None:
        """Join at a server, and read its list to the end, because only then does it merge ours."""
        target = (server, messages.GOSSIP_PORT)
        # A server that restarts, or has a key, refuses the join. A real agent would fail too.
        with contextlib.suppress(OSError), socket.create_connection(target, JOIN_TIMEOUT_S) as tcp:
            tcp.sendall(messages.join(number, self._address))
            while tcp.recv(_RECEIVE_BYTES):
                pass
        self._join_slots[server].release()

    # Passing gossip on

    def _pass_on_forever(self) -> None:
        while True:
            packet, (sender, _) = self._socket.recvfrom(_RECEIVE_BYTES)
            try:
                if messages.carries_gossip(packet):
                    self._pass_on_if_due(packet, sender)
            except messages.Unreadable:
                self._unreadable += 1

    def _pass_on_if_due(self, packet: bytes, sender: str) -> None:
        """Pass on the set share of the packets, to the other real members in turn."""
        others = [address for address in self._steering.real_members if address != sender]
        if not others:
            return

        self._gossip_packets += 1
        if self._passed_on < int(self._gossip_packets * self._pass_on_share):
            self._send(packet, others[self._passed_on % len(others)])
            self._passed_on += 1

    def _send(self, packet: bytes, real_member: str) -> None:
        with contextlib.suppress(OSError):  # Its pod may have ended, or its node may be cut off.
            self._socket.sendto(packet, (real_member, messages.GOSSIP_PORT))
