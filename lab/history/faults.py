"""Joins the events of each fault into one record of what it did, what it hit, and when.

A fault leaves one event for each *change* in its life: `open` (it is in the ledger), `injected`,
`hit` (it acted on pods), `witnessed` (its effect was seen), `healed` and `closed`. The events of
faults that overlap are mixed in the history.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.faults.table import FAULTS
from lab.history.events import Event


@dataclass(slots=True)
class InjectedFault:
    """Describes one injection of a fault.

    Times are on the run clock, and are infinite for what did not happen.

    Args:
        name: the fault's name in the experiment.
        effects: what the fault does on purpose, as values of `lab.faults.effects.Effect`.
        nodes: the nodes that the fault hit, or none if it is not aimed at nodes.
        number: its index among the experiment's faults, or None if the experiment lacks it.
        changes: the first time of each change, as in {"open": 30.0, "injected": 30.1}.
        heal_seq: the `seq` of the event that records the heal.
        pods: the time at which each pod was hit.
        hits: the number of hits that found a pod.
        measured: the fault's own figures on what it did.
        problem: why those figures are missing, if the fault should have them.
    """

    name: str
    effects: frozenset[str]
    nodes: list[str]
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
    def healed_s(self) -> float:
        """Return when the fault was confirmed as healed."""
        return self.changes.get("healed", math.inf)


def join_fault_events(events: Iterable[Event]) -> list[InjectedFault]:
    """Return the faults in the order of their injection."""
    faults: list[InjectedFault] = []
    latest: dict[tuple[str, int | None], InjectedFault] = {}

    for event in events:
        name, number = key = (event["fault"], event.get("number"))
        if key not in latest or _begins_next_injection(event, latest[key]):
            effects = frozenset(event.get("effects", ()))
            latest[key] = InjectedFault(name, effects, list(event.get("nodes", ())), number)
            faults.append(latest[key])

        _add_change(latest[key], event)
    return faults


def _begins_next_injection(event: Event, fault: InjectedFault) -> bool:
    """Return whether the event is a start that `fault` has already been through."""
    change = event["change"]
    if change not in ("open", "injected"):
        return False
    return change in fault.changes or "injected" in fault.changes


def _add_change(fault: InjectedFault, event: Event) -> None:
    change = event["change"]
    fault.changes.setdefault(change, event.at_s)

    pods = event.get("pods", ())
    fault.pods |= dict.fromkeys(pods, event.at_s)
    if change == "hit" and pods:
        fault.hits += 1

    if change == "healed":
        fault.heal_seq = event.seq
        fault.measured = event.get("measured") or {}
        fault.problem = str(event.get("problem") or "")


def declared_fields(
    name: object, settings: Mapping[str, Any], app_nodes: Sequence[str] = ()
) -> dict[str, Any]:
    """Return the `history_fields` of a stored experiment's fault, which may not be injected yet.

    Another version of the lab may have written the settings. So unknown ones are dropped, as are
    those of a wrong type that have a default. An unknown or damaged fault has no effects.
    """
    fault_class = FAULTS.get(str(name))
    if fault_class is None:
        return {"effects": []}

    usable = {}
    for key in settings.keys() & fault_class.model_fields.keys():
        known = fault_class.model_fields[key]
        if known.is_required() or type(settings[key]) in (type(known.default), known.annotation):
            usable[key] = settings[key]

    try:
        return fault_class.model_construct(**usable).history_fields(app_nodes)
    except (AttributeError, KeyError):  # The effects depend on a missing or damaged setting.
        return {"effects": []}
