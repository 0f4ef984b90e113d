"""Joins the events of each fault of a run: what it does, what it hit, and when."""

import math
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any


@dataclass(slots=True)
class InjectedFault:
    """Describes one injection of a fault or remedy. Times are on the run clock, and infinite for what did not happen.

    Args:
        name: as in the experiment.
        effects: its values of `lab.faults.effects.Effect`.
        nodes: the nodes that it hit, or none if it is not aimed at nodes.
        is_remedy: it helps the platform, and is no damage.
        number: its place in the experiment's faults and remedies, unless the history is older or simulated.
        changes: the time of each change, such as `injected`.
        heal_seq: the number of the event that records its heal.
        pods: when it hit each of its pods.
        hits: how many of its hits found a pod.
        measured: its own figures on what it did.
        problem: why it has none, if it should have.
    """

    name: str
    effects: frozenset[str]
    nodes: list[str]
    is_remedy: bool
    number: int | None = None
    changes: dict[str, float] = field(default_factory=dict)
    heal_seq: int | None = None
    pods: dict[str, float] = field(default_factory=dict)
    hits: int = 0
    measured: Mapping[str, Any] = field(default_factory=dict)
    problem: str = ""

    @property
    def opened_s(self) -> float:
        """Return when the injection began."""
        return min(self.changes.values())

    @property
    def injected_s(self) -> float:
        """Return when the fault was confirmed as active."""
        return self.changes.get("injected", math.inf)

    @property
    def witnessed_s(self) -> float:
        """Return when its effect was seen from outside."""
        return self.changes.get("witnessed", math.inf)

    @property
    def healed_s(self) -> float:
        """Return when it was confirmed as healed."""
        return self.changes.get("healed", math.inf)


def join_fault_events(
    events: Iterable[tuple[int, float, Mapping[str, Any]]], fill_in: Callable[[str, int], Mapping[str, Any]]
) -> list[InjectedFault]:
    """Return the faults in the order of their injection.

    Args:
        events: the `seq`, time and fields of each fault event. Those without a `number` are joined by name, as they never overlapped.
        fill_in: returns the fields that a first event lacks, given the fault's name and the number of its earlier injections.
    """
    faults: list[InjectedFault] = []
    latest: dict[tuple[str, object], InjectedFault] = {}
    for seq, at_s, fields in events:
        name, change = fields["fault"], fields["change"]
        number = fields.get("number")
        key = name, number
        if key not in latest or (change in ("open", "injected") and latest[key].changes.keys() & {change, "injected"}):
            hit = fields if "effects" in fields else fill_in(name, sum(fault.name == name for fault in faults))
            latest[key] = InjectedFault(name, frozenset(hit["effects"]), list(hit.get("nodes", ())), bool(hit.get("is_remedy")), number)
            faults.append(latest[key])
        fault = latest[key]
        fault.changes.setdefault(change, at_s)
        fault.pods |= dict.fromkeys(fields.get("pods", ()), at_s)
        if change == "hit" and fields.get("pods"):
            fault.hits += 1
        if change == "healed":
            fault.heal_seq, fault.measured, fault.problem = seq, fields.get("measured") or {}, str(fields.get("problem") or "")
    return faults
