"""Defines the arrays that hold the whole state of a gossip pool (Consul's memberlist and serf).

The simulation is compiled with Numba, which is fast on arrays but not on objects. So each kind of
object is a NumPy record, and records refer to each other by their index in an array. For example,
`pool.members[3].health_score` is the health score of member 3.

A *member* is one process, and its number is never reused. Its *view* is what it believes about
another member, the *subject*: a state, and an *incarnation* (the subject's version number).
"""

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.sim.constants import Lifeguard, Timing

NONE = -1
"""This value stands for a missing member, index or time, since an integer array has no None."""
NO_ENTRY = 0
"""In `pairs`, this value stands for a missing index. That array is huge, and takes no memory where
it still has its initial zeros. So entry 0 of `broadcasts` and of `suspicions` is never used."""
PLAINTEXT = 0
"""Gossip keys are numbers, and this one stands for no encryption."""

ABSENT, ALIVE, SUSPECT, DEAD, LEFT = range(5)
"""A view is ABSENT (never known, or forgotten), ALIVE, SUSPECT or DEAD. A message of gossip claims
one of the last four states, its *kind*. Serf, the layer above memberlist, knows no SUSPECT."""
IDLE, PING_DUE, PING_SENT, RELAYS_DUE, RELAYS_ASKED = range(5)
"""A probe goes through these phases in order (probe.py)."""

Record = Any
"""A record is one element of an array below. Assigning to its fields changes the array."""


def _record_dtype(field_type: type[np.integer[Any]], *fields: str) -> np.dtype[np.void]:
    return np.dtype([(field, field_type) for field in fields], align=True)


MEMBER_DTYPE = _record_dtype(
    np.int64,
    # The arrival of a packet needs only these fields, which fit into one cache line.
    "is_running",
    "is_blocked",  # The process gets no CPU.
    "has_unread",  # Packets wait in the socket, so a new one must queue behind them.
    "accepted_keys",  # Bit k is set if the member accepts gossip key k.
    "key",  # The member sends with this gossip key.
    "list_length",  # The member knows this many members, itself included.
    "queue_length",  # This many messages wait in its broadcast queue.
    "socket_rows",  # This many pings, acks, nacks and messages wait in its socket.
    # The broadcast queue has a *bucket* for each size of message and number of transmissions.
    "long_buckets",  # Bit k is set if an alive message that was sent k times is queued.
    "short_buckets",  # This is the same for the other kinds of messages.
    "last_message_number",
    "first_free_broadcast",  # This is an index into `broadcasts`, or NONE.
    # The socket is a ring buffer.
    "socket_start",  # This is the index of the oldest row.
    "socket_bytes",
    "is_socket_pending",  # The member is listed in `pending_sockets`.
    # Counters since the start
    "packets",  # Packets sent
    "bytes",  # Bytes sent
    "pings",  # Direct pings sent
    "exchanges",  # Push/pulls (exchanges of whole lists) begun
    "updates",  # New incarnations heard
    "false_positives",  # Healthy members marked as failed
    "resurrections",  # Ended processes taken for alive again
    # The member's part in the pool
    "incarnation",
    "health_score",  # 0 is healthy. A higher score makes the member's probes longer.
    "joins_through",  # A newcomer first contacts this member. Others have NONE.
    "is_leaving",
    "is_disturbed",  # An experiment disturbs the member, so its failure is no false positive.
    "is_observer",  # The member writes each change that serf sees into the pool's log.
    "serf_alive_count",
    "serf_failed_count",
    "blocked_until_ms",
    "woke_ms",  # It last got the CPU back at this time.
    "serving_until_ms",  # The push/pulls of other members keep it busy until then.
    # When the process ended, and when others first noticed. Each is NONE until it happens.
    "ended_ms",
    "first_suspected_ms",
    "first_failed_ms",
    # A member probes the entries of its list in turn.
    "list_position",  # This entry is next.
    "passes",  # It has gone through the list this often since the last shuffle.
    "probe_phase",
    "target",
    "target_incarnation",
    "target_state",
    "serial",  # Each probe has a new number, by which late answers are recognized.
    "deadline_ms",
    "relays_asked_ms",
    "nacks_expected",
    "nacks",
    # Work that a busy or blocked member has put off
    "has_missed_probe_tick",
    "missed_gossip_ticks",
    "has_missed_push_pull",
    "awaited_partner",  # The push/pull waits until this member gets the CPU back, or has NONE.
)

PAIR_DTYPE = _record_dtype(
    np.int32,
    "changed_ms",  # The state in the member's view of the subject last changed at this time.
    "broadcast_index",  # This is the member's queued message about the subject, or NO_ENTRY.
    "suspicion_index",  # This is its running suspicion of the subject, or NO_ENTRY.
    "serf_state",
)

BROADCAST_DTYPE = _record_dtype(
    np.int32,
    "number",  # A newer message of the same member has a higher number.
    "incarnation",
    "older",  # This is the index of the next older message in its bucket, or NONE.
    "newer",
    "subject",
    "accuser",
    "kind",
    "times_sent",
)

