"""Holds the constants of memberlist and serf, each with its source. Times are integer milliseconds, the simulator's time step.

Sources refer to memberlist 1b4c746, serf a24f620 and consul 1332f72.
"""

from dataclasses import dataclass, field

UDP_BUFFER_BYTES = 1400
"""A packet is at most this large (memberlist config.go UDPBufferSize)."""
COMPOUND_HEADER_BYTES = 2
"""A compound message has a header of this size (memberlist net.go compoundHeaderOverhead)."""
COMPOUND_MESSAGE_BYTES = 2
"""Each message of a compound takes this many extra bytes (memberlist net.go compoundOverhead)."""
COMPOUND_MESSAGES_MAX = 255
"""The number of messages is sent as one byte. Source: memberlist net.go."""
ENCRYPTION_BYTES = 29
"""Encryption adds 1 byte of version, 12 of nonce and 16 of tag to each packet (memberlist security.go encryptOverhead)."""
INDIRECT_NODES_MAX = 4
"""The arrays have room for this many relays; the largest default is 3."""
TIMEOUT_SCALE_MAX = 8
"""The health score is 0 to 7. Source: memberlist config.go AwarenessMaxMultiplier."""

ALIVE_BYTES, ACCUSATION_BYTES, PING_BYTES, ACK_BYTES, INDIRECT_BYTES, NACK_BYTES = 217, 75, 42, 130, 72, 12
"""These are the message sizes for a Consul client whose name has 24 characters.

Derived from msgpack: one type byte, a map of field names and values. Alive: with 123 bytes of tags. Accusation: suspect and dead. Ping
{SeqNo, Node}. Ack {SeqNo, Payload}: 110 of its bytes are serf's coordinate."""

MESSAGES_PER_MS = 50
"""An agent reads this many messages from its socket in a millisecond. There are no published figures, so 20 us each is assumed."""
SOCKET_BUFFER_BYTES = 425_984
"""The receive buffer is Linux' default maximum of 212,992 bytes, which the kernel doubles for its own accounting."""
PACKET_OVERHEAD_BYTES = 768
"""The kernel charges this much for a packet in addition to its payload; it is the smallest accounted size of a datagram."""
PUSH_PULL_ENTRY_US = 20
"""One entry of a push/pull, sent or received, is assumed to take as long as a message."""
RELAY_DELAY_MS = 2
"""An indirect ping and its nack take two extra hops, so that a nack sent after 500 ms misses a deadline of 1 s."""


@dataclass(frozen=True, slots=True)
class Timing:
    """Holds the timing of memberlist and serf, in ms unless the name says otherwise.

    The defaults are those of a LAN, which Consul does not change. Source: memberlist config.go:302-341 DefaultLANConfig.

    Args:
        probe_interval_ms: time between two probes. A higher value costs less and detects failures later.
        probe_timeout_ms: how long to wait for a direct ack before asking relays.
        relays: how many members are asked for an indirect ping.
        suspicion_mult: a higher value gives slow members more time and detects failures later.
        suspicion_max_mult: the longest suspicion divided by the shortest.
        retransmit_mult: a higher value spreads messages more reliably and costs packets.
        gossip_interval_ms: time between two gossip rounds.
        gossip_nodes: packets per round.
        gossip_to_dead_ms: dead members still get gossip for this time, and are remembered for at least as long.
        push_pull_ms: time between two push/pulls in a pool of up to 32 members; it grows with larger pools.
        tcp_timeout_ms: time-out of a push/pull.
        nack_ms: a relay reports a missing ack after this time. Source: memberlist net.go handleIndirectPing waits ProbeTimeout.
        reconnect_ms: how often serf may try to reconnect to a failed member. Source: serf config.go ReconnectInterval.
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
    """Switches the three parts of Lifeguard (arXiv 1707.00788). With all off, memberlist behaves like SWIM.

    Args:
        probe: LHA-Probe: a bad health score makes the probe interval longer, and relays send nacks.
        suspicion: LHA-Suspicion: a suspicion starts at its longest and gets shorter with each confirmation. If off, it always has the
            shortest length.
        buddy: a ping to a suspected member also tells it that it is suspected.
    """

    probe: bool = True
    suspicion: bool = True
    buddy: bool = True


LIFEGUARD_OFF = Lifeguard(probe=False, suspicion=False, buddy=False)

PUSH_PULLS_MAX = 128
"""From Consul 1.2.3 on (2018-08-08), a member serves at most this many concurrent push/pulls; before, there was no limit (memberlist
net.go maxPushPullRequests, PR #158)."""


@dataclass(frozen=True, slots=True)
class Rules:
    """Holds the rules of a pool: its timing, the active parts of Lifeguard, and the limit of concurrent push/pulls (0 for none)."""

    timing: Timing = field(default_factory=Timing)
    lifeguard: Lifeguard = field(default_factory=Lifeguard)
    push_pulls_max: int = PUSH_PULLS_MAX
