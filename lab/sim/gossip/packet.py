"""Defines how a UDP packet is laid out in the pool's arrays.

A packet is a few rows of integers. Row 0 is the *head*, which is the ping, ack or nack of a probe.
Each further row is one message of gossip. The columns mean different things in the two:

    head:     KIND  SENDER   PROBER       RELAY_NUMBER  SERIAL
    message:  KIND  SUBJECT  INCARNATION  ACCUSER       TIMES_SENT  BROADCAST_INDEX

A packet is built in a *slot* of `PoolArrays.packets`. There are two slots, because a member builds
its answer to a ping before it reads the gossip that came with the ping.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.state import PoolArrays

PING, ACK, NACK, INDIRECT_PING = range(5, 9)
HEAD_KINDS = (PING, ACK, NACK, INDIRECT_PING)
"""These numbers continue after the kinds of messages in state.py, so that KIND tells a head from a
message in a socket. The head of a packet with nothing but gossip has the kind NONE."""

FIRST_SLOT = 0
"""A packet starts in this slot, unless it is built while another packet is being read."""
HEAD = 0
ROWS_MAX = 260
"""A slot has room for the head and for the 255 messages that memberlist allows in a packet."""

COLUMNS = 6
KIND = 0
SENDER, PROBER, RELAY_NUMBER, SERIAL = range(1, 5)
"""PROBER and SERIAL identify the probe (probe.py). RELAY_NUMBER says which of the prober's relays
sent the ping, or must pass on the ack. It is NONE between the prober and the target."""
TARGET = PROBER
"""The sender of an INDIRECT_PING is the prober, so this column names the member to ping instead."""
SUBJECT, INCARNATION, ACCUSER, TIMES_SENT, BROADCAST_INDEX = range(1, 6)
"""Only the sender needs the last two columns, to put the message back into its queue."""

COLUMNS_COPIED = 5
"""This many columns of a row are copied into the socket of a receiver that cannot read it yet."""
CHARGED_BYTES = 5
"""In a socket, the remaining column has the bytes of the buffer that reading the row frees."""


@compiled
def other_slot(slot: int) -> int:
    """Return the slot for an answer to the packet in `slot`."""
    return 1 - slot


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
