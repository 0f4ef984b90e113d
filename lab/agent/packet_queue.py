"""Holds the packets of one netfilter queue for a while, or drops them. It needs no netem, and copies nothing of a packet but its id.

`lab.agent.delays` runs this file as a program in a node's network namespace. It answers each line of input with its counters, and exits
when the input ends. The queue's rules have `--queue-bypass`, so packets flow again as soon as it is gone.
"""

import json
import os
import random
import select
import socket
import struct
import sys
import time
from collections import deque

AF_NETLINK, NETLINK_NETFILTER, QUEUE_SUBSYSTEM, SO_RCVBUFFORCE, SOL_NETLINK, NETLINK_NO_ENOBUFS = 16, 12, 3, 33, 270, 5
PACKET, VERDICT, CONFIG, VERDICT_BATCH, ERROR = 0, 1, 2, 3, 2
DROP, ACCEPT, REQUEST, ACKNOWLEDGE = 0, 1, 1, 4
"""These numbers are those of linux/socket.h, linux/netlink.h and linux/netfilter/nfnetlink_queue.h."""
PACKET_ID_OFFSET = 24
HELD_PACKETS_MAX = 20_000
"""Further packets pass at once, and are counted. Each held packet occupies the kernel's memory."""
RECEIVE_BUFFER_BYTES = 1 << 24
JITTER_PERIOD_S_MIN, JITTER_PERIOD_FACTOR = 0.1, 5
"""The delay changes at most this often, and stays for this multiple of the jitter. Packets keep their order, so a delay that changed with
each of them would soon be the longest one for all."""


class KernelQueue:
    """Receives the ids of queued packets, and sends the verdicts on them.

    Raises:
        OSError: the kernel has no such queues, or another program has this one.
    """

    def __init__(self, number: int) -> None:
        self._number = number
        self.socket = socket.socket(AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, RECEIVE_BUFFER_BYTES)
        self.socket.setsockopt(SOL_NETLINK, NETLINK_NO_ENOBUFS, 1)
        bind, only_metadata, length = struct.pack("!BxH", 1, 0), struct.pack("!IB", 0, 1), struct.pack("!I", 2**20)
        flags = struct.pack("!I", 1 | 4)  # Accept a packet that does not fit, and do not split large ones.
        self._send(CONFIG, {1: bind, 2: only_metadata, 3: length, 4: flags, 5: flags}, REQUEST | ACKNOWLEDGE)
        reply = self.socket.recv(4096)
        if struct.unpack_from("=H", reply, 4)[0] == ERROR and (code := -struct.unpack_from("=i", reply, 16)[0]):
            raise OSError(code, os.strerror(code))

    def receive(self) -> int | None:
        """Return the id of the next packet, or None for any other message."""
        message = self.socket.recv(4096)
        is_packet = struct.unpack_from("=H", message, 4)[0] == QUEUE_SUBSYSTEM << 8 | PACKET
        return struct.unpack_from("!I", message, PACKET_ID_OFFSET)[0] if is_packet else None

    def decide(self, verdict: int, packet: int, *, and_earlier: bool = False) -> None:
        """Accept or drop a packet, and perhaps all that were queued before it."""
        self._send(VERDICT_BATCH if and_earlier else VERDICT, {2: struct.pack("!II", verdict, packet)}, REQUEST)

    def _send(self, kind: int, attributes: dict[int, bytes], flags: int) -> None:
        body = struct.pack("!BBH", 0, 0, self._number)
        for name, value in attributes.items():
            body += struct.pack("=HH", 4 + len(value), name) + value + bytes(-len(value) % 4)
        self.socket.send(struct.pack("=IHHII", 16 + len(body), QUEUE_SUBSYSTEM << 8 | kind, flags, 0, 0) + body)


class Delay:
    """Decides what becomes of each packet, and counts that. `delay_s` and `jitter_s` apply to one direction."""

    def __init__(self, queue: KernelQueue, delay_s: float, jitter_s: float, loss_ratio: float, seed: int) -> None:
        self._queue = queue
        self._delay_s, self._jitter_s, self._loss_ratio = delay_s, jitter_s, loss_ratio
        self._random = random.Random(seed)
        self._held: deque[tuple[float, float, int]] = deque()
        self._last_id = 0
        self._offset_s = self._offset_until_s = 0.0
        self.counters = {"held": 0, "dropped": 0, "not_held": 0, "held_s": 0.0}

    def admit(self, packet: int, now_s: float) -> None:
        """Hold, drop or pass a new packet. A gap in the ids means that the kernel has passed packets that did not fit the socket."""
        self.counters["not_held"] += packet - self._last_id - 1
        self._last_id = packet
        if self._random.random() < self._loss_ratio:
            self._queue.decide(DROP, packet)
            self.counters["dropped"] += 1
        elif len(self._held) >= HELD_PACKETS_MAX:
            self._queue.decide(ACCEPT, packet)
            self.counters["not_held"] += 1
        else:
            if now_s >= self._offset_until_s:
                self._offset_s = self._random.uniform(-self._jitter_s, self._jitter_s)
                self._offset_until_s = now_s + max(JITTER_PERIOD_S_MIN, JITTER_PERIOD_FACTOR * self._jitter_s)
            self._held.append((now_s + self._delay_s + self._offset_s, now_s, packet))

    def release(self, now_s: float, *, everything: bool = False) -> float | None:
        """Accept the packets that are due, and return the time until the next one is."""
        last = None
        while self._held and (everything or self._held[0][0] <= now_s):
            _, arrived_s, last = self._held.popleft()
            self.counters["held"] += 1
            self.counters["held_s"] += now_s - arrived_s
        if last is not None:
            self._queue.decide(ACCEPT, last, and_earlier=True)
        return self._held[0][0] - now_s if self._held else None


def main(number: int, delay_s: float, jitter_s: float, loss_ratio: float, seed: int) -> None:
    """Serve the queue until the input ends. The first line of output says that the queue is bound."""
    queue = KernelQueue(number)
    delay, started_s = Delay(queue, delay_s, jitter_s, loss_ratio, seed), time.monotonic()
    is_asked, start_cpu_s = True, time.process_time()
    while True:
        if is_asked:
            times = {"cpu_s": time.process_time() - start_cpu_s, "active_s": time.monotonic() - started_s}
            os.write(1, json.dumps(delay.counters | times).encode() + b"\n")
        readable = select.select([queue.socket, sys.stdin], [], [], delay.release(time.monotonic()))[0]
        if queue.socket in readable and (packet := queue.receive()) is not None:
            delay.admit(packet, time.monotonic())
        if (is_asked := sys.stdin in readable) and not os.read(0, 1):
            delay.release(time.monotonic(), everything=True)
            return


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
