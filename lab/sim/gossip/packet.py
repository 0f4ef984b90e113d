"""Defines how a UDP packet is laid out in the pool's arrays.

A packet is a few rows of integers. Row 0 is the *head*, which is the ping, ack or nack of a probe.
Each further row is one message of gossip. Packets are built in two *slots* of `PoolArrays.packets`,
because a member builds its answer to a ping before it reads the gossip that came with the ping.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.state import PoolArrays

PING, ACK, NACK, INDIRECT_PING = range(5, 9)
"""The kinds of heads follow the kinds of gossip in state.py, so that a socket can hold both. The
head of a packet with nothing but gossip has the kind NONE."""

HEAD = 0
ROWS_MAX = 260
"""A slot has room for the head and for the 255 messages that memberlist allows in a packet."""

COLUMNS = 6
KIND = 0
SENDER, PROBER, RELAY_NUMBER, SERIAL = range(1, 5)
"""A head names its sender and its probe. RELAY_NUMBER says which of the prober's relays sent the
ping, or must pass on the ack. It is NONE between the prober and the target."""
TARGET = PROBER
"""The sender of an INDIRECT_PING is the prober, so this column names the member to ping instead."""
SUBJECT, INCARNATION, ACCUSER, TIMES_SENT, BROADCAST_INDEX = range(1, 6)
"""A message has its content, and two columns with which the sender puts it back into its queue."""
CHARGED_BYTES = 5
"""In a socket, the last column says how many bytes of the buffer are free once the row is read."""


@compiled
def open_packet(
    pool: PoolArrays, slot: int, kind: int, sender: int, prober: int, relay_number: int, serial: int
) -> None:
    """Start a new packet in the slot, with a head and no messages."""
    head = pool.packets[slot, HEAD]
    head[KIND] = kind
    head[SENDER] = sender
    head[PROBER] = prober
    head[RELAY_NUMBER] = relay_number
    head[SERIAL] = serial
    pool.packet_rows[slot] = 1
