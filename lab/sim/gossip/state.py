"""Defines the arrays that hold the whole state of a gossip pool.

Numba compiles code on arrays, so records refer to each other by index. Arrays with an entry for
each pair of names have narrow types, and take memory only where they were written to. They start
as zeros, so a *ref*, such as `message_ref`, is an index plus one, and 0 means that there is none.

A *name* is the number of a process, and a *view* is what one member believes about another, the
*subject*. The package's docstring has the other words.
"""

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Timing

NONE = -1
"""This value stands for a missing member, index or time, since an integer array has no None."""
PLAINTEXT = 0
"""Gossip keys are numbers, and this one stands for no encryption."""

ABSENT, ALIVE, SUSPECT, DEAD, LEFT = range(5)
"""A view has one of these states, and a message of gossip has the state that it claims as its
*kind*. ABSENT means never known, or forgotten."""

STATE_BITS = 0b0111
CONFIRMED_BIT = 0b1000
INCARNATION_SHIFT = 4
"""A view is one number, so that sixteen fit into a cache line. It has the state in its low bits,
then a bit that is set if a suspicion needs no more confirmations, and then the incarnation."""

TRANSMISSIONS, PUSH_PULL_MS, SUSPICION_MS = range(3)
"""The columns of `by_pool_size` say how often a message is sent, and how far push/pulls are apart.
Column SUSPICION_MS + c has the length of a suspicion with c confirmations."""


def _record_dtype(field_type: type[np.integer[Any]], *fields: str) -> np.dtype[np.void]:
    return np.dtype([(field, field_type) for field in fields], align=True)


MEMBER_DTYPE = _record_dtype(
    np.int64,
    # The arrival of a packet needs only these fields, which fit into one cache line.
    "running",
    "blocked",  # The process gets no CPU.
    "has_unread",  # Packets wait in the socket, so a new one must queue behind them.
    "accepted_keys",  # Bit k is set if the member accepts gossip key k.
    "key",  # The member sends with this gossip key.
    "list_length",
    "queue_length",
    "socket_rows",
    # See broadcasts.py.
    "long_lists",  # Bit k is set if the queue has a long message that was sent k times.
    "short_lists",
    "last_message_number",
    "free_message_ref",
    # See network.py.
    "socket_start",
    "socket_bytes",
    "is_socket_pending",
    # These counters are the results of a simulation.
    "packets",  # The member sent this many packets and bytes.
    "bytes",
    "pings",
    "exchanges",  # It began this many push/pulls.
    "updates",  # It heard this many new incarnations.
    "false_positives",  # It marked a healthy running member as failed this often.
    "resurrections",  # It took an ended process for alive again this often.
    # These fields describe the member's part in the pool.
    "incarnation",
    "health_score",  # 0 is healthy. A higher score makes the member's probes longer.
    "joins_through",
    "leaving",
    "anomalous",  # An experiment disturbs the member, so its failure is no false positive.
    "observer",  # The member writes each change that serf sees into the pool's log.
    "serf_alive",  # Serf lists this many members as alive, and as failed.
    "serf_failed",
    "laps",  # The member probed its whole list this often since the last shuffle.
    "blocked_until_ms",
    "woke_ms",
    "serving_until_ms",  # The push/pulls of other members keep it busy until then.
    "ended_ms",
    "first_suspected_ms",  # After its end, another member first suspected it then.
    "first_failed_ms",
    # See probe.py.
    "phase",
    "list_position",
    "target",
    "target_incarnation",
    "target_state",
    "serial",  # Each probe has a new number, by which late answers are recognized.
    "deadline_ms",
    "relays_asked_ms",
    "nacks_expected",
    "nacks",
    # A loop that is busy or blocked does this work later.
    "probe_tick_kept",
    "gossip_ticks_kept",
    "push_pull_kept",
    "awaited_partner",
)
"""A member's record describes one process, with its loops and queues."""

PAIR_DTYPE = _record_dtype(np.int32, "changed_ms", "message_ref", "suspicion_ref", "serf_state")
"""A pair holds what a member knows of a subject besides the view: when the state changed, the
queued message about the subject, the running suspicion against it, and the state in serf's list."""

