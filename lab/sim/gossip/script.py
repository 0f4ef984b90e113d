"""Starts a pool's members, and applies the *script*: all that the outside world does to them.

The script is an array with one action per row, sorted by time. For example, the row
(5000, BLOCK, 3, 8000) takes the CPU from member 3 between second 5 and second 8. The actions are:

* START starts the process. The argument is the member that it joins through, or NONE.
* KILL ends the process without a word to the others.
* LEAVE lets the member announce that it leaves. It goes on running until it is killed.
* BLOCK takes the CPU from the member. The argument is when that ends, in ms.
* SET_KEY makes the member encrypt its gossip. The argument is the key's number, or PLAINTEXT.
* ACCEPT_KEYS sets the keys that the member accepts. The argument has bit k set for key k.
* ANNOUNCE lets the member announce itself again, as after a change of its tags.
"""

from lab.sim.compiled import compiled, compiled_entry_point
from lab.sim.gossip.broadcasts import enqueue
from lab.sim.gossip.exchange import handle_push_pull_timer, join_pool
from lab.sim.gossip.network import mark_socket_pending
from lab.sim.gossip.probe import resume_blocked_probe
from lab.sim.gossip.rng import random_below
from lab.sim.gossip.rounds import resume_blocked_gossip
from lab.sim.gossip.rules import announce_alive
from lab.sim.gossip.state import ALIVE, DEAD, LEFT, NONE, PoolArrays
from lab.sim.gossip.views import add_to_member_list, prune_and_shuffle_list, set_view
from lab.sim.gossip.wheel import PUSH_PULL_TIMER, RECONNECT_TIMER, UNBLOCK_TIMER, set_member_timer

START, KILL, LEAVE, BLOCK, SET_KEY, ACCEPT_KEYS, ANNOUNCE = range(7)

COLUMNS = range(4)
AT_MS, ACTION, MEMBER, ARGUMENT = COLUMNS

FIRST_INCARNATION = 1
"""A member's *incarnation* is its version number, which it raises with each announcement."""


@compiled_entry_point
def start_steady_pool(pool: PoolArrays, count: int) -> None:
    """Start the first `count` members as if they had been running for a long time.

    They know each other, have nothing to broadcast, and are at random points of their loops.
    """
    for member in range(count):
        process = pool.members[member]
        process.is_running = True
        process.incarnation = FIRST_INCARNATION
        process.serf_alive_count = count
        process.list_length = count

        for subject in range(count):
            set_view(pool, member, subject, ALIVE, FIRST_INCARNATION)
            pool.pairs[member, subject].serf_state = ALIVE
            pool.member_lists[member, subject] = subject
        prune_and_shuffle_list(pool, member)

        # A member probes its list in order. If only one member in `scale` is simulated
        # (thinned.py), it makes `scale` passes over the list between two shuffles.
        process.list_position = random_below(pool, count)
        if pool.scale > 1:
            process.passes = random_below(pool, pool.scale)

        interval_ms = pool.limits_by_list_length[count].push_pull_ms
        _start_timers(pool, member, random_below(pool, interval_ms))


@compiled
def apply_due_actions(pool: PoolArrays) -> None:
    """Apply the actions whose time has come, in their order."""
    usage = pool.usage[0]
    while usage.applied_action_count < len(pool.script):
        row = usage.applied_action_count
        if pool.script[row, AT_MS] > pool.clock[0].now_ms:
            return
        usage.applied_action_count += 1

        action = pool.script[row, ACTION]
        member = pool.script[row, MEMBER]
        argument = pool.script[row, ARGUMENT]

        # A member can get its keys before it starts. All later actions need a running process.
        process = pool.members[member]
        if action == START:
            _start_member(pool, member, argument)
        elif action == SET_KEY:
            process.key = argument
        elif action == ACCEPT_KEYS:
            process.accepted_keys = argument
        elif process.is_running:
            _apply_to_running_member(pool, action, member, argument)


@compiled
def unblock_member(pool: PoolArrays, member: int) -> None:
    """End a BLOCK. The member's loops continue first, and only then does it read its socket."""
    process = pool.members[member]
    process.is_blocked = False
    process.woke_ms = pool.clock[0].now_ms

    resume_blocked_probe(pool, member)
    resume_blocked_gossip(pool, member)
    if process.has_missed_push_pull:
        process.has_missed_push_pull = False
        handle_push_pull_timer(pool, member)

    if process.socket_rows > 0:
        mark_socket_pending(pool, member)


@compiled
def _apply_to_running_member(pool: PoolArrays, action: int, member: int, argument: int) -> None:
    process = pool.members[member]
    if action == KILL:
        # The process never starts again, so it is enough that nobody reads its socket.
        process.is_running = False
        process.is_blocked = False
        process.has_unread = False
        process.socket_rows = 0
        process.ended_ms = pool.clock[0].now_ms
    elif action == LEAVE and not process.is_leaving:
        _leave(pool, member)
    elif action == BLOCK:
        process.is_blocked = True
        process.blocked_until_ms = max(process.blocked_until_ms, argument)
        set_member_timer(pool, UNBLOCK_TIMER, member, process.blocked_until_ms)
    elif action == ANNOUNCE:
        announce_alive(pool, member, process.incarnation + 1)


@compiled
def _leave(pool: PoolArrays, member: int) -> None:
    """Broadcast LEFT. Views have no such state, and hold a member that has left as DEAD."""
    process = pool.members[member]
    process.is_leaving = True
    enqueue(pool, member, subject=member, kind=LEFT, incarnation=process.incarnation, accuser=NONE)
    set_view(pool, member, subject=member, state=DEAD, incarnation=process.incarnation)


@compiled
def _start_member(pool: PoolArrays, member: int, joins_through: int) -> None:
    """Start a process that knows only itself, and let it join. A member starts only once."""
    process = pool.members[member]
    if process.is_running or process.ended_ms != NONE:
        return

    process.is_running = True
    process.joins_through = joins_through

    # The member lists itself as alive, both in memberlist and in serf, the layer above it.
    add_to_member_list(pool, member, subject=member)
    set_view(pool, member, subject=member, state=ALIVE, incarnation=FIRST_INCARNATION)
    pool.pairs[member, member].serf_state = ALIVE
    process.serf_alive_count = 1
    announce_alive(pool, member, FIRST_INCARNATION)

    # The first regular exchange of whole lists (*push/pull*) follows a random delay and one whole
    # interval (memberlist state.go pushPullTrigger).
    interval_ms = pool.limits_by_list_length[process.list_length].push_pull_ms
    _start_timers(pool, member, random_below(pool, interval_ms) + interval_ms)
    join_pool(pool, member)


@compiled
def _start_timers(pool: PoolArrays, member: int, push_pull_after_ms: int) -> None:
    now_ms = pool.clock[0].now_ms
    set_member_timer(pool, PUSH_PULL_TIMER, member, now_ms + push_pull_after_ms)

    reconnect_after_ms = 1 + random_below(pool, pool.timing.reconnect_ms)
    set_member_timer(pool, RECONNECT_TIMER, member, now_ms + reconnect_after_ms)
