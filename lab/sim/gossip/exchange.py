"""Implements the push/pull, in which two members exchange their complete lists over TCP.

Each side then handles every entry of the other's list like a message, which repairs what gossip has
missed. A member makes a push/pull on three occasions: to join the pool, at regular intervals with a
random member that seems alive, and to reconnect to a member that has failed.

A *blocked* member gets no CPU, so it can neither begin nor answer a push/pull. *Serf*, the layer
above memberlist, remembers failed members. In a large pool, each simulated member stands for
`scale` members (thinned.py), so its list takes longer to send.

Source: memberlist state.go pushPull, pushPullNode and mergeState; net.go handleConn; serf
serf.go:1615 handleReconnect.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import NO_PUSH_PULL_LIMIT, PUSH_PULL_ENTRY_US
from lab.sim.gossip.network import keys_match
from lab.sim.gossip.rng import random_below, random_fraction
from lab.sim.gossip.rules import merge_remote_view
from lab.sim.gossip.state import ALIVE, DEAD, NONE, PoolArrays
from lab.sim.gossip.views import DRAWS_PER_MEMBER, random_listed_member, state_of
from lab.sim.gossip.wheel import PUSH_PULL_TIMER, RECONNECT_TIMER, first_awake_ms, set_member_timer

FAILED_MEMBER_DRAWS_MAX = 64
"""The search for a failed member draws this many members before it goes through all of them."""


@compiled
def join_pool(pool: PoolArrays, member: int) -> None:
    """Let a new member exchange lists with the member that it joins through."""
    process = pool.members[member]
    if process.joins_through != NONE and not process.is_blocked:
        # All the newcomers that this one stands for join at the same time.
        _exchange_lists(pool, member, process.joins_through, client_count=pool.scale)


@compiled
def handle_push_pull_timer(pool: PoolArrays, member: int) -> None:
    """Begin the member's regular push/pull, or resume one that was waiting for its partner."""
    process = pool.members[member]
    if process.is_blocked:
        process.has_missed_push_pull = True  # `unblock_member` calls this function again.
        return

    if process.awaited_partner != NONE:
        # The member waits only once, even if the partner is blocked again by now.
        _finish_push_pull(pool, member, process.awaited_partner)
        return

    partner = _choose_partner(pool, member)
    if partner != NONE and _wakes_before_timeout(pool, partner):
        process.awaited_partner = partner
        set_member_timer(pool, PUSH_PULL_TIMER, member, first_awake_ms(pool.members[partner]))
    else:
        _finish_push_pull(pool, member, partner)


@compiled
def handle_reconnect_timer(pool: PoolArrays, member: int) -> None:
    """Repeat a join that has failed, and perhaps try a push/pull with one failed member."""
    process = pool.members[member]
    knows_only_itself = process.list_length == 1
    if knows_only_itself:
        join_pool(pool, member)

    set_member_timer(pool, RECONNECT_TIMER, member, pool.clock[0].now_ms + pool.timing.reconnect_ms)
    if process.serf_failed_count == 0 or process.is_blocked:
        return

    # The probability of an attempt is the number of failed members divided by that of alive ones.
    if random_fraction(pool) * process.serf_alive_count <= process.serf_failed_count:
        _exchange_lists(pool, member, _random_failed_member(pool, member), client_count=1)


@compiled
def _finish_push_pull(pool: PoolArrays, member: int, partner: int) -> None:
    """Exchange lists, unless the partner is NONE, and schedule the next regular push/pull."""
    process = pool.members[member]
    process.awaited_partner = NONE
    if partner != NONE:
        _exchange_lists(pool, member, partner, client_count=1)

    interval_ms = pool.limits_by_list_length[process.list_length].push_pull_ms
    set_member_timer(pool, PUSH_PULL_TIMER, member, pool.clock[0].now_ms + interval_ms)


@compiled
def _choose_partner(pool: PoolArrays, member: int) -> int:
    """Return a random other member that seems alive, or NONE if the draws find none."""
    for _ in range(DRAWS_PER_MEMBER * pool.members[member].list_length):
        candidate = random_listed_member(pool, member)
        if candidate != member and state_of(pool, member, candidate) == ALIVE:
            return candidate
    return NONE


@compiled
def _wakes_before_timeout(pool: PoolArrays, partner: int) -> bool:
    """Return whether the partner is blocked, but so briefly that a TCP connection would wait."""
    process = pool.members[partner]
    is_brief = first_awake_ms(process) - pool.clock[0].now_ms <= pool.timing.tcp_timeout_ms
    return bool(process.is_running and process.is_blocked and is_brief)


@compiled
def _exchange_lists(pool: PoolArrays, member: int, partner: int, client_count: int) -> None:
    """Let two members merge each other's lists, unless the partner is unreachable or too busy.

    The exchange takes effect at once. But the partner stays busy for as long as it would need to
    serve `client_count` members like this one, one after the other.
    """
    process = pool.members[member]
    partner_process = pool.members[partner]
    can_answer = partner_process.is_running and not partner_process.is_blocked
    if not can_answer or not keys_match(pool, member, partner):
        return

    # For example, two lists of 1,000 members take 40 ms.
    entries = pool.scale * (process.list_length + partner_process.list_length)
    duration_ms = max(1, entries * PUSH_PULL_ENTRY_US // 1000)

    # To estimate how many exchanges the partner is serving, assume that all are this long.
    now_ms = pool.clock[0].now_ms
    wait_ms = max(0, partner_process.serving_until_ms - now_ms)
    exchanges_ahead = wait_ms // duration_ms
    if pool.push_pulls_max != NO_PUSH_PULL_LIMIT and exchanges_ahead >= pool.push_pulls_max:
        return

    partner_process.serving_until_ms = now_ms + wait_ms + client_count * duration_ms
    process.exchanges += 1
    _merge_lists(pool, member, partner)


@compiled
def _merge_lists(pool: PoolArrays, member: int, partner: int) -> None:
    # Merging changes the lists, so both are copied first.
    pushed_members = pool.member_lists[member, : pool.members[member].list_length].copy()
    pulled_members = pool.member_lists[partner, : pool.members[partner].list_length].copy()
    pushed_views = pool.views[member][pushed_members]
    pulled_views = pool.views[partner][pulled_members]

    for position in range(len(pushed_members)):
        merge_remote_view(pool, partner, pushed_members[position], pushed_views[position])
    for position in range(len(pulled_members)):
        merge_remote_view(pool, member, pulled_members[position], pulled_views[position])


@compiled
def _random_failed_member(pool: PoolArrays, member: int) -> int:
    """Return a random member that this one's serf lists as failed. There must be at least one."""
    for _ in range(FAILED_MEMBER_DRAWS_MAX):
        subject = random_below(pool, len(pool.members))
        if pool.pairs[member, subject].serf_state == DEAD:
            return subject

    # Few members have failed, so go through all, and skip a random number of the failed ones.
    to_skip = random_below(pool, pool.members[member].serf_failed_count)
    for subject in range(len(pool.members)):
        if pool.pairs[member, subject].serf_state == DEAD:
            if to_skip == 0:
                return subject
            to_skip -= 1
    return NONE
