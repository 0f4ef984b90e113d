"""Implements the probe loop of a member, which pings one target per interval, asks relays after the timeout, and decides at the deadline.

A blocked loop stops before sending, but its timers keep running. When it wakes up, its deadline has passed, and it accuses the target.
Source: memberlist state.go:232-521 probe, probeNode; net.go handleIndirectPing.
"""

from lab.sim.compiled import compiled
from lab.sim.constants import ACCUSATION_BYTES, ACK_BYTES, INDIRECT_BYTES, NACK_BYTES, PING_BYTES, RELAY_DELAY_MS
from lab.sim.gossip.network import handle_gossip, open_packet, send_with_gossip, transmit_packet
from lab.sim.gossip.rng import random_below
from lab.sim.gossip.rules import change_health_score, handle_message
from lab.sim.gossip.state import ACK, ALIVE, DEAD, INCARNATION_SHIFT, INDIRECT, NACK, NONE, PING, STATE_BITS, SUSPECT, PoolArrays
from lab.sim.gossip.views import keys_match, reset_probe_list, state_of
from lab.sim.gossip.wheel import PROBE_TIMER, RELAY_TIMERS, cancel_timer, member_timer, set_timer

IDLE, PING_BLOCKED, PING_SENT, RELAYS_BLOCKED, RELAYS_ASKED = range(5)
"""These are the phases of a probe. In PING_BLOCKED and RELAYS_BLOCKED, the loop is blocked before it can send."""


@compiled
def handle_probe_tick(pool: PoolArrays, member: int) -> None:
    """Handle a tick of a member's probe loop. While the loop is busy, one tick is kept and further ones are dropped."""
    if pool.members[member].phase == IDLE:
        _start_probe(pool, member)
    else:
        pool.members[member].tick_waits = 1


@compiled
def _start_probe(pool: PoolArrays, member: int) -> None:
    """Choose the next member of the shuffled list and ping it."""
    target, prober = _next_target(pool, member), pool.members[member]
    if target == NONE:
        return
    heard = pool.heard[member, target]
    prober.target, prober.target_inc, prober.target_state = target, heard >> INCARNATION_SHIFT, heard & STATE_BITS
    prober.serial += 1
    prober.deadline_ms = pool.clock[0].now + pool.setting[0].probe_interval_ms * (prober.score + 1)
    prober.expected = prober.nacks = 0
    prober.phase = PING_BLOCKED
    if not prober.blocked:
        _send_ping(pool, member)


@compiled
def _next_target(pool: PoolArrays, member: int) -> int:
    """Return the next target, round robin over the shuffled list. Dead members and the prober itself are skipped without using the tick."""
    prober, checked = pool.members[member], 0
    while checked < prober.list_n:
        checked += 1
        if prober.probe_at >= prober.list_n:
            _finish_list_pass(pool, member)
            continue
        subject = pool.order[member, prober.probe_at]
        prober.probe_at += 1
        if subject != member and state_of(pool, member, subject) < DEAD:
            return int(subject)
    return NONE


@compiled
def _finish_list_pass(pool: PoolArrays, member: int) -> None:
    """Finish a pass over the member list. If each name represents k members, k passes count as one."""
    prober = pool.members[member]
    prober.probe_at = 0
    prober.laps = (prober.laps + 1) % pool.setting[0].scale
    if prober.laps == 0:
        reset_probe_list(pool, member)


@compiled
def _send_ping(pool: PoolArrays, member: int) -> None:
    """Send the ping; to a suspect the Buddy system adds the accusation instead of other gossip."""
    prober, setting = pool.members[member], pool.setting[0]
    target = prober.target
    prober.pings += 1
    prober.phase = PING_SENT
    open_packet(pool, 0, PING, member, member, NONE, prober.serial)
    if setting.buddy and prober.target_state == SUSPECT:
        accusation = pool.packets[0, 1]
        accusation[0], accusation[1], accusation[2], accusation[3] = SUSPECT, target, prober.target_inc, member
        pool.packet_n[0] = 2
        arrived = transmit_packet(pool, 0, target, PING_BYTES + ACCUSATION_BYTES)
    else:
        arrived = send_with_gossip(pool, 0, target, PING_BYTES)
    if arrived:
        _handle_ping(pool, 0, target)
    if prober.phase == PING_SENT and pool.clock[0].now >= prober.deadline_ms:
        _ask_relays(pool, member)
    elif prober.phase == PING_SENT:
        set_timer(pool, member_timer(pool, PROBE_TIMER, member), min(pool.clock[0].now + setting.probe_timeout_ms, prober.deadline_ms))


