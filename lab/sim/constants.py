"""Holds the constants and settings of memberlist and serf, Consul's libraries for gossip.

Each value has its source, or says that it is assumed. The sources are memberlist 1b4c746, serf
a24f620 and consul 1332f72. Times are whole milliseconds, which is the gossip pool's time step.

A member *probes* another with a ping. Without an ack, it asks *relays* to ping for it, and then
*suspects* the target. In a *push/pull*, two members exchange their complete lists over TCP.
"""

from dataclasses import dataclass, field

UDP_BUFFER_BYTES = 1400
"""A packet is at most this large (memberlist config.go UDPBufferSize)."""
COMPOUND_HEADER_BYTES = 2
"""A packet of several messages has this header (memberlist net.go compoundHeaderOverhead)."""
COMPOUND_MESSAGE_BYTES = 2
"""Each of its messages takes this many extra bytes (memberlist net.go compoundOverhead)."""
COMPOUND_MESSAGES_MAX = 255
"""The number of messages is sent as one byte (memberlist net.go)."""
ENCRYPTION_BYTES = 1 + 12 + 16
"""Encryption adds a version, a nonce and a tag (memberlist security.go encryptOverhead)."""

# The sizes of messages are derived from msgpack, for a Consul client with a name of 24 characters.
# Each has one byte for its type, and a map of field names and values.
ALIVE_BYTES = 217
"""An alive message includes 123 bytes of tags."""
ACCUSATION_BYTES = 75
"""Suspect and dead messages have the same size."""
PING_BYTES = 42
ACK_BYTES = 130
"""An ack includes 110 bytes for serf's network coordinate."""
INDIRECT_BYTES = 72
NACK_BYTES = 12

INDIRECT_NODES_MAX = 4
"""The arrays have room for this many relays of a probe. The largest default is 3."""
RELAY_DELAY_MS = 2
"""A request to a relay and its nack take two extra hops. Because of them, a nack that is sent
500 ms after the ping's time-out of 500 ms just misses a deadline of 1 s."""
TIMEOUT_SCALE_MAX = 8
"""A bad health score makes a probe up to this many times as long (memberlist config.go
AwarenessMaxMultiplier)."""

SOCKET_BUFFER_BYTES = 2 * 212_992
"""The receive buffer is Linux's default maximum, which the kernel doubles for its accounting."""
PACKET_OVERHEAD_BYTES = 768
"""Even an empty datagram takes this much of the receive buffer. The payload comes on top."""
MESSAGES_PER_MS = 50
"""An agent reads this many messages in a millisecond. No figure is published, so it is assumed."""
PUSH_PULL_ENTRY_US = 20
"""One entry of a push/pull, sent or received, is assumed to take as long as a message."""
PUSH_PULLS_MAX = 128
"""Since Consul 1.2.3 (2018-08-08), a member serves at most this many push/pulls at a time. Older
versions have no limit (memberlist net.go maxPushPullRequests, PR #158)."""
NO_PUSH_PULL_LIMIT = 0
"""This is `push_pulls_max` in the older versions. Compiled code needs an integer, not None."""


@dataclass(frozen=True, slots=True)
class Timing:
    """Holds the timing of memberlist and serf.

    The defaults are those for a LAN, which Consul does not change (memberlist config.go:302-341).

    Args:
        probe_interval_ms: the time between a member's probes.
        probe_timeout_ms: how long a probe waits for a direct ack before it asks relays.
        relays: how many members are asked for an indirect ping.
        suspicion_mult: a higher value gives slow members more time, and detects failures later.
        suspicion_max_mult: the longest suspicion divided by the shortest.
        retransmit_mult: a higher value spreads messages more reliably, and costs packets.
        gossip_interval_ms, gossip_nodes: the time between rounds of gossip, and their packets.
        gossip_to_dead_ms: for how long a dead member still gets gossip, and is not forgotten.
        push_pull_ms: the time between push/pulls with up to 32 members. It grows with the pool.
        tcp_timeout_ms: the time-out of a push/pull.
        nack_ms: when a relay reports a missing ack (memberlist net.go handleIndirectPing).
        reconnect_ms: how often serf may try a failed member (serf config.go ReconnectInterval).
    """

    probe_interval_ms: int = 1000
    probe_timeout_ms: int = 500
    relays: int = 3
    suspicion_mult: int = 4
    suspicion_max_mult: int = 6
    retransmit_mult: int = 4
    gossip_interval_ms: int = 200
    gossip_nodes: int = 3
    gossip_to_dead_ms: int = 30_000
    push_pull_ms: int = 30_000
    tcp_timeout_ms: int = 10_000
    nack_ms: int = 500
    reconnect_ms: int = 30_000


@dataclass(frozen=True, slots=True)
class Lifeguard:
    """Switches the parts of Lifeguard (arXiv 1707.00788), which keep slow members from doing harm.

    With all of them off, memberlist behaves like SWIM, the protocol on which it is based.

    Args:
        probe: LHA-Probe. A bad health score makes probes longer, and relays send nacks.
        suspicion: LHA-Suspicion. A suspicion starts long, and each confirmation shortens it.
            Without this part, it always has the shortest length.
        buddy: the Buddy System. A ping to a suspect also tells it that it is suspected.
    """

    probe: bool = True
    suspicion: bool = True
    buddy: bool = True


LIFEGUARD_OFF = Lifeguard(probe=False, suspicion=False, buddy=False)


@dataclass(frozen=True, slots=True)
class Rules:
    """Holds all settings of a gossip pool."""

    timing: Timing = field(default_factory=Timing)
    lifeguard: Lifeguard = field(default_factory=Lifeguard)
    push_pulls_max: int = PUSH_PULLS_MAX
