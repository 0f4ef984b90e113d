"""Applies scripted actions to members at given times, and lets members start, wake up and gossip."""

from lab.sim.compiled import compiled, compiled_entry_point
from lab.sim.gossip import probe
from lab.sim.gossip.broadcasts import enqueue
from lab.sim.gossip.exchange import handle_push_pull_timer, join_pool
from lab.sim.gossip.network import handle_gossip, mark_socket_pending, open_packet, send_with_gossip
from lab.sim.gossip.rng import random_below
from lab.sim.gossip.rules import announce_alive
from lab.sim.gossip.state import ALIVE, DEAD, LEFT, NONE, PUSH_PULL_MS, PoolArrays
from lab.sim.gossip.views import add_to_probe_list, is_gossip_target, reset_probe_list, set_view
from lab.sim.gossip.wheel import PUSH_PULL_TIMER, RECONNECT_TIMER, UNBLOCK_TIMER, member_timer, set_timer

START, KILL, LEAVE, BLOCK, SET_KEY, ACCEPT_KEYS, ANNOUNCE = range(7)
"""These are the actions, some with an argument. START: the member to join through, or NONE. BLOCK: when it ends, in ms. SET_KEY: the
gossip key, 0 for plaintext. ACCEPT_KEYS: one bit for each accepted key. These two may come before START. ANNOUNCE makes a member announce
itself again, as after a change of its tags."""


@compiled
def apply_due_actions(pool: PoolArrays) -> None:
    """Apply the scripted actions that are due in this millisecond."""
    clock = pool.clock[0]
    while clock.script_at < len(pool.script) and pool.script[clock.script_at, 0] <= clock.now:
        line = pool.script[clock.script_at]
        clock.script_at += 1
        action, member, argument = line[1], line[2], line[3]
        if action == START:
            _start_member(pool, member, argument)
        elif action == SET_KEY:
            pool.members[member].key = argument
        elif action == ACCEPT_KEYS:
            pool.members[member].accepts = argument
        elif pool.members[member].running:
            _apply_to_running_member(pool, action, member, argument)


@compiled
def _apply_to_running_member(pool: PoolArrays, action: int, member: int, argument: int) -> None:
    process = pool.members[member]
    if action == KILL:
        process.running = process.blocked = process.waiting = process.inbox_n = 0
        process.ended_ms = pool.clock[0].now
    elif action == LEAVE and not process.leaving:
        process.leaving = 1
        enqueue(pool, member, member, LEFT, process.inc, member)
        set_view(pool, member, member, DEAD, process.inc)
    elif action == BLOCK:
        process.blocked = 1
        process.block_end_ms = max(process.block_end_ms, argument)
        set_timer(pool, member_timer(pool, UNBLOCK_TIMER, member), process.block_end_ms)
    elif action == ANNOUNCE:
        announce_alive(pool, member, process.inc + 1)


@compiled
def _start_member(pool: PoolArrays, member: int, home: int) -> None:
    """Start a process: it announces itself and joins."""
    process = pool.members[member]
    if process.running or process.ended_ms != NONE:
        return
    process.running = process.inc = process.alive_n = 1
    process.home = home
    add_to_probe_list(pool, member, member)
    set_view(pool, member, member, ALIVE, 1)
    pool.pairs[member, member].serf = ALIVE
    enqueue(pool, member, member, ALIVE, 1, member)
    _start_member_timers(pool, member, random_below(pool, pool.tables[1, PUSH_PULL_MS]) + pool.tables[1, PUSH_PULL_MS])
    join_pool(pool, member)


@compiled
def _start_member_timers(pool: PoolArrays, member: int, first_ms: int) -> None:
    """Schedule the first push/pull after `first_ms`, and serf's reconnect at a random time. Source: memberlist state.go pushPullTrigger."""
    set_timer(pool, member_timer(pool, PUSH_PULL_TIMER, member), pool.clock[0].now + first_ms)
    set_timer(pool, member_timer(pool, RECONNECT_TIMER, member), pool.clock[0].now + 1 + random_below(pool, pool.setting[0].reconnect_ms))


@compiled_entry_point
def start_steady_pool(pool: PoolArrays, count: int) -> None:
    """Start the first `count` members in a steady pool: they know each other, have no messages queued, and are at random points of their
    probe laps.
    """
    for member in range(count):
        process = pool.members[member]
        process.running = process.inc = 1
        process.alive_n = process.list_n = count
        for subject in range(count):
            set_view(pool, member, subject, ALIVE, 1)
            pool.pairs[member, subject].serf = ALIVE
            pool.order[member, subject] = subject
        reset_probe_list(pool, member)
        process.probe_at = random_below(pool, count)
        if pool.setting[0].scale > 1:
            process.laps = random_below(pool, pool.setting[0].scale)
        _start_member_timers(pool, member, random_below(pool, pool.tables[count, PUSH_PULL_MS]))


@compiled
def unblock_member(pool: PoolArrays, member: int) -> None:
    """Unblock a member: its loops continue, and then it reads its socket."""
    process = pool.members[member]
    process.blocked = 0
    process.woke_ms = pool.clock[0].now
    probe.resume_blocked_probe(pool, member)
    rounds, process.gossip_waits = process.gossip_waits, 0
    for _ in range(rounds):
        _send_gossip_round(pool, member)
    if process.exchange_waits:
        process.exchange_waits = 0
        handle_push_pull_timer(pool, member)
    if process.inbox_n > 0:
        mark_socket_pending(pool, member)


@compiled
def handle_gossip_tick(pool: PoolArrays, member: int) -> None:
    """Handle a tick of a member's gossip loop. A blocked loop has stopped before its first packet, and keeps one more tick."""
    if pool.members[member].blocked:
        pool.members[member].gossip_waits = min(2, pool.members[member].gossip_waits + 1)
    else:
        _send_gossip_round(pool, member)


@compiled
def _send_gossip_round(pool: PoolArrays, member: int) -> None:
    """Send a packet of broadcasts to each of a few random members that are alive, suspect, or dead for a short time.

    Source: memberlist state.go:590 gossip.
    """
    for number in range(_choose_gossip_targets(pool, member)):
        if pool.members[member].queued_n == 0:
            return
        target = pool.chosen[number]
        open_packet(pool, 0, NONE, member, NONE, NONE, NONE)
        if send_with_gossip(pool, 0, target, 0):
            handle_gossip(pool, 0, target)


@compiled
def _choose_gossip_targets(pool: PoolArrays, member: int) -> int:
    """Choose different targets for a round, put them into `chosen`, and return their number.

    The first draws are made together, so that their reads overlap in the processor. Unsuitable ones are drawn again.
    Source: memberlist util.go kRandomNodes: at most 3 n draws.
    """
    length, wanted, tries, count = pool.members[member].list_n, pool.setting[0].gossip_nodes, 0, 0
    while count < wanted and tries < 3 * length:
        drawn = count
        for place in range(count, wanted):
            pool.chosen[place] = pool.order[member, random_below(pool, length)]
        tries += wanted - count
        for place in range(drawn, wanted):
            target = pool.chosen[place]
            if is_gossip_target(pool, member, target) and not _is_target_chosen(pool, target, count):
                pool.chosen[count] = target
                count += 1
    return count


@compiled
def _is_target_chosen(pool: PoolArrays, target: int, count: int) -> bool:
    is_chosen = False
    for place in range(count):
        is_chosen = is_chosen or pool.chosen[place] == target
    return is_chosen
