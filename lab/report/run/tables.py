"""Fills three tables of a run's page: the links, the fate of the log lines, and all settings."""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import format_range, number, offset, seconds
from lab.experiments.links import METASTABLE_LINK
from lab.history.history import Event, History
from lab.report.events import describe_event
from lab.report.run.chain import name_preceding_link

Settings = list[tuple[str, str]]
"""Dotted names with their values as text: `[("workload.pods", "40")]`."""

_ROUNDING_S = 0.05
"""The table shows times to a tenth of a second."""


def link_table_row(
    result: LinkResult, links: Sequence[LinkResult], causes: Sequence[Event], origin_s: float
) -> dict[str, Any]:
    """Return the texts of a link's row. `causes` are the events that led to the link."""

    def format_time(at_s: float | None) -> str:
        return offset(None if at_s is None else at_s - origin_s, 1)

    lag = "-"
    lag_from = ""
    if result.lag_s is not None and result.link != METASTABLE_LINK:
        lag = seconds(result.lag_s)
        lag_from = f"after {name_preceding_link(result, links)}"

    # A link dates from its onset, so the sample that proves it can be later, and is no cause.
    earlier = [event for event in causes if event.at_s <= (result.fired_at_s or 0) + _ROUNDING_S]

    is_still_down = result.status == "fired" and result.recovered_at_s is None
    steady = result.steady
    return {
        "link": str(result.link),
        "title": result.title,
        "status": result.status,
        "fired": format_time(result.fired_at_s),
        "lag": lag,
        "lag_from": lag_from,
        "measure": result.measure,
        "steady": format_range(steady.low, steady.high, result.unit) if steady else "-",
        "n": f"{steady.n:,} samples" if steady else "",
        "peak": format_peak(result),
        "back": "not seen" if is_still_down else format_time(result.recovered_at_s),
        "reason": result.reason.replace("cascade-lab-", ""),
        "path": [(event.seq, format_time(event.at_s), describe_event(event)) for event in earlier],
    }


def format_peak(result: LinkResult) -> str:
    """Format the peak of a link. A latency at the time-out stands for no answer."""
    return number(result.peak, "answer ms" if result.unit == "ms" else result.unit)


def log_line_shares(verdict: Verdict) -> list[dict[str, Any]]:
    """Return where the log lines went, each fate with its count, share and width in percent."""
    logs = verdict.logs
    if logs is None:
        return []

    fates = [("delivered", logs.delivered, "good"), ("in a backlog", logs.backlog, "wait")]
    if verdict.shippers:
        fates.append(("dropped by a shipper", logs.dropped, "n4"))
    if logs.filtered:
        fates.append(("filtered on purpose", logs.filtered, "grey"))
    fates.append(("gone with a pod", logs.gone_with_pod, "bad"))
    fates.append(("unaccounted", logs.unaccounted, "ink"))

    total = max(1, sum(count for _, count, _ in fates))
    rows = []
    for label, count, tone in fates:
        width = round(100 * count / total, 3)
        share = number(count / max(1, logs.written), "share")  # The headline has the same figure.
        rows.append({"label": label, "count": count, "tone": tone, "width": width, "share": share})
    return rows


def settings_by_group(history: History) -> list[tuple[str, Settings]]:
    """Return all settings and facts of the first event. Single values form the group "run"."""
    facts = dict(history.header.fields)
    for event in history.events_of("phase"):
        # The preparation phase has the CPU caps, which override those of the first event.
        if event.get("settings"):
            facts["settings"] = event["settings"]

    groups = {"experiment": history.header["experiment"]}
    single_values = {}
    for name in sorted(facts.keys() - {"experiment", "fidelity", "cause"}):
        if isinstance(facts[name], Mapping):
            groups[name] = facts[name]
        else:
            single_values[name] = facts[name]
    if single_values:
        groups["run"] = single_values
    return [(name, flatten_settings(group)) for name, group in groups.items()]


def flatten_settings(group: Mapping[str, Any], prefix: str = "") -> Settings:
    """Return the dotted path and the text of each value in nested settings."""
    rows: Settings = []
    for name, value in group.items():
        is_list = isinstance(value, Sequence) and not isinstance(value, str)
        if isinstance(value, Mapping):
            rows += flatten_settings(value, f"{prefix}{name}.")
        elif is_list and any(isinstance(item, Mapping) for item in value):
            by_index = {str(index): item for index, item in enumerate(value)}
            rows += flatten_settings(by_index, f"{prefix}{name}.")
        elif is_list:
            rows.append((prefix + name, ", ".join(map(str, value)) or "none"))
        else:
            rows.append((prefix + name, "-" if value is None else str(value)))
    return rows
