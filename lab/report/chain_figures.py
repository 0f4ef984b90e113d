"""Defines the figures by which runs are compared, and groups them for the tables that show them.

A *figure* is one number that is read from a verdict, such as the share of evicted pods. Figures
describe how far the chain of failures went, and what it did to users and to log lines.
"""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any

from lab.checkers.shippers import Logs, ShipperResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import number
from lab.report.key_figures import KeyFigures
from lab.report.recovery_count import recovered_after_s
from lab.report.run.shippers import is_users_shipper
from lab.report.sweep.order_statistics import MedianWithInterval


@dataclass(frozen=True, slots=True)
class Figure:
    """Defines one figure.

    Args:
        title: the text that reports show.
        name: the name of the figure's column in files.
        unit: a unit of `lab.core.formatting.number`.
        of: reads the value from a verdict. None means unknown, and infinity means that the
            measured state outlasted the run.
        outlasted: the words for infinity on a page.
    """

    title: str
    name: str
    unit: str
    of: Callable[[Verdict], float | None]
    outlasted: str = "not before the run ended"


def format_figure(value: float | None, unit: str, outlasted: str = "not seen") -> str:
    """Format the value of a figure. Infinity is shown as `outlasted`."""
    if value is not None and math.isinf(value):
        return outlasted
    return number(value, unit)


def format_median(median: MedianWithInterval | None, unit: str, outlasted: str = "not seen") -> str:
    """Return "40 s (12 s to 95 s)", only "40 s" if both ends are equal, or a dash for None."""
    if median is None:
        return number(None)

    text_of = partial(format_figure, unit=unit, outlasted=outlasted)
    middle = text_of(median.middle)
    if median.low == median.high:
        return middle
    return f"{middle} ({text_of(median.low)} to {text_of(median.high)})"


def field_at_path(part: Any, path: str) -> Any:
    """Follow a dotted path such as `evidence.pool.waves`. Return None if any step is None."""
    for name in path.split("."):
        if part is None:
            return None
        part = part.get(name) if isinstance(part, dict) else getattr(part, name)
    return part


def mark_if_preliminary(text: str, figure: Figure, verdicts: Iterable[Verdict]) -> str:
    """Add "so far" to the lost lines of runs that ended while lines were still waiting."""
    if figure is LOST_LINES_FIGURE and any(map(WAITING_LINES_FIGURE.of, verdicts)):
        return f"{text} so far"
    return text


def has_growing_backlog(verdict: Verdict) -> bool:
    """Return whether the backlog of logs was still growing at the end of the run."""
    return (BACKLOG_GROWTH_FIGURE.of(verdict) or 0) > 0


def _field_figure(title: str, name: str, unit: str, path: str) -> Figure:
    return Figure(title, name, unit, partial(field_at_path, path=path))


def _claim_figure(title: str, name: str, unit: str = "") -> Figure:
    return _field_figure(title, name, unit, f"evidence.claims.{name}")


def _key_figure(title: str, name: str, unit: str = "") -> Figure:
    """Return the figure for the field `name` of `KeyFigures`."""

    def read(verdict: Verdict) -> Any:
        return getattr(KeyFigures.from_verdict(verdict), name)

    return Figure(title, name, unit, read)


def _evidence_figure(title: str, name: str, unit: str = "", *, link: int) -> Figure:
    """Return the figure for `name` in a link's evidence. It is unknown unless the link is clear."""

    def read(verdict: Verdict) -> float | None:
        result = verdict.link(link)
        return result.evidence.get(name) if result.status in {"fired", "quiet"} else None

    return Figure(title, name, unit, read)


def _failed_requests_share(verdict: Verdict) -> float | None:
    users = field_at_path(verdict, "requests.users.after_steady")
    return users.failed / users.n if users and users.n else None


def _logs_behind_s(verdict: Verdict) -> float | None:
    flood = verdict.link(1)
    if flood.status not in {"fired", "quiet"}:
        return None
    if flood.fired_at_s is None:
        return 0.0
    if flood.recovered_at_s is None:
        return math.inf
    return float(flood.evidence.get("behind_s", flood.recovered_at_s - flood.fired_at_s))


def _line_counts(verdict: Verdict) -> ShipperResult | Logs | None:
    # In the total, the stock shippers would hide the result of the user's own shipper.
    if verdict.shippers and is_users_shipper(verdict.shippers[0].shipper):
        return verdict.shippers[0]
    return verdict.logs


def _lost_lines_share(verdict: Verdict) -> float | None:
    lines = _line_counts(verdict)
    if not lines or not lines.written:
        return None
    return lines.lost / lines.written


def _undelivered_lines_share(verdict: Verdict) -> float | None:
    lines = _line_counts(verdict)
    if not lines or not lines.written:
        return None
    return (lines.written - lines.delivered - lines.filtered) / lines.written


def _waiting_lines_share(verdict: Verdict) -> float | None:
    lines = _line_counts(verdict)
    if not lines or not lines.written:
        return None
    waiting = lines.written - lines.delivered - lines.filtered - lines.lost
    return max(0, waiting) / lines.written


def _system_services_share_min(verdict: Verdict) -> float | None:
    shares_by_node = verdict.link(2).evidence.get("system_services_share", {})
    return min(shares_by_node.values(), default=None)


