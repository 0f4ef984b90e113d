"""Provides closed formulas about a gossip pool, the Consul agents that tell each other who is up.

The first four are memberlist's own, at commit 1b4c746, and the simulated pool runs by them. The
others predict what a pool does, and validate.py compares the simulation with them.
"""

import math

from lab.sim.constants import COMPOUND_HEADER_BYTES, MESSAGE_OVERHEAD_BYTES, UDP_BUFFER_BYTES

PUSH_PULL_SCALE_THRESHOLD = 32
"""In a pool with more members than this, *push/pulls* (exchanges of whole lists) become rarer."""
ITERATIONS_MAX = 10_000
ITERATION_PRECISION = 1e-12


def suspicion_min_ms(members: int, interval_ms: int, mult: int) -> int:
    """Return the shortest time for which a member is suspected before it is declared dead.

    Source: memberlist util.go:70 suspicionTimeout. The comment in its config.go says log(N+1), but
    the code has log10(N), at least 1, cut to thousandths. With the LAN's defaults, that is 4 s for
    10 members, and 12 s for 1,000.

    Args:
        members: the length of the accuser's list, with the dead that it still remembers.
        interval_ms: the time between two probes.
        mult: memberlist's SuspicionMult, which is 4 in a LAN.
    """
    scale = max(1.0, math.log10(max(1.0, float(members))))
    return mult * int(scale * 1000) * interval_ms // 1000  # This rounds as the Go code does.


def suspicion_duration_ms(
    confirmations: int, confirmations_wanted: int, min_ms: int, max_ms: int
) -> int:
    """Return how long a member is suspected, given how many others have confirmed the suspicion.

    The time falls from `max_ms` to `min_ms`. From 30 s to 2 s with 3 confirmations wanted, the
    steps are 30, 16, 7.8 and 2 s.

    Source: memberlist suspicion.go:89 remainingSuspicionTime, and newSuspicion.
    """
    if confirmations_wanted < 1:
        return min_ms
    progress = math.log(confirmations + 1.0) / math.log(confirmations_wanted + 1.0)

    # The Go code computes in seconds, and then rounds down to milliseconds.
    duration_s = max_ms / 1000 - progress * (max_ms - min_ms) / 1000
    return max(min_ms, math.floor(1000 * duration_s))


def retransmit_limit(members: int, mult: int) -> int:
    """Return how often each member sends one message: 12 times for 100 members and a `mult` of 4.

    Source: memberlist util.go:78 retransmitLimit.
    """
    return mult * math.ceil(math.log10(members + 1))


def push_pull_interval_ms(members: int, interval_ms: int) -> int:
    """Return the time between a member's push/pulls: 30 s for 32 members, 60 for 64, 90 for 128.

    Source: memberlist util.go:95 pushPullScale.
    """
    if members <= PUSH_PULL_SCALE_THRESHOLD:
        return interval_ms
    doublings = math.ceil(math.log2(members) - math.log2(PUSH_PULL_SCALE_THRESHOLD))
    return (doublings + 1) * interval_ms


def messages_per_packet(message_bytes: int) -> int:
    """Return how many messages of this size fit into a packet (memberlist queue.go)."""
    return (UDP_BUFFER_BYTES - COMPOUND_HEADER_BYTES) // (message_bytes + MESSAGE_OVERHEAD_BYTES)


def updates_per_s_max(
    members: int, message_bytes: int, packets_per_s: float, retransmit_mult: int = 4
) -> float:
    """Return a pool's *capacity*: how many distinct updates per second it can spread in full.

    Every member must send every update `retransmit_limit` times. So the capacity depends on the
    size of the pool only through that logarithm. With 128 members that send 15 packets of 6
    messages a second, it is 15 x 6 / 12 = 7.5 with the LAN's `retransmit_mult` of 4.
    """
    messages_per_member_s = packets_per_s * messages_per_packet(message_bytes)
    return messages_per_member_s / retransmit_limit(members, retransmit_mult)


def rumour_coverage(transmissions: float) -> float:
    """Return the share z of a large pool that an update reaches.

    Each member that hears the update sends it T = `transmissions` times. That is a branching
    process, whose final size is the positive root of z = 1 - exp(-T z), found here by iteration.
    T = 2 reaches 80 %. In an overloaded pool, T itself depends on z; see `coverage_at_load`.
    """
    if transmissions <= 1:
        return 0.0

    share = 1.0
    for _ in range(ITERATIONS_MAX):
        next_share = 1 - math.exp(-transmissions * share)
        if abs(next_share - share) < ITERATION_PRECISION:
            break
        share = next_share
    return share


def coverage_at_load(messages_per_member_s: float, updates_per_s: float) -> float:
    """Return the share of a large pool that an update reaches, if members send all they can.

    Let a member send c messages a second, in a pool with u distinct updates a second. It carries
    only the z u updates that it has heard, so it sends each T = c / (z u) times. Then
    z = 1 - exp(-T z) becomes 1 - exp(-c / u). The coverage never collapses to nothing, because
    members that have heard less have more room for each update.
    """
    return 1 - math.exp(-messages_per_member_s / updates_per_s)


def first_detection_periods() -> float:
    """Return the mean number of probe periods until a dead member is first probed, which is 1.58.

    In each period, it is probed with the probability 1 - 1/e, whatever the size of the pool (SWIM,
    DSN 2002, section 3).
    """
    return math.e / (math.e - 1)