@compiled
def handle_probe_message(pool: PoolArrays, slot: int, member: int) -> None:
    """Handle the ping, ack or nack at the start of a packet."""
    kind = pool.packets[slot, 0, 0]
    if kind == PING:
        _handle_ping(pool, slot, member)
    elif kind == ACK:
        _handle_ack(pool, slot, member)
    elif kind == NACK:
        _count_nack(pool, member, pool.packets[slot, 0, 4])
    elif kind == INDIRECT:
        _relay_ping(pool, slot, member)


@compiled
def _handle_ping(pool: PoolArrays, slot: int, member: int) -> None:
    """Answer a ping with an ack, and then read the gossip that came with it."""
    sender, origin, relay, serial = pool.packets[slot, 0, 1], pool.packets[slot, 0, 2], pool.packets[slot, 0, 3], pool.packets[slot, 0, 4]
    other = 1 - slot
    open_packet(pool, other, ACK, member, origin, relay, serial)
    arrived = send_with_gossip(pool, other, sender, ACK_BYTES)
    handle_gossip(pool, slot, member)
    if arrived:
        _handle_ack(pool, other, sender)


@compiled
def _handle_ack(pool: PoolArrays, slot: int, member: int) -> None:
    """Handle an ack at the prober, or at a relay, which passes it on."""
    origin, relay, serial = pool.packets[slot, 0, 2], pool.packets[slot, 0, 3], pool.packets[slot, 0, 4]
    handle_gossip(pool, slot, member)
    if relay == NONE:
        _accept_ack(pool, member, serial)
        return
    job = pool.relays[origin, relay]
    if job.relay != member or job.serial != serial or job.done:
        return
    job.done = 1
    cancel_timer(pool, member_timer(pool, RELAY_TIMERS + relay, origin))
    open_packet(pool, slot, ACK, member, origin, NONE, serial)
    if send_with_gossip(pool, slot, origin, ACK_BYTES):
        handle_gossip(pool, slot, origin)
        _accept_ack(pool, origin, serial)


@compiled
def _accept_ack(pool: PoolArrays, member: int, serial: int) -> None:
    """End a probe that was answered in time."""
    prober = pool.members[member]
    if prober.serial == serial and prober.phase >= PING_SENT and pool.clock[0].now <= prober.deadline_ms:
        change_health_score(pool, member, -1)
        _finish_probe(pool, member)


@compiled
def _finish_probe(pool: PoolArrays, member: int) -> None:
    """Go back to waiting for ticks. A tick that came meanwhile counts now."""
    pool.members[member].phase = IDLE
    timer = member_timer(pool, PROBE_TIMER, member)
    cancel_timer(pool, timer)
    if pool.members[member].tick_waits:
        set_timer(pool, timer, pool.clock[0].now)


@compiled
def handle_probe_timer(pool: PoolArrays, member: int) -> None:
    """Handle the probe loop's timer, which stands for a kept tick, the ping's timeout, or the deadline."""
    prober = pool.members[member]
    if prober.phase == IDLE and prober.tick_waits:
        prober.tick_waits = 0
        _start_probe(pool, member)
    elif prober.phase == PING_SENT:
        prober.phase = RELAYS_BLOCKED
        if not prober.blocked:
            _ask_relays(pool, member)
    elif prober.phase == RELAYS_ASKED:
        _handle_probe_deadline(pool, member)


@compiled
def resume_blocked_probe(pool: PoolArrays, member: int) -> None:
    """Send what a member was about to send when it was blocked."""
    phase = pool.members[member].phase
    if phase == PING_BLOCKED:
        _send_ping(pool, member)
    elif phase == RELAYS_BLOCKED:
        _ask_relays(pool, member)


