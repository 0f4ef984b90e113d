"""Validates the fields of each kind of event while a history is read, so that errors name the damaged line."""

from collections.abc import Mapping
from math import isfinite
from typing import Any

CLOCK_S_MAX = 1e6
"""The run clock ends at 11 days. A larger number is a date or an error."""
COUNT_MAX = 10**18
"""No count exceeds this, which is more bytes than a disk has."""

TEXT_FIELDS: Mapping[str, tuple[str, ...]] = {
    "phase": ("phase", "state"),
    "step": ("step",),
    "fault": ("fault", "target", "change"),
    "action": ("action", "change"),
    "recovery": ("state",),
    "sample": ("series", "target"),
    "node": ("node", "ready"),
    "pod": ("pod", "change"),
    "cpu_weight": ("node", "group", "change"),
    "cpu_setting": ("message",),
    "kube_event": ("object", "reason", "message"),
    "member_change": ("member", "state"),
    "service_exit": ("service", "reason"),
    "log_file": ("name",),
    "locust": ("change",),
    "backlog": ("state",),
    "quota": ("change",),
    "end": ("status",),
}
"""Each kind of event requires these text fields."""
COUNT_FIELDS: Mapping[str, tuple[str, ...]] = {
    "accounting": ("written", "delivered", "backlog", "gone_with_pod", "unaccounted", "duplicates", "dropped"),
    "sample": ("timeout_s",),
    "log_file": ("lines", "lines_left_out", "restarts", "oom_kills"),
    "backlog": ("written",),
    "quota": ("bytes_per_s", "normal_bytes_per_s"),
    "sidecar_limit": ("use_cores", "limit_cores"),
    "lab": ("samples", "samples_late", "cpu_cores_mean"),
}
"""These optional fields must be numbers of at least 0."""
NAME_LIST_FIELDS: Mapping[str, tuple[str, ...]] = {"quota": ("client_ids",), "probes": ("names",), "fault": ("effects", "nodes", "pods")}
"""These optional fields must be lists of names."""


def validation_error(kind: object, at_s: object, fields: dict[str, Any]) -> str | None:
    """Describe what is wrong with an event, or return None. A sample's value that is not finite becomes a missing value."""
    if not (type(at_s) is float or type(at_s) is int) or not 0 <= at_s <= CLOCK_S_MAX:
        return f"at_s must be a number from 0 to {CLOCK_S_MAX:,.0f}"
    if type(kind) is not str:
        return "kind must be text"
    for name in TEXT_FIELDS.get(kind, ()):
        if type(fields.get(name)) is not str:
            return f"{kind} events need {name}, as text"
    for name in COUNT_FIELDS.get(kind, ()):
        if (value := fields.get(name)) is not None and not (_is_number(value) and value >= 0):
            return f"{name} must be a number of at least 0"
    return _sample_error(fields) if kind == "sample" else _lists_and_numbers_error(kind, fields) or _nested_fields_error(kind, fields)


def _lists_and_numbers_error(kind: str, fields: Mapping[str, Any]) -> str | None:
    for name in NAME_LIST_FIELDS.get(kind, ()):
        if not _is_list_of_names(fields.get(name, [])):
            return f"the {name} of a {kind} must be a list of names"
    return "the number of a fault must be a whole number" if kind == "fault" and type(fields.get("number", 0)) is not int else None


def _sample_error(fields: dict[str, Any]) -> str | None:
    value = fields.setdefault("value", None)
    if value is not None and not _is_number(value):
        if not isinstance(value, int | float):
            return "the value of a sample must be a number or null"
        fields["value"] = None
        fields.setdefault("reason", "not a number")
    return None if type(fields.get("reason") or "") is str else "the reason of a sample must be text"


def _is_number(value: object) -> bool:
    return (type(value) is float and isfinite(value)) or (type(value) is int and abs(value) <= COUNT_MAX)


def _is_shipper_row(row: object) -> bool:
    match row:
        case {"shipper": str(), "missing_periods": list(periods), **counts}:
            are_periods = all(type(period) is list and len(period) == 3 and all(map(_is_number, period)) for period in periods)
            numbers = [*map(counts.get, COUNT_FIELDS["accounting"]), counts.get("unsent_at_pod_end", 0)]
            return are_periods and all(type(count) is int and _is_number(count) for count in numbers)
    return False


def _is_list_of_names(value: object) -> bool:
    return isinstance(value, list) and all(type(name) is str for name in value)


def _is_request_row(row: object) -> bool:
    match row:
        case [at_s, str(), str(), latency_ms, bool()]:
            return _is_number(at_s) and (latency_ms is None or _is_number(latency_ms))
    return False


def _nested_fields_error(kind: str, fields: Mapping[str, Any]) -> str | None:
    """Check the nested settings that the lab uses."""
    settings = (fields.get("settings") or {}) if kind == "phase" else {}
    caps = settings.get("caps", {"app_cap_cores": 0}) if isinstance(settings, dict) else None
    if not isinstance(caps, dict) or not _is_number(caps.get("app_cap_cores")):
        return "the settings of a phase must be an object, and its caps.app_cap_cores a number"
    experiment = fields.get("experiment", {}) if kind in ("run", "correction") else {}
    if not isinstance(experiment, dict) or not all(_is_number(value) for name, value in experiment.items() if name.endswith("_s")):
        return "the experiment of a run must be an object whose times are numbers"
    if kind == "accounting" and not (isinstance(rows := fields.get("shippers", []), list) and all(map(_is_shipper_row, rows))):
        return "each of the shippers of an accounting must have a name, whole counts, and missing_periods of three numbers"
    if kind == "requests" and not (isinstance(rows := fields.get("rows"), list) and all(map(_is_request_row, rows))):
        return "each of the rows of requests must be at_s, profile, name, latency_ms and failed"
    return _action_error(fields) if kind == "action" else _cluster_group_error(kind, fields)


def _action_error(fields: Mapping[str, Any]) -> str | None:
    types = {"number": int, "step": int, "settings": dict, "evidence": str, "reason": str}
    wrong = next((name for name, kind in types.items() if fields.get(name) is not None and type(fields[name]) is not kind), None)
    return wrong and f"the {wrong} of an action has the wrong type"


def _cluster_group_error(kind: str, fields: Mapping[str, Any]) -> str | None:
    """Check the fields that only runs with several clusters have."""
    layout = fields["settings"].get("app_nodes_by_cluster", []) if kind == "run" and isinstance(fields.get("settings"), dict) else []
    if not (isinstance(layout, list) and all(map(_is_list_of_names, layout))):
        return "settings.app_nodes_by_cluster of a run must have a list of names for each cluster"
    if kind == "answers" and not _is_list_of_names(fields.get("pods")):
        return "the pods of an answers event must be a list of names"
    return None
