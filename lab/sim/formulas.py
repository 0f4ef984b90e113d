"""Provides the formulas of memberlist, serf and SWIM. The simulator uses them, and is compared with them."""

import math

from lab.sim.constants import COMPOUND_HEADER_BYTES, COMPOUND_MESSAGE_BYTES, UDP_BUFFER_BYTES


def suspicion_timeout_ms(members: int, interval_ms: int, mult: int) -> int:
    """Return the shortest time for which a member stays suspect before it is declared dead.

    The scale is cut to thousandths before it is multiplied, as the code does.

    Args:
        members: length of the member's list, the dead that it remembers included.
        interval_ms: time between two probes.
        mult: a higher value gives slow members more time and detects failures later.

    Source: memberlist util.go:70 suspicionTimeout at 1b4c746. The comment in config.go says log(N+1); the code is log10(N), at least 1.
    """
    scale = max(1.0, math.log10(max(1.0, float(members))))
    return mult * int(scale * 1000) * interval_ms // 1000


def retransmit_limit(members: int, mult: int) -> int:
    """Return how often one member sends one message.

    Source: memberlist util.go:78 retransmitLimit.
    """
    return mult * math.ceil(math.log10(members + 1))


def push_pull_interval_ms(members: int, interval_ms: int) -> int:
    """Return the time between two push/pulls of one member.

    Source: memberlist util.go:95 pushPullScale.
    """
    if members <= 32:
        return interval_ms
    return (math.ceil(math.log2(members) - math.log2(32)) + 1) * interval_ms


def suspicion_duration_ms(confirmations: int, wanted: int, min_ms: int, max_ms: int) -> int:
    """Return the total length of a suspicion with this number of confirmations. It is never below `min_ms`.

    Source: memberlist suspicion.go:89 remainingSuspicionTime; with `wanted` 0 the timer starts at the minimum (newSuspicion).
    """
    if wanted < 1:
        return min_ms
    share = math.log(confirmations + 1.0) / math.log(wanted + 1.0)
    raw_s = max_ms / 1000 - share * (max_ms - min_ms) / 1000
    return max(min_ms, math.floor(1000 * raw_s))


def messages_per_packet(message_bytes: int) -> int:
    """Return how many messages of one size fit into one gossip packet.

    Source: memberlist queue.go GetBroadcasts: each costs its length and an overhead of 2.
    """
    return (UDP_BUFFER_BYTES - COMPOUND_HEADER_BYTES) // (message_bytes + COMPOUND_MESSAGE_BYTES)


def updates_per_s_max(members: int, message_bytes: int, packets_per_s: float, mult: int = 4) -> float:
    """Return how many distinct updates per second a pool can spread in full: packets/s x messages/packet / transmissions per message.

    Every member must send every update `retransmit_limit` times, so the result depends on the size only through the logarithm.
    """
    return packets_per_s * messages_per_packet(message_bytes) / retransmit_limit(members, mult)


def rumour_coverage(transmissions: float) -> float:
    """Return the share of a large pool that a rumour reaches when each carrier sends it `transmissions` times to random members.

    This is the final size of a branching process: the positive root of z = 1 - exp(-T z), or 0 for T up to 1. It takes T as given; in an
    overloaded pool T itself depends on the coverage, see `coverage_at_load`.
    """
    share = 1.0
    for _ in range(10_000):
        following = 1 - math.exp(-transmissions * share)
        if abs(following - share) < 1e-12:
            break
        share = following
    return share if transmissions > 1 else 0.0


def coverage_at_load(messages_per_s: float, updates_per_s: float) -> float:
    """Return the share of a large pool that an update reaches when members send all the messages they can: 1 - exp(-c / u).

    A member carries only what it heard, z u of u updates per second, and so sends each c / (z u) times; with that for T,
    z = 1 - exp(-T z) is 1 - exp(-c / u). There is no load at which coverage collapses to nothing: fewer carriers have more room for each
    rumour.

    Args:
        messages_per_s: c, messages that one member can send.
        updates_per_s: u, distinct updates of the pool.
    """
    return 1 - math.exp(-messages_per_s / updates_per_s)


def first_detection_periods() -> float:
    """Return the mean number of periods until some member first probes a dead one: e / (e - 1) = 1.58, whatever the size of the pool.

    Source: SWIM (DSN 2002) section 3; each period a given member is probed by someone with probability 1 - 1/e.
    """
    return math.e / (math.e - 1)
