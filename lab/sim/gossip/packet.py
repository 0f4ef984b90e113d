"""Defines how a UDP packet of the gossip pool is stored in arrays, for code that Numba compiles.

A packet is a few *rows*. The first is its *head*: the ping, ack or nack of a probe. Each further
row is a message of gossip that travels with it. For example, member 3 pings another member and
passes on that member 5 suspects member 8:

    row 0: kind=PING, sender=3, prober=3, relay_position=NONE, serial=41
    row 1: kind=SUSPECT, subject=8, incarnation=2, accuser=5

A packet is built in a *slot* of `PoolArrays.packets`. There are two slots, because a member builds
its answer to a ping before it reads the gossip that came with the ping.
"""

import numpy as np

from lab.sim.compiled import compiled
from lab.sim.constants import COMPOUND_MESSAGES_MAX
from lab.sim.gossip.state import LEFT, NONE, PoolArrays

PING, ACK, NACK, INDIRECT_PING = range(LEFT + 1, LEFT + 5)
HEAD_KINDS = (PING, ACK, NACK, INDIRECT_PING)
"""These follow LEFT, the last kind of gossip, so a row's kind tells whether it is a head. The head
of a packet with nothing but gossip has the kind NONE."""

SLOT_COUNT = 2
FIRST_SLOT = 0
"""A packet starts in this slot, unless it is built while another packet is being read."""
HEAD = 0
ROWS_MAX = 1 + COMPOUND_MESSAGES_MAX

ROW_DTYPE = np.dtype(
    [
        ("kind", np.int16),
        ("buffer_bytes", np.int16),  # In a socket, reading the row frees this much of the buffer.
        # A head uses these fields. A pool has at most 8,000 members, so their numbers fit 16 bits.
        ("sender", np.int16),
        ("prober", np.int16),  # This member started the probe.
        ("serial", np.int32),  # The prober numbers its probes, to recognize late answers.
        # A prober that gets no ack asks a few other members, its *relays*, to ping for it.
        ("relay_position", np.int16),  # This is 0 for the first relay, or NONE for a direct ping.
        ("target", np.int16),  # Only an INDIRECT_PING sets this member, which the relay is to ping.
        # A message of gossip uses these fields.
        ("subject", np.int16),
        ("accuser", np.int16),
        ("incarnation", np.int32),
    ],
    align=True,
)


@compiled
def open_packet(
    pool: PoolArrays, slot: int, kind: int, sender: int, prober: int, serial: int
) -> None:
    """Start a packet with a head and no messages. For a relay, the caller completes the head."""
    head = pool.packets[slot, HEAD]
    head.kind = kind
    head.sender = sender
    head.prober = prober
    head.serial = serial
    head.relay_position = NONE
    pool.packet_rows[slot] = 1


@compiled
def open_onward_packet(pool: PoolArrays, slot: int, kind: int, sender: int) -> int:
    """Start the next packet of the probe whose packet is in `slot`, and return the other slot."""
    incoming = pool.packets[slot, HEAD]
    other_slot = 1 - slot
    open_packet(pool, other_slot, kind, sender, incoming.prober, incoming.serial)
    pool.packets[other_slot, HEAD].relay_position = incoming.relay_position
    return other_slot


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