SUSPICION_DTYPE = _record_dtype(
    np.int32,
    "owner",  # This member suspects the subject.
    "subject",
    "began_ms",
    "list_length",  # The owner knew this many members when the suspicion began.
    "confirmations",
    "next_free",  # Entries that are not in use form a linked list.
)

BUCKET_DTYPE = _record_dtype(np.int32, "newest", "last_inserted")
"""A bucket is a linked list of messages. Both fields are indices into `broadcasts`, or NONE."""
TIMER_DTYPE = _record_dtype(np.int32, "due_ms", "next", "previous")
"""The timers that are due in the same millisecond form a linked list."""
RELAY_DTYPE = _record_dtype(np.int64, "relay", "serial", "is_answered")
"""The probe with this serial has asked another member, the relay, to ping its target."""
LIMITS_DTYPE = _record_dtype(np.int64, "transmissions_max", "push_pull_ms", "confirmations_wanted")
CLOCK_DTYPE = _record_dtype(np.int64, "now_ms", "accepts_timers_for_now")

USAGE_DTYPE = _record_dtype(
    np.int64,
    "pending_socket_count",
    "applied_action_count",
    "log_row_count",
    "first_unused_broadcast",  # No entry from this index on was ever handed out.
    "first_unused_suspicion",
    "first_free_suspicion",  # The list of freed entries begins here, or is NONE.
)

LOG_COLUMNS = range(4)
LOG_AT_MS, LOG_OBSERVER, LOG_SUBJECT, LOG_STATE = LOG_COLUMNS
"""The log's row (9500, 0, 7, DEAD) says that member 0 marked member 7 as failed after 9.5 s."""


class PoolArrays(NamedTuple):
    """Holds all of a pool's state. In the shapes, M is the number of members that can ever run.

    Compiled code can only change what is in an array, so single values are arrays of length 1.
    """

    # What the members know (views.py, suspicions.py)
    members: NDArray[Any]  # (M,) MEMBER_DTYPE
    views: NDArray[np.int32]  # (M, M), by member and subject: incarnation << 4 | state
    pairs: NDArray[Any]  # (M, M) PAIR_DTYPE, by member and subject
    member_lists: NDArray[np.int32]  # (M, M), whom each member knows, in the order of its probes
    suspicions: NDArray[Any]  # (M x M,) SUSPICION_DTYPE, shared by all members
    accusers: NDArray[np.int32]  # For each suspicion, its first accuser and those who confirmed it

    # What they send (broadcasts.py, probe.py, rounds.py, network.py)
    broadcasts: NDArray[Any]  # BROADCAST_DTYPE, the queued messages of all members
    buckets: NDArray[Any]  # BUCKET_DTYPE, by member, times sent, and LONG or SHORT
    packed_broadcasts: NDArray[np.int64]  # The messages that went into the current packet
    relay_requests: NDArray[Any]  # (M, RELAYS_MAX) RELAY_DTYPE, for each member's current probe
    gossip_targets: NDArray[np.int64]  # The members that get a packet in the current round
    packets: NDArray[Any]  # (2, rows) packet.ROW_DTYPE, the two packets that are under way
    packet_rows: NDArray[np.int64]  # (2,), the lengths of these packets
    sockets: NDArray[Any]  # (M, rows) packet.ROW_DTYPE, each member's unread packets
    pending_sockets: NDArray[np.int64]  # (M,), the members whose socket must be read

    # When things happen (wheel.py, loop.py, script.py)
    clock: NDArray[Any]  # (1,) CLOCK_DTYPE
    timers: NDArray[Any]  # TIMER_DTYPE, by the number of the timer
    wheel: NDArray[np.int32]  # For each millisecond of a ring, the first timer that is due
    probe_order: NDArray[np.int64]  # (M,), the members, sorted by when in an interval they probe
    probe_starts: NDArray[np.int64]  # For each millisecond, where its members begin in that order
    gossip_order: NDArray[np.int64]  # The same for the rounds of gossip
    gossip_starts: NDArray[np.int64]
    script: NDArray[np.int64]  # What the outside world does to the members, sorted by time

    # Bookkeeping
    log: NDArray[np.int64]  # What the observers saw, in rows of LOG_COLUMNS
    usage: NDArray[Any]  # (1,) USAGE_DTYPE, how many entries of each shared array are taken
    rng_state: NDArray[np.uint64]  # (1,)

    # Settings, which never change
    timing: Timing
    lifeguard: Lifeguard
    push_pulls_max: int  # A member serves at most this many push/pulls at a time.
    scale: int  # Each simulated member stands for this many (thinned.py).
    limits_by_list_length: NDArray[Any]  # (M + 1,) LIMITS_DTYPE
    suspicion_ms: NDArray[np.int64]  # A suspicion's length, by list length and confirmations
