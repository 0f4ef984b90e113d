"""Validates the fields of each event while a history is read.

A damaged event is then reported with the number of its line, instead of crashing a checker later.
Unknown kinds and fields pass. Types are compared exactly, so that true and false are no numbers.
"""

from collections.abc import Callable, Mapping
from math import isfinite
from typing import Any

_Fields = dict[str, Any]

CLOCK_S_MAX = 1e6
"""The run clock ends after 11 days. A larger number is a date or an error."""
COUNT_MAX = 10**18
"""No count exceeds this number, which is more bytes than a disk has."""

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
"""Each kind of event must have these fields, as text."""

COUNT_FIELDS: Mapping[str, tuple[str, ...]] = {
    "accounting": (
        "written",
        "delivered",
        "backlog",
        "gone_with_pod",
        "unaccounted",
        "duplicates",
        "dropped",
    ),
    "sample": ("timeout_s",),
    "log_file": ("lines", "lines_left_out", "restarts", "oom_kills"),
    "backlog": ("written", "nodes_share"),
    "quota": ("bytes_per_s", "normal_bytes_per_s"),
    "sidecar_limit": ("use_cores", "limit_cores"),
    "lab": ("samples", "samples_late", "cpu_cores_mean"),
}
"""These fields are optional, but must be numbers of at least 0."""

NAME_LIST_FIELDS: Mapping[str, tuple[str, ...]] = {
    "backlog": ("nodes",),
    "quota": ("client_ids",),
    "probes": ("names",),
    "fault": ("effects", "nodes", "pods"),
}
"""These fields are optional, but must be lists of names."""

_ACTION_FIELD_TYPES = {"number": int, "step": int, "settings": dict, "evidence": str, "reason": str}


def validation_error(kind: object, at_s: Any, fields: _Fields) -> str | None:
    """Describe what is wrong with an event, or return None if it is valid.

    This may change `fields`: a sample whose value is absent or not finite gets the value None.
    """
    if type(at_s) not in (float, int) or not 0 <= at_s <= CLOCK_S_MAX:
        return f"at_s must be a number from 0 to {CLOCK_S_MAX:,.0f}"
    if type(kind) is not str:
        return "kind must be text"

    for name in TEXT_FIELDS.get(kind, ()):
        if type(fields.get(name)) is not str:
            return f"{kind} events need {name}, as text"

    for name in COUNT_FIELDS.get(kind, ()):
        count = fields.get(name)
        if count is not None and not (_is_number(count) and count >= 0):
            return f"{name} must be a number of at least 0"

    for name in NAME_LIST_FIELDS.get(kind, ()):
        if not _is_list_of(fields.get(name, []), _is_name):
            return f"the {name} of a {kind} must be a list of names"

    find_further_error = _FURTHER_CHECKS.get(kind)
    return find_further_error(fields) if find_further_error else None


def _sample_error(fields: _Fields) -> str | None:
    value = fields.setdefault("value", None)
    if value is not None and not _is_number(value):
        if not isinstance(value, int | float):
            return "the value of a sample must be a number or null"
        fields["value"] = None
        fields.setdefault("reason", "not a number")

    reason = fields.get("reason")
    if reason and type(reason) is not str:
        return "the reason of a sample must be text"
    return None


def _run_error(fields: _Fields) -> str | None:
    if error := _experiment_error(fields):
        return error

    # Only a run with several clusters has this setting.
    settings = fields.get("settings")
    clusters = settings.get("app_nodes_by_cluster", []) if isinstance(settings, dict) else []
    if not _is_list_of(clusters, lambda nodes: _is_list_of(nodes, _is_name)):
        return "settings.app_nodes_by_cluster of a run must have a list of names for each cluster"
    return None


def _experiment_error(fields: _Fields) -> str | None:
    experiment = fields.get("experiment", {})
    if isinstance(experiment, dict):
        times = [value for name, value in experiment.items() if name.endswith("_s")]
        if _is_list_of(times, _is_number):
            return None
    return "the experiment of a run must be an object whose times are numbers"


