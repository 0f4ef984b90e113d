"""Gives each fault its default end, and checks that the times of the faults fit together.

A fault is active from its `inject_at_s` to its `heal_at_s`. Both count in seconds from the end of
the steady phase. Messages name a fault as `--set` does, by its index in `faults`.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TypeVar

from lab.faults.fault import Fault

NOT_READY_MARGIN_S = 10
"""The advice for a short fault adds this to the grace period, because Kubernetes checks the nodes
only at intervals. Chosen: twice its default interval."""

_FaultT = TypeVar("_FaultT", bound=Fault)


@dataclass(frozen=True, slots=True)
class _Overlap:
    """Holds two faults, of which the later one is injected before the earlier one is healed."""

    earlier_index: int
    earlier: Fault
    later_index: int
    later: Fault

    @property
    def is_simultaneous(self) -> bool:
        return self.later.inject_at_s == self.earlier.inject_at_s

    @property
    def later_injection(self) -> str:
        """Return the field that a message blames, such as `faults.1.inject_at_s (20)`."""
        return f"faults.{self.later_index}.inject_at_s ({self.later.inject_at_s:g})"

    def describe(self, reason: str = "") -> str:
        """Return the error message, with advice if an earlier heal would end the overlap."""
        message = (
            f"{self.later_injection} must not be before the heal of the "
            f"{self.earlier.exclusive_name} before it ({self.earlier.heal_at_s:g})"
        )
        if reason:
            message += f": {reason}"
        if not self.is_simultaneous:
            earlier_heal = f"faults.{self.earlier_index}.heal_at_s"
            message += f"; set {earlier_heal} to {self.later.inject_at_s:g} or less"
        return message


def set_default_heals(faults: list[_FaultT], outage_s: float) -> None:
    """Replace each fault that has no `heal_at_s` by a copy that has one.

    Raises:
        ValueError: such a fault would be injected only after the outage phase.
    """
    for index, fault in enumerate(faults):
        if not fault.has_default_heal:
            continue
        if fault.inject_at_s >= outage_s:
            raise ValueError(
                f"faults.{index}.inject_at_s ({fault.inject_at_s:g}) must be before "
                f"outage_s ({outage_s:g}), which ends the fault; "
                "set outage_s to the length of the outage"
            )
        heal_at_s = _default_heal_at_s(fault, faults, outage_s)
        faults[index] = fault.model_copy(update={"heal_at_s": float(heal_at_s)})


def _default_heal_at_s(fault: Fault, faults: Sequence[Fault], outage_s: float) -> float:
    if not fault.acts_once:
        return outage_s

    # A fault such as a kill does all its damage at once, and must be over before it is repeated.
    injections_s = [similar.inject_at_s for similar in faults if similar.fault == fault.fault]
    repeats_s = [at_s for at_s in injections_s if at_s > fault.inject_at_s]
    return min([*repeats_s, outage_s])


def check_same_kind(faults: Sequence[Fault]) -> None:
    """Raise ValueError if two faults of one kind overlap, because healing one would end both."""
    overlap = _find_overlap(faults, group_of=lambda fault: fault.exclusive_name)
    if overlap is None:
        return

    if overlap.is_simultaneous:
        kind = overlap.earlier.exclusive_name
        raise ValueError(f"{overlap.later_injection} must differ from that of the {kind} before it")
    raise ValueError(overlap.describe())


def check_stopped_programs(faults: Sequence[Fault]) -> None:
    """Raise ValueError if two faults stop the same program at the same time."""
    overlap = _find_overlap(faults, group_of=lambda fault: fault.stopped_program)
    if overlap is not None:
        reason = f"both stop {overlap.later.stopped_program}, so they would undo each other"
        raise ValueError(overlap.describe(reason))


def _find_overlap(faults: Sequence[Fault], group_of: Callable[[Fault], str]) -> _Overlap | None:
    """Return the first overlap of two faults in one group. The group "" is not checked."""
    indexes_by_time = sorted(range(len(faults)), key=lambda index: faults[index].inject_at_s)

    previous_index_by_group: dict[str, int] = {}
    for index in indexes_by_time:
        fault = faults[index]
        group = group_of(fault)
        if not group:
            continue

        previous_index = previous_index_by_group.get(group)
        if previous_index is not None and fault.inject_at_s < faults[previous_index].heal_at_s:
            return _Overlap(previous_index, faults[previous_index], index, fault)
        previous_index_by_group[group] = index
    return None


def short_fault_warnings(
    faults: Sequence[Fault], outage_s: float, grace_period_s: float
) -> Iterator[str]:
    """Warn of each fault that needs a node to become NotReady, but ends within the grace period.

    Such a fault is not refused, because the grace period counts from the node's last heartbeat,
    which is older than the fault.
    """
    for index, fault in enumerate(faults):
        duration_s = fault.heal_at_s - fault.inject_at_s
        if not fault.needs_node_not_ready or duration_s > grace_period_s:
            continue

        needed_heal_s = fault.inject_at_s + grace_period_s + NOT_READY_MARGIN_S
        options = []
        if needed_heal_s > outage_s:
            options.append(f"--set outage_s={needed_heal_s:g}")
        if fault.heal_at_s < outage_s:  # A heal at the end of the phase follows `outage_s`.
            options.append(f"--set faults.{index}.heal_at_s={needed_heal_s:g}")

        yield (
            f"warning: {fault.fault} lasts {duration_s:g} s, which is not longer than "
            f"shape.node_grace_period_s ({grace_period_s:g} s). "
            "The node will probably not become NotReady, and then the verdict is unknown. "
            f"For a longer fault, add {' '.join(options)}"
        )