def _other_nodes_lost(verdict: Verdict) -> float | None:
    evidence = verdict.link(3).evidence
    return len(evidence["nodes"]) if "injected_nodes" in evidence else None


def _config_age_s_max(verdict: Verdict) -> float | None:
    return verdict.link(8).peak


INCIDENT_FIGURES = (
    _claim_figure("nodes NotReady after the release", "nodes_not_ready_after_release"),
    _claim_figure("pods evicted", "pods_evicted_share", "share"),
    _claim_figure("read p99 over its steady value", "agent_read_p99_ratio", "x"),
    _claim_figure("departures (also replacements) vs. pool", "members_gone_share", "share"),
)
"""These figures show how well a run reproduces the incident."""

INCIDENT_FIGURES_WITH_LATENCIES = (
    *INCIDENT_FIGURES[:2],
    _key_figure("Consul's p99, steady", "consul_ms_p99_steady", "answer ms"),
    _key_figure("Consul's p99, peak", "consul_ms_p99_peak", "answer ms"),
    _key_figure("Consul's reads with errors, peak", "consul_failed_share_peak", "share"),
    _evidence_figure("gossip members and replacements gone", "members_gone", link=5),
)
"""This variant has Consul's p99 as link 6 measures it, instead of the ratio that sweeps store."""

OUTAGE_FIGURES = (
    _evidence_figure("node-seconds NotReady", "not_ready_node_s", link=3),
    _key_figure("Vault's outage", "vault_outage_s", "s"),
)
"""These figures say how much of the platform was down, and for how long."""

RECOVERY_FIGURE = Figure("recovered after", "recovered_after_s", "s", recovered_after_s)
"""Only a collapsed run has this figure, and only if it has a runbook, was held or ended early."""

BACKLOG_GROWTH_FIGURE = _evidence_figure(
    "growth of the backlog at the end", "backlog_growth_bytes_per_s", "B/s", link=1
)
LOST_LINES_FIGURE = Figure("lines lost", "lines_lost_share", "share", _lost_lines_share)
WAITING_LINES_FIGURE = Figure(
    "lines still waiting at the end", "lines_waiting_share", "share", _waiting_lines_share
)
UNDELIVERED_LINES_FIGURE = Figure(
    title="lines lost or still waiting at the end",
    name="lines_undelivered_share",
    unit="share",
    of=_undelivered_lines_share,
)

_DELAY_FIGURES = (
    Figure(
        title="users' requests after the steady phase: failed",
        name="requests_failed_share",
        unit="share",
        of=_failed_requests_share,
    ),
    _field_figure(
        title="users' requests after the steady phase: p99",
        name="requests_ms_p99",
        unit="answer ms",
        path="requests.users.after_steady.latency_ms_p99",
    ),
    Figure("logs behind for", "logs_behind_s", "s", _logs_behind_s, "still behind at the end"),
)

COST_FIGURES = (*_DELAY_FIGURES, LOST_LINES_FIGURE, WAITING_LINES_FIGURE, BACKLOG_GROWTH_FIGURE)
"""A fix or an action could make these figures worse."""

SYSTEM_CPU_FIGURE = Figure(
    title="CPU of kubelet and runtime, lowest share of their use at rest",
    name="system_services_share_min",
    unit="share",
    of=_system_services_share_min,
)
"""This figure is a ratio, so it can be compared between hosts."""

OTHER_NODES_FIGURE = Figure(
    "nodes lost besides the injected ones", "other_nodes_lost", "", _other_nodes_lost
)
"""Only a run whose fault takes nodes down on purpose has this figure."""

QUOTA_FIGURES = (
    _field_figure("producers throttled for", "quota_throttled_s", "s", "quota.throttled_s"),
    _field_figure("quota: time to catch up, measured", "quota_catch_up_s", "s", "quota.catch_up_s"),
    _field_figure(
        title="quota: time to catch up, estimated",
        name="quota_catch_up_estimate_s",
        unit="s",
        path="quota.catch_up_estimate_s",
    ),
)
"""Only a run with a quota on Kafka has these figures."""

FIGURES = (
    *INCIDENT_FIGURES,
    SYSTEM_CPU_FIGURE,
    *_DELAY_FIGURES,
    UNDELIVERED_LINES_FIGURE,
    BACKLOG_GROWTH_FIGURE,
    OTHER_NODES_FIGURE,
    *OUTAGE_FIGURES,
    RECOVERY_FIGURE,
    LOST_LINES_FIGURE,
    *QUOTA_FIGURES,
    WAITING_LINES_FIGURE,
    # Unlike a share, a count does not shrink when a run goes on after the failure.
    _key_figure("failed requests", "requests_failed"),
    _key_figure("failed deploys", "deploys_failed"),
    Figure(
        "age of the load balancer's config, peak", "lb_config_age_s_max", "s", _config_age_s_max
    ),
)
"""These figures are also columns in the middle of `runs.csv`. Scripts read that file by position,
so no column may be added here, removed or moved."""

APPENDED_CSV_FIGURES = (_key_figure("deploys", "deploys"),)
"""These figures are the last columns of `runs.csv`. A new column goes at the end of this tuple."""
