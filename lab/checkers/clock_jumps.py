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

    nodes_by_jump: Counter[tuple[float, int]] = Counter()
    for node in nodes:
        gaps = timed_values(history.samples(SERIES, node))
        for (earlier_s, earlier_gap_s), (at_s, gap_s) in pairwise(gaps):
            excess_s = gap_s - earlier_gap_s - (at_s - earlier_s)
            if excess_s >= JUMP_S_MIN:
                nodes_by_jump[at_s, round(excess_s)] += 1

    # A jump affects all leases alike, so a third of the nodes, and at least two, must agree on it.
    nodes_min = max(2, len(nodes) / 3)
    return {at_s: jump_s for (at_s, jump_s), count in nodes_by_jump.items() if count >= nodes_min}


def lease_gaps(history: History) -> list[Sample]:
    """Return the lease gaps of all nodes in order of time, without the clock's jumps."""
    gaps = history.samples(SERIES)
    jumps_s = find_jumps_s(history)
    if not jumps_s:
        return gaps

    corrected: list[Sample] = []
    for node_gaps in by_target(gaps).values():
        corrected += _without_jumps(node_gaps, jumps_s)
    return sorted(corrected, key=attrgetter("at_s"))


def _without_jumps(gaps: Series, jumped_at_s: Collection[float]) -> Iterator[Sample]:
    """Yield one node's gaps. From a jump until the next renewal, the run clock measures them.

    For example, samples 2 s apart with the gaps 1, 48, 50 and 1 become 1, 3, 5 and 1.
    """
    renewed_at_s = 0.0  # The last renewal that was measured without a jump.
    includes_jump = False
    for gap in gaps:
        if gap.value is None:
            yield gap
            continue

        # A gap includes the jump until it falls to the time since that renewal, or below.
        true_gap_s = gap.at_s - renewed_at_s
        may_include_jump = includes_jump or gap.at_s in jumped_at_s
        includes_jump = may_include_jump and gap.value > true_gap_s

        if includes_jump:
            yield replace(gap, value=round(true_gap_s, 3)) if gap.value else gap
        else:
            renewed_at_s = gap.at_s - gap.value
            yield gap
