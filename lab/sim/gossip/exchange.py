"""Implements push/pull, in which two members exchange their complete lists over TCP. It is also used to join, and to reconnect to failed
members.

Source: memberlist state.go pushPull, pushPullNode, mergeState; net.go handleConn; serf serf.go:1615 handleReconnect.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import PUSH_PULL_ENTRY_US
from lab.sim.gossip.rng import random_below, random_fraction
from lab.sim.gossip.rules import merge_remote_state
from lab.sim.gossip.state import ALIVE, DEAD, NONE, PUSH_PULL_MS, PoolArrays
from lab.sim.gossip.views import keys_match, state_of
from lab.sim.gossip.wheel import PUSH_PULL_TIMER, RECONNECT_TIMER, member_timer, set_timer


@compiled
def handle_push_pull_timer(pool: PoolArrays, member: int) -> None:
    """Handle the push/pull timer: choose a partner, or continue with one that was blocked."""
    process = pool.members[member]
    if process.blocked:
        process.exchange_waits = 1
        return
    partner = process.partner if process.partner != NONE else _choose_partner(pool, member)
    if partner != NONE and _postpone_if_blocked(pool, member, partner):
        return
    process.partner = NONE
    if partner != NONE:
        _exchange_member_lists(pool, member, partner, 1)
    set_timer(pool, member_timer(pool, PUSH_PULL_TIMER, member), pool.clock[0].now + pool.tables[process.list_n, PUSH_PULL_MS])


@compiled
def _choose_partner(pool: PoolArrays, member: int) -> int:
    """Return a random member that seems alive."""
    length = pool.members[member].list_n
    for _ in range(3 * length):
        other = pool.order[member, random_below(pool, length)]
        if other != member and state_of(pool, member, other) == ALIVE:
            return int(other)
    return NONE


@compiled
def _postpone_if_blocked(pool: PoolArrays, member: int, partner: int) -> bool:
    """Postpone the exchange if the partner is blocked and wakes within the TCP timeout. Return whether it was postponed."""
    process, other = pool.members[member], pool.members[partner]
    wait_ms = other.block_end_ms + 1 - pool.clock[0].now
    if not other.running or not other.blocked or process.partner != NONE or wait_ms > pool.setting[0].tcp_timeout_ms:
        return False
    process.partner = partner
    set_timer(pool, member_timer(pool, PUSH_PULL_TIMER, member), pool.clock[0].now + wait_ms)
    return True


@compiled
def _exchange_member_lists(pool: PoolArrays, member: int, partner: int, scale: int) -> None:
    """Let two members exchange and merge their lists. The partner serves `scale` members like this one, one after the other.

    Newer versions limit how many may wait for that.
    """
    process, other, setting, now = pool.members[member], pool.members[partner], pool.setting[0], pool.clock[0].now
    if not other.running or other.blocked or not keys_match(pool, member, partner):
        return
    cost_ms = max(1, setting.scale * (process.list_n + other.list_n) * PUSH_PULL_ENTRY_US // 1000)
    waiting_ms = max(0, other.served_until_ms - now)
    if setting.push_pulls_max > 0 and waiting_ms // cost_ms >= setting.push_pulls_max:
        return
    other.served_until_ms = now + waiting_ms + scale * cost_ms
    process.exchanges += 1
    mine, theirs = pool.order[member, : process.list_n].copy(), pool.order[partner, : other.list_n].copy()
    sent, received = pool.heard[member][mine], pool.heard[partner][theirs]
    for place in range(len(mine)):
        merge_remote_state(pool, partner, mine[place], sent[place])
    for place in range(len(theirs)):
        merge_remote_state(pool, member, theirs[place], received[place])


@compiled
def join_pool(pool: PoolArrays, member: int) -> None:
    """Let a new member exchange lists with its seed member (`home`). If that fails, it tries again at its next reconnect interval."""
    process = pool.members[member]
    if process.home != NONE and not process.blocked:
        _exchange_member_lists(pool, member, process.home, pool.setting[0].scale)


@compiled
def handle_reconnect_timer(pool: PoolArrays, member: int) -> None:
    """Run serf's reconnect loop, which may try a failed member every 30 s. The more members have failed, the more likely it does."""
    process = pool.members[member]
    if process.list_n == 1:
        join_pool(pool, member)
    set_timer(pool, member_timer(pool, RECONNECT_TIMER, member), pool.clock[0].now + pool.setting[0].reconnect_ms)
    if process.failed_n > 0 and not process.blocked and random_fraction(pool) * process.alive_n <= process.failed_n:
        _exchange_member_lists(pool, member, _random_failed_member(pool, member), 1)


@compiled
def _random_failed_member(pool: PoolArrays, member: int) -> int:
    """Return a random member that serf lists as failed, by drawing names until one is found."""
    total = len(pool.members)
    for _ in range(64):
        subject = random_below(pool, total)
        if pool.pairs[member, subject].serf == DEAD:
            return subject
    chosen, subject = random_below(pool, pool.members[member].failed_n), 0
    while chosen > 0 or pool.pairs[member, subject].serf != DEAD:
        chosen -= int(pool.pairs[member, subject].serf == DEAD)
        subject += 1
    return subject
