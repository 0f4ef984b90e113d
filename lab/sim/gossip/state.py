"""Defines the arrays of a pool and their layout.

`M` is the number of names: every process that ever starts gets its own. Arrays of M x M are narrow, to save memory; untouched parts take
none.
"""

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Timing

ABSENT, ALIVE, SUSPECT, DEAD, LEFT = range(5)
"""These are the states of a view, and the kinds of messages about it. ABSENT means never known, or forgotten."""
STATE_BITS, CONFIRMED_BIT, INCARNATION_SHIFT = 7, 8, 4
"""A view is one number: the state in the low bits, one bit if a suspicion needs no more confirmations, then the incarnation."""
PING, ACK, NACK, INDIRECT = 5, 6, 7, 8
"""These kinds of messages can be the head of a packet."""

NONE = -1
TRANSMIT_COUNTS_MAX = 33
"""A broadcast queue has this many transmission counts. Their limit is 4 x ceil(log10(n + 1)), so 32 is enough for 10^8 members."""
TIMER_WHEEL_MS = 1 << 19
"""The timer wheel covers 524 s. With 41,000 members, a push/pull is due every 360 s, and the longest suspicion lasts 111 s."""
PACKET_ROWS_MAX = 260
"""A packet under construction has a line for its head and for up to 255 messages."""
QUEUE_BLOCK_SIZE = 16
"""Members take places in `queued` in blocks of this size (512 bytes), and reuse free ones first. A member of a calm pool has about this
many messages queued, so they stay in the processor's cache."""


def _record_dtype(kind: Any, names: str) -> np.dtype[np.void]:
    return np.dtype([(name, kind) for name in names.split()], align=True)


PAIR_DTYPE = _record_dtype(np.int32, "changed_ms message suspicion serf")
"""A pair holds what one member knows of another in addition to the view: when the state changed, 1 + the place of the queued message
about it, 1 + the place of the running suspicion against it (0 if there is none), and the state that serf lists."""
QUEUED_MESSAGE_DTYPE = _record_dtype(np.int32, "number inc next previous subject accuser kind level")
"""A queued message has its number in the order of queuing, its content, how often it was sent (`level`), and its neighbours in the list."""
TIMER_DTYPE = _record_dtype(np.int32, "due_ms next previous")
RELAY_DTYPE = _record_dtype(np.int64, "relay serial done")
OWNER_COLUMN, SUBJECT_COLUMN, LIST_LENGTH, CONFIRMATIONS, ACCUSERS = range(5)
"""These are the columns of a running suspicion: who suspects whom, the list's length at the start, confirmations, accusers. In a free
place, OWNER_COLUMN is the next free one."""

MEMBER_DTYPE = _record_dtype(
    np.int64,
    """
    running blocked waiting accepts key list_n queued_n inbox_n
    long_levels short_levels queued_id free_place inbox_at inbox_bytes busy
    packets bytes pings exchanges updates false_positives resurrections
    inc score home leaving anomalous observer alive_n failed_n laps
    block_end_ms woke_ms served_until_ms ended_ms first_suspected_ms first_failed_ms
    phase probe_at target target_inc target_state serial deadline_ms indirect_ms expected nacks
    tick_waits gossip_waits exchange_waits partner
    """,
)
"""A member holds a process with its loops and queues. A packet's arrival needs only the first line, 64 bytes.

`waiting`: its socket has messages. `key`: its gossip key, 0 for plaintext. `accepts`: bit k is set if it accepts key k. `long_levels`,
`short_levels`: bit k is set if its queue has alive, or shorter, messages sent k times. `free_place`: 1 + one of its free places in
`queued`. `home`: the member that it joins through. `laps`: over the list since it was last reset. `alive_n`, `failed_n`: members as serf
lists them. `phase` and what follows: see probe.py.

Counted: `packets` and `bytes` sent, `pings`, `exchanges` begun, `updates` (new incarnations heard), `false_positives` (healthy running
members that it marked as failed), `resurrections` (ended processes that it took for alive again)."""

