"""Runs the pool. In each millisecond it applies the script, fires timers and tickers, and reads the sockets."""

from lab.sim.compiled import compiled, compiled_entry_point
from lab.sim.constants import MESSAGES_PER_MS
from lab.sim.gossip import probe, script, wheel
from lab.sim.gossip.exchange import handle_push_pull_timer, handle_reconnect_timer
from lab.sim.gossip.rules import expire_suspicion, handle_message
from lab.sim.gossip.state import NONE, PING, PoolArrays


@compiled_entry_point
def run_event_loop(pool: PoolArrays, end_ms: int) -> None:
    """Simulate from the pool's current time to `end_ms`."""
    clock = pool.clock[0]
    while clock.now < end_ms:
        clock.timers_open = 1
        script.apply_due_actions(pool)
        _fire_timers(pool)
        clock.timers_open = 0
        _fire_tickers(pool)
        _read_all_sockets(pool)
        clock.now += 1


@compiled
def _fire_timers(pool: PoolArrays) -> None:
    total = len(pool.members)
    timer = wheel.pop_due_timer(pool)
    while timer != NONE:
        if timer >= wheel.TIMERS_PER_MEMBER * total:
            expire_suspicion(pool, timer - wheel.TIMERS_PER_MEMBER * total)
        elif pool.members[timer % total].running:
            _fire_member_timer(pool, timer // total, timer % total)
        timer = wheel.pop_due_timer(pool)


@compiled
def _fire_member_timer(pool: PoolArrays, kind: int, member: int) -> None:
    if kind == wheel.PROBE_TIMER:
        probe.handle_probe_timer(pool, member)
    elif kind == wheel.PUSH_PULL_TIMER:
        handle_push_pull_timer(pool, member)
    elif kind == wheel.RECONNECT_TIMER:
        handle_reconnect_timer(pool, member)
    elif kind == wheel.UNBLOCK_TIMER:
        script.unblock_member(pool, member)
    else:
        probe.send_nack(pool, member, kind - wheel.RELAY_TIMERS)


@compiled
def _fire_tickers(pool: PoolArrays) -> None:
    """Fire the tickers of the probe loops, then those of the gossip loops."""
    clock, setting = pool.clock[0], pool.setting[0]
    phase = clock.now % setting.probe_interval_ms
    for place in range(pool.probe_starts[phase], pool.probe_starts[phase + 1]):
        member = pool.by_probe_ms[place]
        if pool.members[member].running and not pool.members[member].leaving:
            probe.handle_probe_tick(pool, member)
    phase = clock.now % setting.gossip_interval_ms
    for place in range(pool.gossip_starts[phase], pool.gossip_starts[phase + 1]):
        member = pool.by_gossip_ms[place]
        if pool.members[member].running and pool.members[member].queued_n > 0:
            script.handle_gossip_tick(pool, member)


@compiled
def _read_all_sockets(pool: PoolArrays) -> None:
    """Do one millisecond of work for each member that has something in its socket and is not blocked."""
    kept, waiting = 0, pool.clock[0].busy_n
    for place in range(waiting):
        member = pool.busy[place]
        process = pool.members[member]
        if process.running and not process.blocked:
            _read_socket(pool, member)
        process.busy = int(process.running and process.inbox_n > 0)
        if process.busy:
            pool.busy[kept] = member
            kept += 1
    for place in range(waiting, pool.clock[0].busy_n):
        pool.busy[kept] = pool.busy[place]
        kept += 1
    pool.clock[0].busy_n = kept


@compiled
def _read_socket(pool: PoolArrays, member: int) -> None:
    """Read as many packets from a member's socket as it can handle in one millisecond."""
    process, ring, taken = pool.members[member], pool.inbox.shape[1], 0
    while taken < MESSAGES_PER_MS and process.inbox_n > 0:
        line = pool.inbox[member, process.inbox_at]
        process.inbox_at = (process.inbox_at + 1) % ring
        process.inbox_n -= 1
        process.inbox_bytes -= line[5]
        process.waiting = int(process.inbox_n > 0)
        if line[0] < PING:
            taken += pool.setting[0].scale
            handle_message(pool, member, line[0], line[1], line[2], line[3])
        else:
            taken += 1
            for column in range(5):
                pool.packets[0, 0, column] = line[column]
            pool.packet_n[0] = 1
            probe.handle_probe_message(pool, 0, member)
