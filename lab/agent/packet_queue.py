"""Holds the packets of one netfilter queue for a while, or drops them.

The kernel keeps each queued packet until this program sends a *verdict* on it. So the program needs
no netem, and copies nothing of a packet but its id. The queue's rules have `--queue-bypass`, so
packets flow again as soon as the program is gone.

`lab.agent.delays` runs this file alone in a node's network namespace, so it can import no other
module of the agent. It answers each line of input with its counters, and exits when the input ends.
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

# These numbers are from linux/socket.h and linux/netlink.h.
AF_NETLINK = 16
NETLINK_NETFILTER = 12
SO_RCVBUFFORCE = 33
SOL_NETLINK = 270
NETLINK_NO_ENOBUFS = 5
NLMSG_ERROR = 2
NLM_F_REQUEST = 1
NLM_F_ACK = 4

# These numbers are from linux/netfilter/nfnetlink_queue.h and the headers that it builds on.
QUEUE_SUBSYSTEM = 3
PACKET_MESSAGE = QUEUE_SUBSYSTEM << 8 | 0
VERDICT_MESSAGE = QUEUE_SUBSYSTEM << 8 | 1
CONFIG_MESSAGE = QUEUE_SUBSYSTEM << 8 | 2
BATCH_VERDICT_MESSAGE = QUEUE_SUBSYSTEM << 8 | 3
NFQA_VERDICT_HDR = 2
NFQA_CFG_CMD = 1
NFQA_CFG_PARAMS = 2
NFQA_CFG_QUEUE_MAXLEN = 3
NFQA_CFG_MASK = 4
NFQA_CFG_FLAGS = 5
NFQA_CFG_F_FAIL_OPEN = 1
NFQA_CFG_F_GSO = 4
NFQNL_CFG_CMD_BIND = 1
NFQNL_COPY_META = 1
DROP = 0
ACCEPT = 1

HEADER_BYTES = 16
MESSAGE_TYPE_OFFSET = 4
PACKET_ID_OFFSET = 24

RECEIVE_BUFFER_BYTES = 16 * 1024 * 1024
KERNEL_QUEUE_PACKETS_MAX = 2**20
HELD_PACKETS_MAX = 20_000
"""Further packets pass at once, and are counted. Each held packet occupies the kernel's memory."""
JITTER_PERIOD_S_MIN = 0.1
JITTER_PERIOD_FACTOR = 5
"""The delay stays the same for this multiple of the jitter, and at least for the time above.

Packets keep their order, so a delay that changed with each packet would soon be the longest one for
all of them.
"""


class KernelQueue:
    """Receives the ids of the packets in one netfilter queue, and sends the verdicts on them.

    Raises:
        OSError: the kernel has no such queues, or another program has bound this one.
    """

    def __init__(self, number: int) -> None:
        self._number = number
        self.socket = socket.socket(AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, RECEIVE_BUFFER_BYTES)
        self.socket.setsockopt(SOL_NETLINK, NETLINK_NO_ENOBUFS, 1)
        self._bind()

    def receive(self) -> int | None:
        """Wait for a message, and return its packet's id, or None if it is about no packet."""
        message = self.socket.recv(4096)
        (message_type,) = struct.unpack_from("=H", message, MESSAGE_TYPE_OFFSET)
        if message_type != PACKET_MESSAGE:
            return None

        packet_id: int = struct.unpack_from("!I", message, PACKET_ID_OFFSET)[0]
        return packet_id

    def decide(self, verdict: int, packet_id: int, *, and_earlier: bool = False) -> None:
        """Accept or drop a packet, and with `and_earlier` also all that were queued before it."""
        message_type = BATCH_VERDICT_MESSAGE if and_earlier else VERDICT_MESSAGE
        attributes = {NFQA_VERDICT_HDR: struct.pack("!II", verdict, packet_id)}
        self._send(message_type, attributes, NLM_F_REQUEST)

    def _bind(self) -> None:
        # The kernel is to accept a packet that does not fit, and not to split large ones.
        flags = struct.pack("!I", NFQA_CFG_F_FAIL_OPEN | NFQA_CFG_F_GSO)
        settings = {
            NFQA_CFG_CMD: struct.pack("!BxH", NFQNL_CFG_CMD_BIND, 0),
            NFQA_CFG_PARAMS: struct.pack("!IB", 0, NFQNL_COPY_META),
            NFQA_CFG_QUEUE_MAXLEN: struct.pack("!I", KERNEL_QUEUE_PACKETS_MAX),
            NFQA_CFG_MASK: flags,
            NFQA_CFG_FLAGS: flags,
        }
        self._send(CONFIG_MESSAGE, settings, NLM_F_REQUEST | NLM_F_ACK)

        # An acknowledgement is an error message with the number 0.
        reply = self.socket.recv(4096)
        (message_type,) = struct.unpack_from("=H", reply, MESSAGE_TYPE_OFFSET)
        if message_type == NLMSG_ERROR:
            error_number = -struct.unpack_from("=i", reply, HEADER_BYTES)[0]
            if error_number:
                raise OSError(error_number, os.strerror(error_number))

    def _send(self, message_type: int, attributes: dict[int, bytes], flags: int) -> None:
        body = struct.pack("!BBH", 0, 0, self._number)  # Family, version and queue: nfgenmsg.
        # An attribute has 4 bytes of length and type, and its value is padded to a multiple of 4.
        for attribute_type, value in attributes.items():
            padding = bytes(-len(value) % 4)
            body += struct.pack("=HH", 4 + len(value), attribute_type) + value + padding

        header = struct.pack("=IHHII", HEADER_BYTES + len(body), message_type, flags, 0, 0)
        self.socket.send(header + body)


