"""Implements a member's gossip loop, which spreads the news in its broadcast queue.

Five times a second, a member with queued messages sends a *round* of gossip: one packet to each of
a few random members. Members that died a short time ago are among them, so that one that was
wrongly declared dead can refute that.

A *tick* is the loop's signal for the next round. A *blocked* member gets no CPU, and makes up for a
few missed ticks when it wakes up.

Source: memberlist state.go:590 gossip, util.go kRandomNodes.
"""

from lab.sim.compiled import compiled
from lab.sim.gossip.network import handle_gossip, send_with_gossip
from lab.sim.gossip.packet import FIRST_SLOT, open_packet
from lab.sim.gossip.state import ALIVE, DEAD, NONE, SUSPECT, PoolArrays
from lab.sim.gossip.views import DRAWS_PER_MEMBER, random_listed_member, state_of

MISSED_TICKS_MAX = 2
"""A blocked member catches up on two rounds: the one in which its loop hangs, and one more whose
tick waits in the channel of Go's ticker."""


@compiled
def handle_gossip_tick(pool: PoolArrays, member: int) -> None:
    """Send a round of gossip, or note the missed tick if the member is blocked."""
    process = pool.members[member]
    if process.is_blocked:
        process.missed_gossip_ticks = min(MISSED_TICKS_MAX, process.missed_gossip_ticks + 1)
    else:
        _send_round(pool, member)


@compiled
def resume_blocked_gossip(pool: PoolArrays, member: int) -> None:
    """Send the rounds that the member missed while it was blocked."""
    process = pool.members[member]
    while process.missed_gossip_ticks:
        process.missed_gossip_ticks -= 1
        _send_round(pool, member)


@compiled
def _send_round(pool: PoolArrays, member: int) -> None:
    target_count = _choose_targets(pool, member)
    for number in range(target_count):
        if pool.members[member].queue_length == 0:  # The earlier packets may have drained it.
            return

        target = pool.gossip_targets[number]
        # The packet belongs to no probe, so its head names only the sender.
        open_packet(pool, FIRST_SLOT, kind=NONE, sender=member, prober=NONE, serial=NONE)
        is_read_at_once = send_with_gossip(pool, FIRST_SLOT, target, head_bytes=0)
        if is_read_at_once:
            handle_gossip(pool, FIRST_SLOT, target)


@compiled
def _choose_targets(pool: PoolArrays, member: int) -> int:
    """Put distinct random targets at the start of `gossip_targets`, and return their number."""
    wanted = pool.timing.gossip_nodes
    draws_left = DRAWS_PER_MEMBER * pool.members[member].list_length

    # The targets before the index `chosen` are accepted, and the others are candidates.
    chosen = 0
    while chosen < wanted and draws_left > 0:
        # All missing targets are drawn before any is checked, so that the reads from memory
        # overlap in the processor.
        first_missing = chosen
        for number in range(first_missing, wanted):
            pool.gossip_targets[number] = random_listed_member(pool, member)
        draws_left -= wanted - first_missing

        # The suitable ones move to the front, and the next pass draws the others again.
        for number in range(first_missing, wanted):
            target = pool.gossip_targets[number]
            if _may_get_gossip(pool, member, target) and target not in pool.gossip_targets[:chosen]:
                pool.gossip_targets[chosen] = target
                chosen += 1
    return chosen


@compiled
def _may_get_gossip(pool: PoolArrays, member: int, target: int) -> bool:
    if target == member:
        return False

    state = state_of(pool, member, target)
    if state in (ALIVE, SUSPECT):
        return True

    dead_for_ms = pool.clock[0].now_ms - pool.pairs[member, target].changed_ms
    return bool(state == DEAD and dead_for_ms <= pool.timing.gossip_to_dead_ms)
