"""Removes jumps of the wall clock from the ages of the nodes' leases.

A kubelet renews its node's lease as a heartbeat. The lease's age (`lease_gap_s`) comes from the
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
        ages = timed_values(history.samples(SERIES, node))
        for (earlier_s, earlier_age_s), (at_s, age_s) in pairwise(ages):
            elapsed_s = at_s - earlier_s
            excess_s = age_s - earlier_age_s - elapsed_s
            if excess_s >= JUMP_S_MIN:
                node_count_by_jump[at_s, round(excess_s)] += 1

    # A jump affects all leases alike, so a third of the nodes, and at least two, must agree on it.
    nodes_min = max(2, len(nodes) / 3)
    counts = node_count_by_jump.items()
    return {at_s: jump_s for (at_s, jump_s), count in counts if count >= nodes_min}


def lease_gaps(history: History) -> list[Sample]:
    """Return the ages of all nodes' leases in order of time, without the clock's jumps."""
    ages = history.samples(SERIES)
    jumps_s = find_jumps_s(history)
    if not jumps_s:
        return ages

    corrected: list[Sample] = []
    for node_ages in by_target(ages).values():
        corrected += _without_jumps(node_ages, jumped_at_s=jumps_s.keys())
    return sorted(corrected, key=attrgetter("at_s"))


def _without_jumps(ages: Series, jumped_at_s: Collection[float]) -> Iterator[Sample]:
    """Yield one node's ages. From a jump until the next renewal, the run clock measures them.

    For example, samples 2 s apart with the ages 1, 48, 50 and 1 become 1, 3, 5 and 1.
    """
    renewed_at_s = 0.0  # This is the last known renewal. At first, the start of the run stands in.
    includes_jump = False
    for age in ages:
        if age.value is None:
            yield age
            continue

        # A jump stays in the ages until one of them is plausible again, as after a renewal.
        plausible_s_max = age.at_s - renewed_at_s
        if age.value <= plausible_s_max:
            includes_jump = False
        elif age.at_s in jumped_at_s:
            includes_jump = True

        if not includes_jump:
            renewed_at_s = age.at_s - age.value
        needs_correction = includes_jump and age.value != 0  # An age of 0 cannot be too high.
        yield replace(age, value=round(plausible_s_max, 3)) if needs_correction else age