CLOCK_DTYPE = _record_dtype(np.int64, "now timers_open busy_n script_at log_n places_made suspicions_made suspicions_free")
"""`timers_open`: this millisecond's timers have not all fired yet. `..._made`: places of a shared array that were ever used. `..._free`:
1 + the place to reuse next."""

SETTING_DTYPE = _record_dtype(np.int64, " ".join([*Timing.__dataclass_fields__, "probe_lha", "buddy", "wanted", "push_pulls_max", "scale"]))
"""The setting holds the rules of constants.py as numbers. `wanted` confirmations make a suspicion shortest; `ThinnedPool` explains
`scale`."""
TRANSMISSIONS, PUSH_PULL_MS, SUSPICION_MS = range(3)
"""The columns of `tables` are how often a message is sent, the push/pull period, and from SUSPICION_MS on the length of a suspicion with
0, 1 ... confirmations."""


class PoolArrays(NamedTuple):
    """Holds all of a pool's state.

    Args:
        heard: (M, M) int32, each member's view of each name: incarnation, CONFIRMED_BIT, state.
        pairs: (M, M) PAIR_DTYPE.
        order: (M, M) int32, the member list in probing order; the first `list_n` count.
        queued: (Q,) QUEUED_MESSAGE_DTYPE, the messages of all queues.
        suspicions: (S, ACCUSERS + A) int32, the running suspicions of all members.
        members: (M,) MEMBER_DTYPE.
        ends: (M, TRANSMIT_COUNTS_MAX, 2, 3) int32, the first, the last and the last inserted message of each list of the broadcast queue.
            There is a list for each number of transmissions, and one each for alive and for shorter messages.
        timers: (T,) TIMER_DTYPE, see wheel.py.
        slots: (TIMER_WHEEL_MS,) int32, first timer of each ms.
        relays: (M, INDIRECT_NODES_MAX) RELAY_DTYPE, of the member's current probe.
        inbox: (M, I, 6) int32, ring buffer of what waits in the socket: kind, four arguments, bytes to release.
        packets: (2, PACKET_ROWS_MAX, 6) int64, packets under construction; line 0 is the head: kind, sender, origin, relay, serial.
        packet_n: (2,) int64, their lines, the head included.
        chosen: (gossip_nodes,) int64, targets of a round of gossip.
        tables: (M + 1, 3 + A) int64 by list length, see TRANSMISSIONS and following.
        by_gossip_ms, by_probe_ms: (M,) int64, members ordered by the phase of their tickers.
        gossip_starts, probe_starts: (interval + 1,) int64, where each phase begins.
        busy: (M,) int64, members with something in their socket.
        script: (S, 4) int64, what is done to members, ordered by time: ms, action, member, argument.
        log: (L, 4) int64, the observers' notes: ms, observer, subject, event.
        clock: (1,) CLOCK_DTYPE.
        chance: (1,) uint64, state of the random numbers.
        setting: (1,) SETTING_DTYPE.
    """

    heard: NDArray[np.int32]
    pairs: NDArray[Any]
    order: NDArray[np.int32]
    queued: NDArray[Any]
    suspicions: NDArray[np.int32]
    members: NDArray[Any]
    ends: NDArray[np.int32]
    timers: NDArray[Any]
    slots: NDArray[np.int32]
    relays: NDArray[Any]
    inbox: NDArray[np.int32]
    packets: NDArray[np.int64]
    packet_n: NDArray[np.int64]
    chosen: NDArray[np.int64]
    tables: NDArray[np.int64]
    by_gossip_ms: NDArray[np.int64]
    by_probe_ms: NDArray[np.int64]
    gossip_starts: NDArray[np.int64]
    probe_starts: NDArray[np.int64]
    busy: NDArray[np.int64]
    script: NDArray[np.int64]
    log: NDArray[np.int64]
    clock: NDArray[Any]
    chance: NDArray[np.uint64]
    setting: NDArray[Any]
