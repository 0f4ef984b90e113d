"""Removes jumps of the wall clock from the ages of the nodes' leases.

A kubelet renews its node's lease as a heartbeat. The lease's age, its *gap*, is measured with the
wall clock, which jumps when a virtual machine resumes or NTP sets it. All leases then look overdue
at once. The samples' own times are on the *run clock*, which does not jump. So if many leases age
by 47 s between two samples that are 2 s apart, the wall clock has jumped by 45 s.
"""

from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter

from lab.checkers.series import Series, by_target, timed_values
from lab.history.history import History, Sample

SERIES = "lease_gap_s"
JUMP_S_MIN = 2
"""A smaller jump is within the interval of the renewals, and cannot make a lease look overdue."""


def find_jumps_s(history: History) -> dict[float, int]:
    """Return the length of each jump by its time, such as `{120.5: 45}`."""
    nodes = history.targets(SERIES)

    # One call of the probe reads all leases, so their samples have exactly the same time.
    node_count_by_jump: Counter[tuple[float, int]] = Counter()
    for node in nodes:
        gaps = timed_values(history.samples(SERIES, node))
        for (earlier_s, earlier_gap_s), (at_s, gap_s) in pairwise(gaps):
            excess_s = gap_s - earlier_gap_s - (at_s - earlier_s)
            if excess_s >= JUMP_S_MIN:
                node_count_by_jump[at_s, round(excess_s)] += 1

    # A jump affects all leases alike, so a third of the nodes, and at least two, must agree on it.
    nodes_min = max(2, len(nodes) / 3)
    return dict(jump for jump, count in node_count_by_jump.items() if count >= nodes_min)


def lease_gaps(history: History) -> list[Sample]:
    """Return the lease gaps of all nodes in order of time, without the clock's jumps."""
    gaps = history.samples(SERIES)
    jumps_s = find_jumps_s(history)
    if not jumps_s:
        return gaps

    corrected: list[Sample] = []
    for node_gaps in by_target(gaps).values():
        corrected += _without_jumps(node_gaps, jumped_at_s=jumps_s.keys())
    return sorted(corrected, key=attrgetter("at_s"))


def _without_jumps(gaps: Series, jumped_at_s: Collection[float]) -> Iterator[Sample]:
    """Yield one node's gaps. From a jump until the next renewal, the run clock measures them.

    For example, samples 2 s apart with the gaps 1, 48, 50 and 1 become 1, 3, 5 and 1.
    """
    renewed_at_s = 0.0  # This is the last known renewal. At first, the start of the run stands in.
    includes_jump = False
    for gap in gaps:
        if gap.value is None:
            yield gap
            continue

        since_known_renewal_s = gap.at_s - renewed_at_s
        if gap.value <= since_known_renewal_s:
            includes_jump = False  # The gap is possible without a jump, as after a renewal.
        elif gap.at_s in jumped_at_s:
            includes_jump = True

        if includes_jump:
            yield replace(gap, value=round(since_known_renewal_s, 3)) if gap.value else gap
        else:
            renewed_at_s = gap.at_s - gap.value
            yield gap
