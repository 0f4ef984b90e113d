"""Upgrades what older versions of the lab have stored, as it is read.

So the checkers and reports can treat all histories alike. A simulated history also needs two of
these steps, because it records neither what each fault hit nor which probes ran.
"""

import shlex
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.agent.nodes import KUBELET, PODS, PODS_SLICE
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import EXPECT_HELD, FIXES, whole_platform_links
from lab.faults.fault import Fault
from lab.faults.table import FAULTS
from lab.history.events import Sample
from lab.history.experiment import StoredExperiment

_NODE_PROBES = ("nodes", "pods", "node_cpu", "cri")
_LOG_PROBES = ("kafka", "tallies")
_CONSUL_PROBES = ("gossip", "agent_read_ms", "consul_read_ms", "consul_write_ms")
_SERVICE_PROBES = ("vault", "vault_login", "lb", "lb_answer_ms", "deploys")

RENAMED_EXPERIMENTS = {"ordered-flood": "log-burst"}
"""An older study may name its built-in experiment by one of these keys."""

_PROGRESS_WINDOW_S = 60.0
"""Unless its row says otherwise, a shipper is stuck if its backlog did not shrink in this time."""

_LOGS_REMOVED = (
    "The lab removes a deleted pod's log after 2 s, "
    "while the kubelet can leave it for up to a minute."
)
_SCENARIO_FIELDS: Mapping[str, dict[str, Any]] = {
    "short-lived-pods": {"worst_case": _LOGS_REMOVED, "needs_speed": True},
    "deleted-pods": {"worst_case": _LOGS_REMOVED},
    "backlog": {
        "worst_case": (
            "The lab rotates the log every 20 s. "
            "At this rate, a file of the default 10 MiB would last about 100 s."
        ),
        "needs_speed": True,
    },
}
"""These describe the scenarios as they were when a shipper test stored no steps."""


def upgrade_header(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a history's first event with today's hypothesis. What is damaged stays as it is."""
    if not isinstance(fields.get("experiment"), dict):
        return fields

    experiment = dict(fields["experiment"])

    # An older run of a fix has stored only the hypothesis of the experiment that it fixes.
    with suppress(ValueError):  # The experiment may have a fault that this installation lacks.
        if is_command_of_fix(str(fields.get("command"))):
            links = whole_platform_links(Experiment.model_validate(experiment))
            experiment["hypothesis_links"] = links
    return {**fields, "experiment": experiment}


def is_command_of_fix(command: str) -> bool:
    """Return whether a stored run's command tested a fix, and chose no hypothesis of its own.

    A fix is tested with `--fix`, or as a variant of a sweep.

    Raises:
        ValueError: the command has an unclosed quotation.
    """
    words = [word for word in shlex.split(command) if word != "--set"]
    if any(word.startswith("hypothesis_links=") for word in words):
        return False
    if "--fix" in words:
        return True

    # In the command of a sweep's variant, the expectation follows the last setting of the fix.
    settings_of_fixes = {setting for fix in FIXES.values() for setting in fix.settings}
    for index, word in enumerate(words):
        is_setting_of_fix = word in settings_of_fixes or word.startswith("components=")
        next_words = words[index + 1 : index + 3]
        if is_setting_of_fix and next_words == EXPECT_HELD:
            return True
    return False


def upgrade_sizing(settings: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a history's settings with the values for its machine, which were its corrections."""
    if settings.get("calibrated_values") or not settings.get("corrections"):
        return settings
    return {**settings, "calibrated_values": settings["corrections"]}


def competing_weights(weights: Mapping[str, float]) -> Mapping[str, float]:
    """Return the weights of pods and kubelet under today's names. Both were within one slice."""
    return {
        PODS_SLICE: weights.get(PODS) or weights[PODS_SLICE],
        KUBELET: weights.get(KUBELET) or weights[f"{PODS_SLICE}/kubelet.service"],
    }


def calibrated_cores(settings: Mapping[str, Any]) -> float | None:
    """Return the CPU use from which a node's cap was set, in a history without sizing figures."""
    use_cores: float | None = (settings.get("calibration") or {}).get("use_cores")
    return use_cores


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
    fault_class = FAULTS.get(str(name))
    if fault_class is None:
        return {"effects": []}

    usable_settings = _usable_settings(fault_class, settings)
    try:
        return fault_class.model_construct(**usable_settings).history_fields(app_nodes)
    except (AttributeError, KeyError):  # The effects depend on a missing or damaged setting.
        return {"effects": []}


def _usable_settings(fault_class: type[Fault], settings: Mapping[str, Any]) -> dict[str, Any]:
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


def upgrade_shipper_row(
    stored: Mapping[str, Any],
    counted_at_s: float,
    evicted_at_s: Mapping[str, float],
    deleted_pods: Collection[str],
    undelivered: Sequence[Sample],
    end_s: float,
) -> dict[str, Any]:
    """Return one shipper's row of an `accounting` event, with all keys that it has today.

    Args:
        stored: the row, whose missing periods are in seconds before `counted_at_s`.
        counted_at_s: the time of the event.
        evicted_at_s: the time of each pod's eviction.
        deleted_pods: the pods that no longer exist.
        undelivered: the samples of the shipper's undelivered lines.
        end_s: the end of the run.
    """
    row = {**stored, "filtered": filtered_lines(stored)}

    if "unsent_at_pod_end" not in row:
        # Such a row counted the lines of evicted pods as a backlog until the pods were deleted.
        has_terminating_pods = bool(evicted_at_s.keys() - deleted_pods)
        if row.get("stuck") and row["missing_periods"] and has_terminating_pods:
            first_missing_s = round(counted_at_s - row["missing_periods"][0][0], 1)
            if first_missing_s >= min(evicted_at_s.values()):
                row["gone_with_pod"] += row["backlog"]
                row["backlog"] = 0
        row["unsent_at_pod_end"] = row["gone_with_pod"]

    if "stuck" not in row:
        recent = [one for one in undelivered if end_s - _PROGRESS_WINDOW_S <= one.at_s < end_s]
        lines = [one.value for one in recent if one.value is not None]
        row["stuck"] = not lines or lines[-1] >= max(lines)  # No sample shows any progress.
    row["stuck"] = row["backlog"] != 0 and bool(row["stuck"])
    return row


def filtered_lines(counts: Mapping[str, Any]) -> int:
    """Return the lines that a shipper left out on purpose, which older histories do not count."""
    filtered = counts.get("filtered")
    return filtered if isinstance(filtered, int) else 0


def upgrade_scenario(fields: Any) -> Any:
    """Return a scenario of a shipper test's plan, with the fields that follow from its steps."""
    if isinstance(fields, dict) and "steps" not in fields:
        return _SCENARIO_FIELDS.get(str(fields.get("name")), {}) | fields
    return fields