@compiled
def _ask_relays(pool: PoolArrays, member: int) -> None:
    """Send indirect pings through random members that seem alive, and a direct ping over TCP."""
    prober, setting, count = pool.members[member], pool.setting[0], 0
    prober.phase = RELAYS_ASKED
    prober.indirect_ms = pool.clock[0].now
    for _ in range(3 * prober.list_n):
        if count >= setting.relays:
            break
        relay = pool.order[member, random_below(pool, prober.list_n)]
        if relay in (member, prober.target) or state_of(pool, member, relay) != ALIVE or _is_relay_asked(pool, member, relay, count):
            continue
        job = pool.relays[member, count]
        job.relay, job.serial, job.done = relay, prober.serial, 0
        count += 1
    prober.expected = count if setting.probe_lha else 0
    for number in range(count):
        open_packet(pool, 0, INDIRECT, member, number, prober.target, prober.serial)
        relay = pool.relays[member, number].relay
        if send_with_gossip(pool, 0, relay, INDIRECT_BYTES):
            _relay_ping(pool, 0, relay)
    if prober.phase == RELAYS_ASKED and pool.clock[0].now >= prober.deadline_ms:
        _handle_probe_deadline(pool, member)
    elif prober.phase == RELAYS_ASKED:
        set_timer(pool, member_timer(pool, PROBE_TIMER, member), prober.deadline_ms)


@compiled
def _is_relay_asked(pool: PoolArrays, member: int, relay: int, count: int) -> bool:
    is_asked = False
    for number in range(count):
        is_asked = is_asked or pool.relays[member, number].relay == relay
    return is_asked


@compiled
def _relay_ping(pool: PoolArrays, slot: int, member: int) -> None:
    """Ping the target on behalf of another member, and report back if it does not answer."""
    asker, number, target, serial = pool.packets[slot, 0, 1], pool.packets[slot, 0, 2], pool.packets[slot, 0, 3], pool.packets[slot, 0, 4]
    setting, job, other = pool.setting[0], pool.relays[asker, number], 1 - slot
    open_packet(pool, other, PING, member, asker, number, serial)
    arrived = send_with_gossip(pool, other, target, PING_BYTES)
    handle_gossip(pool, slot, member)
    if setting.probe_lha and job.serial == serial and job.relay == member:
        set_timer(pool, member_timer(pool, RELAY_TIMERS + number, asker), pool.clock[0].now + setting.nack_ms + RELAY_DELAY_MS)
    if arrived:
        _handle_ping(pool, other, target)


@compiled
def send_nack(pool: PoolArrays, asker: int, number: int) -> None:
    """Tell the prober that the target did not answer the relay in time, so that it knows that at least the relay works."""
    job = pool.relays[asker, number]
    relay = pool.members[job.relay]
    if not relay.running or job.done:
        return
    if relay.blocked:
        set_timer(pool, member_timer(pool, RELAY_TIMERS + number, asker), relay.block_end_ms + 1)
        return
    open_packet(pool, 0, NACK, job.relay, asker, NONE, job.serial)
    if send_with_gossip(pool, 0, asker, NACK_BYTES):
        handle_gossip(pool, 0, asker)
        _count_nack(pool, asker, job.serial)


@compiled
def _count_nack(pool: PoolArrays, member: int, serial: int) -> None:
    prober = pool.members[member]
    if prober.phase == RELAYS_ASKED and prober.serial == serial:
        prober.nacks += 1


@compiled
def _handle_probe_deadline(pool: PoolArrays, member: int) -> None:
    """Suspect the target after the deadline has passed without an ack, unless it is reachable over TCP."""
    prober = pool.members[member]
    if _reachable_by_tcp(pool, member):
        change_health_score(pool, member, -1)
    else:
        change_health_score(pool, member, prober.expected - prober.nacks if prober.expected > 0 else 1)
        handle_message(pool, member, SUSPECT, prober.target, prober.target_inc, member)
    _finish_probe(pool, member)


@compiled
def _reachable_by_tcp(pool: PoolArrays, member: int) -> bool:
    """Return whether the target worked at some time between the fallback ping and the deadline."""
    prober, target = pool.members[member], pool.members[pool.members[member].target]
    if not target.running or not keys_match(pool, member, prober.target) or prober.blocked or prober.indirect_ms >= prober.deadline_ms:
        return False
    return not target.blocked or target.woke_ms >= prober.indirect_ms
