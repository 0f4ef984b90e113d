"""Holds the constants and settings of memberlist and serf, Consul's libraries for gossip.

Each value has its source, or says that it is assumed. The sources are memberlist 1b4c746, serf
a24f620 and consul 1332f72. Times are whole milliseconds, which is the gossip pool's time step.

A member *probes* another with a ping. Without an ack, it asks *relays* to ping for it, and then
*suspects* the target. In a *push/pull*, two members exchange their complete lists over TCP.
"""

from typing import NamedTuple

# Packets
UDP_BUFFER_BYTES = 1400
"""A packet is at most this large (memberlist config.go UDPBufferSize)."""
COMPOUND_HEADER_BYTES = 2
"""A packet of several messages has this header (memberlist net.go compoundHeaderOverhead)."""
MESSAGE_OVERHEAD_BYTES = 2
"""Each of its messages takes this many extra bytes (memberlist net.go compoundOverhead)."""
COMPOUND_MESSAGES_MAX = 255
"""The number of messages is sent as one byte (memberlist net.go)."""
ENCRYPTION_BYTES = 1 + 12 + 16
"""Encryption adds a version, a nonce and a tag (memberlist security.go encryptOverhead)."""

# The sizes of messages are derived from msgpack, for a Consul client with a name of 24 characters.
# Each has one byte for its type, and a map of field names and values.
ALIVE_BYTES = 217  # This includes 123 bytes of tags.
ACCUSATION_BYTES = 75  # Suspect and dead messages have the same size.
PING_BYTES = 42
ACK_BYTES = 130  # This includes 110 bytes for serf's network coordinate.
INDIRECT_PING_BYTES = 72
NACK_BYTES = 12

# Probes
RELAYS_MAX = 4
"""The arrays have room for this many relays of a probe. The largest default is 3."""
RELAY_DELAY_MS = 2
"""The request to a relay and the relay's "no answer" (*nack*) take a millisecond each. With the
default `probe_timeout_ms` and `nack_ms`, the nack arrives after 1,002 ms. So it misses a healthy
prober's deadline of 1 s, and counts only for a prober that has lengthened its probes."""
TIMEOUT_SCALE_MAX = 8
"""A member that finds itself slow gives its probes up to this many times as long (memberlist
config.go AwarenessMaxMultiplier)."""

# Receiving
SOCKET_BUFFER_BYTES = 2 * 212_992
"""The receive buffer is Linux's default maximum, which the kernel doubles for its accounting."""
PACKET_OVERHEAD_BYTES = 768
"""Even an empty datagram takes this much of the receive buffer. The payload comes on top."""
MESSAGES_PER_MS = 50
"""An agent reads this many messages in a millisecond. No figure is published, so it is assumed."""

# Push/pulls
PUSH_PULL_ENTRY_US = 1000 // MESSAGES_PER_MS
"""One entry of a push/pull is assumed to take as many microseconds as a message."""
PUSH_PULLS_MAX = 128
"""Since Consul 1.2.3 (2018-08-08), a member serves at most this many push/pulls at a time. Older
versions have no limit (memberlist net.go maxPushPullRequests, PR #158)."""
NO_PUSH_PULL_LIMIT = 0
"""This is `push_pulls_max` in the older versions. Compiled code needs an integer, not None."""


class Timing(NamedTuple):
    """Holds the timing of memberlist and serf.

    The defaults are those for a LAN, which Consul does not change (memberlist config.go:302-341).
    """

    probe_interval_ms: int = 1000
    probe_timeout_ms: int = 500  # A probe waits this long for a direct ack before it asks relays.
    relays: int = 3
    suspicion_mult: int = 4  # The shortest suspicion is this x log10(members) probe intervals.
    suspicion_max_mult: int = 6  # The longest suspicion is this many times the shortest.
    retransmit_mult: int = 4  # Each member sends a message this x ceil(log10(members + 1)) times.
    gossip_interval_ms: int = 200
    gossip_nodes: int = 3  # This many members get a packet in each round of gossip.
    gossip_to_dead_ms: int = 30_000  # A dead member gets gossip this long, and is not forgotten.
    push_pull_ms: int = 30_000  # This interval holds for up to 32 members, and grows with the pool.
    tcp_timeout_ms: int = 10_000
    nack_ms: int = 500  # A relay reports a missing ack after this time (net.go handleIndirectPing).
    reconnect_ms: int = 30_000  # Serf may try a failed member this often (ReconnectInterval).


class Lifeguard(NamedTuple):
    """Switches the parts of Lifeguard (arXiv 1707.00788), which keep slow members from doing harm.

    With all of them off, memberlist behaves like SWIM, the protocol on which it is based.
    LHA stands for "local health aware".

    Args:
        probe: LHA-Probe. Missed answers make a member's probes longer, and relays send nacks.
        suspicion: LHA-Suspicion. A suspicion starts long, and each confirmation shortens it.
            Without this part, it always has the shortest length.
        buddy: the Buddy System. A ping to a suspect also tells it that it is suspected.
    """

    probe: bool = True
    suspicion: bool = True
    buddy: bool = True


LIFEGUARD_OFF = Lifeguard(probe=False, suspicion=False, buddy=False)


class Rules(NamedTuple):
    """Holds all settings of a gossip pool. Numba can read named tuples, but no dataclasses."""

    timing: Timing = Timing()
    lifeguard: Lifeguard = Lifeguard()
    push_pulls_max: int = PUSH_PULLS_MAX
