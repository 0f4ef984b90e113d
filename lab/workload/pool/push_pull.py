"""Exchanges whole lists between the lasting members of the pool and the real members.

This *push/pull* is how memberlist repairs lost gossip. A real member that still lists a stale
member as alive suspects it after one exchange, and declares it dead when that suspicion times out.

Each member starts one exchange per interval, with a random member that it lists as alive. So each
member is also chosen about once per interval, however large the pool is.

The real member's list is read and dropped, because it has no news for a member that heard all.
"""

import contextlib
import random
import socket
import threading
from collections.abc import Iterator, Sequence

from . import messages
from .members import MemberList, Members
from .messages import State

TIMEOUT_S = 10.0
"""This is memberlist's time-out for TCP on a LAN."""
_MEMBERS_PER_WRITE = 1000
"""A list is sent in parts, because a whole copy for each open exchange would take 10 MB."""
_RECEIVE_BYTES = 65_536


class PushPull:
    """Starts and answers exchanges, each in a thread of its own.

    Args:
        interval_s: memberlist's interval in a small pool, or 0 for no exchanges.
        answer_share: the share of the real members' attempts that reach a living member. An attempt
            does not name the member that it is meant for, and all have the same address.
    """

    def __init__(
        self,
        address: str,
        members: Members,
        interval_s: float,
        answer_share: float,
        chance: random.Random,
    ) -> None:
        self.started = 0
        self.answered = 0

        self._address = address
        self._members = members
        self._interval_s = interval_s
        self._answer_share = answer_share if interval_s else 0.0
        self._chance = chance

        self._due = 0.0  # This is `started` with its fraction.
        self._entries: list[bytes] = []  # Packing them for each exchange would take seconds.
        self._list = MemberList(range(0), range(0), range(0))
        self._listener = socket.create_server((address, messages.GOSSIP_PORT))

    def advance(self, elapsed_s: float, real_members: Sequence[str]) -> None:
        """Take over the latest news of the members, and start the exchanges that are due."""
        new_members = range(len(self._entries), self._members.came)
        self._entries += [messages.list_entry(number, self._address) for number in new_members]
        # The next exchange is with a random lasting member. Other threads read only this list.
        self._list = self._members.list_of_lasting_member(round_share=self._chance.random())
        if not (self._interval_s and self._entries and real_members):
            return

        scaled_interval_s = self._interval_s * self._members.push_pull_scale()
        self._due += len(real_members) * elapsed_s / scaled_interval_s
        while self.started < int(self._due):
            self.started += 1
            real_member = self._chance.choice(real_members)
            threading.Thread(target=self._start, args=(real_member,), daemon=True).start()

    def answer_forever(self) -> None:
        while True:
            tcp, _ = self._listener.accept()
            threading.Thread(target=self._answer, args=(tcp,), daemon=True).start()

    def _start(self, real_member: str) -> None:
        """Send a list, and read the member's to the end, because only then does it merge ours."""
        target = (real_member, messages.GOSSIP_PORT)
        # A member that has ended, is starved or has a key fails, as it would with a real agent.
        with contextlib.suppress(OSError), socket.create_connection(target, TIMEOUT_S) as tcp:
            self._send_list(tcp)
            while tcp.recv(_RECEIVE_BYTES):
                pass

    def _answer(self, tcp: socket.socket) -> None:
        with tcp, contextlib.suppress(OSError, messages.Unreadable):
            tcp.settimeout(TIMEOUT_S)
            with tcp.makefile("rb", buffering=0) as stream:
                is_push_pull = messages.reads_push_pull(stream)

            if is_push_pull and self._chance.random() < self._answer_share:
                self.answered += 1
                self._send_list(tcp)

    def _send_list(self, tcp: socket.socket) -> None:
        for part in self._list_parts(self._list):
            tcp.sendall(part)

    def _list_parts(self, listed: MemberList) -> Iterator[bytes]:
        yield messages.list_header(listed.length, is_join=False)

        numbers_by_state = {
            State.ALIVE: listed.alive,
            State.SUSPECT: listed.suspected,
            State.DEAD: listed.dead,
        }
        for state, numbers in numbers_by_state.items():
            for first in numbers[::_MEMBERS_PER_WRITE]:
                end = min(first + _MEMBERS_PER_WRITE, numbers.stop)
                yield messages.with_state(self._entries[first:end], state)
