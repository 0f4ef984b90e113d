"""Fills in what older and simulated histories do not record: what each fault hit, and which probes ran."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.faults.table import ACTIONS
from lab.history.experiment import StoredExperiment

_PROBES_OF_NODES = ("nodes", "pods", "node_cpu", "cri")
_PROBES_OF_LOGS = ("kafka", "tallies")
_PROBES_OF_CONSUL = ("gossip", "agent_read_ms", "consul_read_ms", "consul_write_ms")
_PROBES_OF_SERVICES = ("vault", "vault_login", "lb", "lb_answer_ms", "deploys")


def fault_fields(experiment: StoredExperiment, app_nodes: Collection[str], name: str, earlier: int) -> Mapping[str, Any]:
    """Return what a fault records today. `earlier` counts its injections before this one."""
    planned = [fault.model_dump() for fault in experiment.faults if fault.fault == name]
    planned.sort(key=lambda settings: start if isinstance(start := settings.get("inject_at_s"), int | float) else 0)
    settings = planned[earlier] if earlier < len(planned) else {}
    return declared_fields(name, settings, sorted(app_nodes, key=lambda node: (len(node), node)))


def declared_fields(name: object, settings: Mapping[str, Any], app_nodes: Sequence[str] = ()) -> Mapping[str, Any]:
    """Return what the class of a stored fault declares. Another version of the lab may have other faults and settings."""
    if (kind := ACTIONS.get(str(name))) is None:
        return {"effects": []}
    usable = {
        key: settings[key]
        for key, field in kind.model_fields.items()
        if key in settings and type(settings[key]) in (type(field.default), field.annotation)
    }
    usable |= {key: settings[key] for key, field in kind.model_fields.items() if field.is_required() and key in settings}
    with suppress(AttributeError, KeyError):  # The effects may depend on a setting that is missing or damaged.
        return kind.model_construct(**usable).history_fields(app_nodes)
    return {"effects": []}


def probes(header: Mapping[str, Any], experiment: StoredExperiment) -> frozenset[str]:
    """Return the probes of the links. Every release has run them, and names Vault among its programs."""
    if header.get("world") != "simulated" and "Vault" not in (header.get("versions") or {}):
        return frozenset()
    workload = experiment.workload
    did_run = {
        _PROBES_OF_NODES: True,
        _PROBES_OF_LOGS: workload.logging,
        _PROBES_OF_CONSUL: workload.consul_and_vault,
        _PROBES_OF_SERVICES: workload.consul_and_vault and experiment.clusters.count == 1,
    }
    return frozenset(name for names, ran in did_run.items() if ran for name in names)
