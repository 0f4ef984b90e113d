"""Fills in two things that older and simulated histories do not record.

These are what each fault hit, and which probes ran. Both are derived from the experiment, so that
the checkers can treat all histories alike.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from lab.faults.fault import Action
from lab.faults.table import ACTIONS
from lab.history.experiment import StoredExperiment

_NODE_PROBES = ("nodes", "pods", "node_cpu", "cri")
_LOG_PROBES = ("kafka", "tallies")
_CONSUL_PROBES = ("gossip", "agent_read_ms", "consul_read_ms", "consul_write_ms")
_SERVICE_PROBES = ("vault", "vault_login", "lb", "lb_answer_ms", "deploys")


def fault_fields(
    experiment: StoredExperiment, app_nodes: Collection[str], name: str, earlier_injections: int
) -> Mapping[str, Any]:
    """Return the fields that one injection of the fault `name` would record today."""
    # Faults with the same name were injected in the order of their planned times.
    planned = [fault.model_dump() for fault in experiment.faults if fault.fault == name]
    planned.sort(key=_planned_start_s)
    settings = planned[earlier_injections] if earlier_injections < len(planned) else {}

    # Sorting by length first puts worker10 after worker9.
    ordered_nodes = sorted(app_nodes, key=lambda node: (len(node), node))
    return declared_fields(name, settings, ordered_nodes)


def _planned_start_s(settings: Mapping[str, Any]) -> float:
    start_s = settings.get("inject_at_s")
    return start_s if isinstance(start_s, int | float) else 0


def declared_fields(
    name: object, settings: Mapping[str, Any], app_nodes: Sequence[str] = ()
) -> Mapping[str, Any]:
    """Ask the class of a stored fault for its `history_fields`.

    The settings are not validated, because another version of the lab may have written them. A
    fault that is unknown or damaged has no effects.
    """
    fault_class = ACTIONS.get(str(name))
    if fault_class is None:
        return {"effects": []}

    usable_settings = _usable_settings(fault_class, settings)
    try:
        return fault_class.model_construct(**usable_settings).history_fields(app_nodes)
    except (AttributeError, KeyError):  # The effects depend on a missing or damaged setting.
        return {"effects": []}


def _usable_settings(fault_class: type[Action], settings: Mapping[str, Any]) -> dict[str, Any]:
    """Drop the unknown settings, and those of a wrong type for which the class has a default."""
    usable = {}
    for name, field in fault_class.model_fields.items():
        if name not in settings:
            continue
        has_right_type = type(settings[name]) in (type(field.default), field.annotation)
        if has_right_type or field.is_required():
            usable[name] = settings[name]
    return usable


def assumed_probes(header: Mapping[str, Any], experiment: StoredExperiment) -> frozenset[str]:
    """Return the probes that the cascade's links need, as far as the experiment allows them."""
    # Every release has run these probes, and names Vault among the versions of its programs.
    is_simulated = header.get("world") == "simulated"
    if not is_simulated and "Vault" not in (header.get("versions") or {}):
        return frozenset()

    probes = set(_NODE_PROBES)
    if experiment.workload.logging:
        probes.update(_LOG_PROBES)
    if experiment.workload.consul_and_vault:
        probes.update(_CONSUL_PROBES)
        if experiment.clusters.count == 1:
            probes.update(_SERVICE_PROBES)
    return frozenset(probes)
