"""Defines how a UDP packet of the gossip pool is stored in arrays, for code that Numba compiles.

A packet is a few *rows*. The first is its *head*: the ping, ack or nack of a probe. Each further
row is a message of gossip that travels with it. For example, member 3 pings another member and
passes on that member 5 suspects member 8:

    row 0: kind=PING, sender=3, prober=3, relay_number=NONE, serial=41
    row 1: kind=SUSPECT, subject=8, incarnation=2, accuser=5

A packet is built in a *slot* of `PoolArrays.packets`. There are two slots, because a member builds
its answer to a ping before it reads the gossip that came with the ping.
"""

import numpy as np

from lab.sim.compiled import compiled
from lab.sim.gossip.state import PoolArrays

PING, ACK, NACK, INDIRECT_PING = range(5, 9)
HEAD_KINDS = (PING, ACK, NACK, INDIRECT_PING)
"""The kinds 0 to 4 are those of gossip (state.py), so a row's kind tells whether it is a head. The
head of a packet with nothing but gossip has the kind NONE."""

SLOT_COUNT = 2
FIRST_SLOT = 0
"""A packet starts in this slot, unless it is built while another packet is being read."""
HEAD = 0
ROWS_MAX = 260
"""A slot has room for the head and for the 255 messages that memberlist allows in a packet."""

ROW_DTYPE = np.dtype(
    [
        ("kind", np.int16),
        ("buffer_bytes", np.int16),  # In a socket, reading the row frees this much of the buffer.
        # A head uses these fields. A pool has at most 8,000 members, so their numbers fit 16 bits.
        ("sender", np.int16),
        ("prober", np.int16),  # This member started the probe.
        ("serial", np.int32),  # The prober numbers its probes, to recognize late answers.
        ("relay_number", np.int16),  # This says which relay pings for the prober, or is NONE.
        ("target", np.int16),  # An INDIRECT_PING asks a relay to ping this member.
        # A message of gossip uses these fields.
        ("subject", np.int16),
        ("accuser", np.int16),
        ("incarnation", np.int32),
    ],
    align=True,
)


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
    head.kind = kind
    head.sender = sender
    head.prober = prober
    head.relay_number = relay_number
    head.serial = serial
    pool.packet_rows[slot] = 1


@compiled
def append_message(
    pool: PoolArrays, slot: int, kind: int, subject: int, incarnation: int, accuser: int
) -> None:
    """Add a message of gossip to the packet in the slot."""
    row = pool.packets[slot, pool.packet_rows[slot]]
    row.kind = kind
    row.subject = subject
    row.incarnation = incarnation
    row.accuser = accuser
    pool.packet_rows[slot] += 1