BROADCAST_DTYPE = _record_dtype(
    np.int32,
    "number",  # A newer message of the same member has a higher number.
    "incarnation",
    "next",
    "previous",
    "subject",
    "accuser",
    "kind",
    "times_sent",
)
"""A broadcast is a message in a member's queue, linked to its neighbours in one of the lists."""

TIMER_DTYPE = _record_dtype(np.int32, "due_ms", "next", "previous")
"""A timer is linked to the others that are due in the same millisecond."""

RELAY_DTYPE = _record_dtype(np.int64, "relay", "serial", "is_answered")
"""A request for an indirect ping names the relay, and the probe that the request belongs to."""

CLOCK_DTYPE = _record_dtype(np.int64, "now_ms", "is_firing_timers")
"""The clock has the simulated time, and says whether a new timer can still fire at that time."""

USAGE_DTYPE = _record_dtype(
    np.int64, "pending_sockets", "script", "log", "broadcasts", "suspicions", "free_suspicion_ref"
)
"""The usage says how many rows of each shared array were used, and which suspicion to reuse."""

SETTINGS_DTYPE = _record_dtype(
    np.int64,
    *Timing.__dataclass_fields__,
    "lha_probe",
    "buddy",
    "confirmations_wanted",  # This many confirmations give a suspicion its shortest length.
    "push_pulls_max",
    "scale",  # Each name of a thinned pool represents this many.
)
"""The settings are the `Rules` of constants.py as numbers."""


class PoolArrays(NamedTuple):
    """Holds all of a pool's state. M is the number of names.

    Compiled code can only change what is in an array, so single values are arrays of length 1.

    Args:
        views: (M, M), by member and subject.
        pairs: (M, M) PAIR_DTYPE, by member and subject.
        member_lists: (M, M), the names that each member knows, in the order of its probes. Only
            the first `list_length` of a row count.
        broadcasts: BROADCAST_DTYPE, the queued messages of all members.
        suspicions: the running suspicions of all members, one per row (suspicions.py).
        members: (M,) MEMBER_DTYPE.
        queue_ends: where the lists of each member's broadcast queue begin and end (broadcasts.py).
        timers: TIMER_DTYPE, by the number of the timer (wheel.py).
        wheel: the first timer of each millisecond.
        relay_requests: (M, INDIRECT_NODES_MAX) RELAY_DTYPE, those of each member's current probe.
        sockets: for each member, a ring buffer with the rows of its unread packets (packet.py).
        packets: the rows of the two packets that can be under way at a time.
        packet_rows: (2,), the number of rows of these packets.
        gossip_targets: the members that get a packet in the current round of gossip.
        by_pool_size: (M + 1, columns), what depends on the length of a member's list.
        gossip_order, probe_order: (M,), the members, sorted by the phase of that ticker.
        gossip_starts, probe_starts: for each millisecond of the ticker's interval, where the
            members with that phase begin in the order.
        pending_sockets: (M,), the members whose socket must be read.
        script: rows of (ms, action, member, argument), sorted by time (script.py).
        log: rows of (ms, observer, subject, new state), sorted by time.
        clock: (1,) CLOCK_DTYPE.
        usage: (1,) USAGE_DTYPE.
        rng_state: (1,), the state of the random number generator (rng.py).
        settings: (1,) SETTINGS_DTYPE.
    """

    views: NDArray[np.int32]
    pairs: NDArray[Any]
    member_lists: NDArray[np.int32]
    broadcasts: NDArray[Any]
    suspicions: NDArray[np.int32]
    members: NDArray[Any]
    queue_ends: NDArray[np.int32]
    timers: NDArray[Any]
    wheel: NDArray[np.int32]
    relay_requests: NDArray[Any]
    sockets: NDArray[np.int32]
    packets: NDArray[np.int64]
    packet_rows: NDArray[np.int64]
    gossip_targets: NDArray[np.int64]
    by_pool_size: NDArray[np.int64]
    gossip_order: NDArray[np.int64]
    probe_order: NDArray[np.int64]
    gossip_starts: NDArray[np.int64]
    probe_starts: NDArray[np.int64]
    pending_sockets: NDArray[np.int64]
    script: NDArray[np.int64]
    log: NDArray[np.int64]
    clock: NDArray[Any]
    usage: NDArray[Any]
    rng_state: NDArray[np.uint64]
    settings: NDArray[Any]
