"""Advances a gossip pool in steps of one millisecond.

Each step applies the script's actions, fires the timers and then the tickers, and lets members read
the packets that wait in their sockets. A *timer* fires once, at the time for which it was set
(wheel.py). A *ticker* drives a member's probe or gossip loop. It fires once in each interval, at a
random offset that the member keeps for the whole run.

The *script* lists what the outside world does to the members (script.py). For example, it *blocks*
a member, which then gets no CPU, so that packets pile up in its socket. The socket holds them as
*rows*: a *head* for each ping, ack or nack, and one row for each message of gossip.
"""

from lab.sim.compiled import compiled, compiled_entry_point
from lab.sim.constants import MESSAGES_PER_MS
from lab.sim.gossip import answers, exchange, packet, probe, rounds, script, wheel
from lab.sim.gossip.network import pop_socket_row
from lab.sim.gossip.rules import expire_suspicion, handle_message
from lab.sim.gossip.state import NONE, PoolArrays


@compiled_entry_point
def run_event_loop(pool: PoolArrays, end_ms: int) -> None:
    """Simulate the pool from its current time up to `end_ms`."""
    clock = pool.clock[0]  # The array has this one record, and assigning to it changes the pool.
    while clock.now_ms < end_ms:
        clock.accepts_timers_for_now = True
        script.apply_due_actions(pool)
        _fire_timers(pool)
        clock.accepts_timers_for_now = False

        _fire_tickers(pool)
        _read_pending_sockets(pool)
        clock.now_ms += 1


@compiled
def _fire_timers(pool: PoolArrays) -> None:
    """Fire the timers that are due, also those that are set for this millisecond meanwhile."""
    first_suspicion_timer = wheel.suspicion_timer(pool, 0)

    number = wheel.pop_due_timer(pool)
    while number != NONE:
        if number >= first_suspicion_timer:
            expire_suspicion(pool, number - first_suspicion_timer)
        else:
            kind, member = wheel.kind_and_member_of(pool, number)
            if pool.members[member].is_running:
                _fire_member_timer(pool, kind, member)
        number = wheel.pop_due_timer(pool)


@compiled
def _fire_member_timer(pool: PoolArrays, kind: int, member: int) -> None:
    if kind == wheel.PROBE_TIMER:
        probe.handle_probe_timer(pool, member)
    elif kind == wheel.PUSH_PULL_TIMER:
        exchange.handle_push_pull_timer(pool, member)
    elif kind == wheel.RECONNECT_TIMER:
        exchange.handle_reconnect_timer(pool, member)
    elif kind == wheel.UNBLOCK_TIMER:
        script.unblock_member(pool, member)
    else:  # The remaining kinds are the nack timers, one for each relay of the member's probe.
        answers.handle_nack_timer(pool, member, relay_position=kind - wheel.FIRST_NACK_TIMER)


@compiled
def _fire_tickers(pool: PoolArrays) -> None:
    now_ms = pool.clock[0].now_ms

    # `probe_order` has the members sorted by offset, and `probe_starts` says where each begins.
    probe_offset = now_ms % pool.timing.probe_interval_ms
    for position in range(pool.probe_starts[probe_offset], pool.probe_starts[probe_offset + 1]):
        member = pool.probe_order[position]
        if pool.members[member].is_running and not pool.members[member].is_leaving:
            probe.handle_probe_tick(pool, member)

    # A leaving member still gossips, because it has to spread the news that it leaves.
    gossip_offset = now_ms % pool.timing.gossip_interval_ms
    for position in range(pool.gossip_starts[gossip_offset], pool.gossip_starts[gossip_offset + 1]):
        member = pool.gossip_order[position]
        if pool.members[member].is_running and pool.members[member].queue_length > 0:
            rounds.handle_gossip_tick(pool, member)


@compiled
def _read_pending_sockets(pool: PoolArrays) -> None:
    """Let the members in `pending_sockets` read, and keep only those with more to read in it."""
    usage = pool.usage[0]
    pending_at_start = usage.pending_socket_count

    # The list is compacted in place: sockets that stay pending move to its front.
    kept = 0
    for position in range(pending_at_start):
        member = pool.pending_sockets[position]
        process = pool.members[member]
        if process.is_running and not process.is_blocked:
            _read_socket(pool, member)

        if process.is_running and process.socket_rows > 0:
            pool.pending_sockets[kept] = member
            kept += 1
        else:
            process.is_socket_pending = False

    # The readers' answers may have made more sockets pending. Those are read in the next step.
    for position in range(pending_at_start, usage.pending_socket_count):
        pool.pending_sockets[kept] = pool.pending_sockets[position]
        kept += 1
    usage.pending_socket_count = kept


@compiled
def _read_socket(pool: PoolArrays, member: int) -> None:
    process = pool.members[member]
    messages_read = 0
    while messages_read < MESSAGES_PER_MS and process.socket_rows > 0:
        row = pop_socket_row(pool, member)
        if row.kind in packet.HEAD_KINDS:
            # The handler expects a packet in a buffer (a *slot*). Its gossip is in the next rows.
            messages_read += 1
            pool.packets[packet.FIRST_SLOT, packet.HEAD] = row
            pool.packet_rows[packet.FIRST_SLOT] = 1
            answers.handle_probe_packet(pool, packet.FIRST_SLOT, member)
        else:
            # If only one member in `scale` is simulated, a message stands for that many.
            messages_read += pool.scale
            if row.kind != NONE:  # An empty head stands for messages that are not simulated.
                handle_message(pool, member, row.kind, row.subject, row.incarnation, row.accuser)