def _phase_error(fields: _Fields) -> str | None:
    match fields.get("settings") or {}:
        case {"caps": {"app_cap_cores": cores}} if _is_number(cores):
            return None
        case dict(settings) if "caps" not in settings:
            return None
    return "the settings of a phase must be an object, and its caps.app_cap_cores a number"


def _fault_error(fields: _Fields) -> str | None:
    if type(fields.get("number", 0)) is not int:
        return "the number of a fault must be a whole number"
    return None


def _action_error(fields: _Fields) -> str | None:
    for name, expected_type in _ACTION_FIELD_TYPES.items():
        value = fields.get(name)
        if value is not None and type(value) is not expected_type:
            return f"the {name} of an action has the wrong type"
    return None


def _accounting_error(fields: _Fields) -> str | None:
    if not _is_list_of(fields.get("shippers", []), _is_shipper_row):
        return (
            "each of the shippers of an accounting must have a name, whole counts, "
            "and missing_periods of three numbers"
        )
    return None


def _requests_error(fields: _Fields) -> str | None:
    if not _is_list_of(fields.get("rows"), _is_request_row):
        return "each of the rows of requests must be at_s, profile, name, latency_ms and failed"
    return None


def _answers_error(fields: _Fields) -> str | None:
    if not _is_list_of(fields.get("pods"), _is_name):
        return "the pods of an answers event must be a list of names"
    return None


def _scrape_error(fields: _Fields) -> str | None:
    if (
        _is_labels(fields.get("target"))
        and _is_number(fields.get("interval_s"))
        and _is_list_of(fields.get("changed"), _is_series_with_value)
        and _is_list_of(fields.get("gone"), _is_series)
    ):
        return None
    return "a scrape must have a target's labels, interval_s, and lists of changed and gone series"


_FURTHER_CHECKS: Mapping[str, Callable[[_Fields], str | None]] = {
    "sample": _sample_error,
    "run": _run_error,
    "correction": _experiment_error,
    "phase": _phase_error,
    "fault": _fault_error,
    "action": _action_error,
    "accounting": _accounting_error,
    "requests": _requests_error,
    "answers": _answers_error,
    "target_scrape": _scrape_error,
}


def _is_list_of(value: object, is_valid_item: Callable[[object], bool]) -> bool:
    return isinstance(value, list) and all(map(is_valid_item, value))


def _is_name(value: object) -> bool:
    return type(value) is str


def _is_number(value: object) -> bool:
    if type(value) is float:
        return isfinite(value)
    return type(value) is int and abs(value) <= COUNT_MAX


def _is_labels(labels: object) -> bool:
    return type(labels) is dict and all(map(_is_name, labels.values()))


def _is_series(row: object) -> bool:
    return type(row) is list and len(row) == 2 and _is_name(row[0]) and _is_labels(row[1])


def _is_series_with_value(row: object) -> bool:
    return type(row) is list and len(row) == 3 and _is_series(row[:2]) and _is_number(row[2])


def _is_shipper_row(row: object) -> bool:
    match row:
        case {"shipper": str(), "missing_periods": periods, **other_fields}:
            counts = [other_fields.get(name) for name in COUNT_FIELDS["accounting"]]
            counts.append(other_fields.get("unsent_at_pod_end", 0))
            are_whole = all(type(count) is int and _is_number(count) for count in counts)
            return are_whole and _is_list_of(periods, _is_missing_period)
    return False


def _is_missing_period(period: object) -> bool:
    # A period has a begin, an end, and the share of its lines that are missing.
    return type(period) is list and len(period) == 3 and all(map(_is_number, period))


def _is_request_row(row: object) -> bool:
    match row:
        case [at_s, str(), str(), latency_ms, bool()]:
            return _is_number(at_s) and (latency_ms is None or _is_number(latency_ms))
    return False
