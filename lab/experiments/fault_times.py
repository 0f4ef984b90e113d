"""Gives each fault its default end, and checks that the times of the faults fit together."""

from collections.abc import Callable, Iterator, Sequence

from lab.faults.fault import Fault

NOT_READY_MARGIN_S = 10
"""The advice adds this to the grace period, because Kubernetes checks the nodes only at intervals. Chosen: twice its default interval."""


def default_heal_at_s(fault: Fault, faults: Sequence[Fault], outage_s: float) -> float:
    """Return the end of the outage phase, or the next injection of the same kind if the fault acts once."""
    if not fault.acts_once:
        return outage_s
    repeats_s = [other.inject_at_s for other in faults if other.fault == fault.fault and other.inject_at_s > fault.inject_at_s]
    return min([*repeats_s, outage_s])


def check_same_kind(faults: Sequence[Fault]) -> None:
    """Check that no two faults of one kind overlap, because healing one would end both.

    Raises:
        ValueError: two of them do.
    """
    for first, second in _overlapping_pairs(faults, lambda fault: fault.exclusive_name):
        earlier, later = faults[first], faults[second]
        if later.inject_at_s == earlier.inject_at_s:
            raise ValueError(
                f"faults.{second}.inject_at_s ({later.inject_at_s:g}) must differ from that of the {earlier.exclusive_name} before it"
            )
        raise ValueError(_describe_overlap(faults, first, second))


def check_stopped_programs(faults: Sequence[Fault]) -> None:
    """Check that no two faults stop the same program at the same time.

    Raises:
        ValueError: two of them do.
    """
    for first, second in _overlapping_pairs(faults, lambda fault: fault.stopped_program):
        reason = f": both stop {faults[second].stopped_program}, so they would undo each other"
        raise ValueError(_describe_overlap(faults, first, second, reason))


def short_fault_warnings(faults: Sequence[Fault], outage_s: float, grace_period_s: float) -> Iterator[str]:
    """Yield a warning for each fault that needs a node to become NotReady, but ends within the grace period.

    Such a fault is not refused, because the grace period counts from the last heartbeat, which is older than the fault.
    """
    for number, fault in enumerate(faults):
        duration_s = fault.heal_at_s - fault.inject_at_s
        if not fault.needs_node_not_ready or duration_s > grace_period_s:
            continue
        needed_s = fault.inject_at_s + grace_period_s + NOT_READY_MARGIN_S
        options = [f"--set outage_s={needed_s:g}"] if needed_s > outage_s else []
        if fault.heal_at_s < outage_s:
            options.append(f"--set faults.{number}.heal_at_s={needed_s:g}")
        yield (
            f"warning: {fault.fault} lasts {duration_s:g} s, which is not longer than shape.node_grace_period_s ({grace_period_s:g} s). "
            f"The node will probably not become NotReady, and then the verdict is unknown. For a longer fault, add {' '.join(options)}"
        )


def _overlapping_pairs(faults: Sequence[Fault], group_of: Callable[[Fault], str]) -> Iterator[tuple[int, int]]:
    """Yield the indexes of an earlier and a later fault that are in the same group and overlap. The empty group never overlaps."""
    previous_in_group: dict[str, int] = {}
    for number, fault in sorted(enumerate(faults), key=lambda item: item[1].inject_at_s):
        group = group_of(fault)
        previous = previous_in_group.get(group)
        if group and previous is not None and fault.inject_at_s < faults[previous].heal_at_s:
            yield previous, number
        previous_in_group[group] = number


def _describe_overlap(faults: Sequence[Fault], first: int, second: int, reason: str = "") -> str:
    earlier, later = faults[first], faults[second]
    can_end_sooner = later.inject_at_s > earlier.inject_at_s
    advice = f"; set faults.{first}.heal_at_s to {later.inject_at_s:g} or less" if can_end_sooner else ""
    return (
        f"faults.{second}.inject_at_s ({later.inject_at_s:g}) must not be before "
        f"the heal of the {earlier.exclusive_name} before it ({earlier.heal_at_s:g}){reason}{advice}"
    )