class Delay:
    """Decides what becomes of each packet, and counts that.

    A packet is dropped with the probability `loss_ratio`. Otherwise it is held for `delay_s`, plus
    or minus up to `jitter_s`. Both times apply to one direction.
    """

    def __init__(
        self, queue: KernelQueue, delay_s: float, jitter_s: float, loss_ratio: float, seed: int
    ) -> None:
        self._queue = queue
        self._delay_s = delay_s
        self._jitter_s = jitter_s
        self._loss_ratio = loss_ratio
        self._random = random.Random(seed)

        self._held: deque[tuple[float, float, int]] = deque()
        """Each entry has the time at which a packet is due, its time of arrival, and its id."""
        self._last_packet_id = 0
        self._jitter_offset_s = 0.0
        self._next_jitter_at_s = 0.0
        self.counters = {"held": 0, "dropped": 0, "not_held": 0, "held_s": 0.0}

    def admit(self, packet_id: int, now_s: float) -> None:
        # A gap in the ids means that the kernel has passed packets that did not fit the socket.
        self.counters["not_held"] += packet_id - self._last_packet_id - 1
        self._last_packet_id = packet_id

        if self._random.random() < self._loss_ratio:
            self._queue.decide(DROP, packet_id)
            self.counters["dropped"] += 1
        elif len(self._held) >= HELD_PACKETS_MAX:
            self._queue.decide(ACCEPT, packet_id)
            self.counters["not_held"] += 1
        else:
            if now_s >= self._next_jitter_at_s:
                self._draw_jitter(now_s)
            due_s = now_s + self._delay_s + self._jitter_offset_s
            self._held.append((due_s, now_s, packet_id))

    def release(self, now_s: float, *, everything: bool = False) -> float | None:
        """Accept the due packets. Return the seconds until the next, or None if none is held."""
        last_released_id = None
        wait_s = None
        while self._held:
            due_s, arrived_s, packet_id = self._held[0]
            if due_s > now_s and not everything:
                wait_s = due_s - now_s
                break
            self._held.popleft()
            last_released_id = packet_id
            self.counters["held"] += 1
            self.counters["held_s"] += now_s - arrived_s

        if last_released_id is not None:
            self._queue.decide(ACCEPT, last_released_id, and_earlier=True)
        return wait_s

    def _draw_jitter(self, now_s: float) -> None:
        self._jitter_offset_s = self._random.uniform(-self._jitter_s, self._jitter_s)
        period_s = max(JITTER_PERIOD_S_MIN, JITTER_PERIOD_FACTOR * self._jitter_s)
        self._next_jitter_at_s = now_s + period_s


def main(number: int, delay_s: float, jitter_s: float, loss_ratio: float, seed: int) -> None:
    """Serve the queue with this number until the input ends. `Delay` explains the settings."""
    queue = KernelQueue(number)
    delay = Delay(queue, delay_s, jitter_s, loss_ratio, seed)
    started_s = time.monotonic()
    cpu_at_start_s = time.process_time()

    def print_counters() -> None:
        cpu_s = time.process_time() - cpu_at_start_s
        active_s = time.monotonic() - started_s
        counters = {**delay.counters, "cpu_s": cpu_s, "active_s": active_s}
        os.write(1, json.dumps(counters).encode() + b"\n")

    print_counters()  # This first line tells the agent that the queue is bound.
    while True:
        wait_s = delay.release(time.monotonic())
        readable, _, _ = select.select([queue.socket, sys.stdin], [], [], wait_s)

        if queue.socket in readable:
            packet_id = queue.receive()
            if packet_id is not None:
                delay.admit(packet_id, time.monotonic())

        if sys.stdin in readable:
            if not os.read(0, 1):
                delay.release(time.monotonic(), everything=True)
                return
            print_counters()


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
