"""Defines the figures that compare runs: the extent of the cascade, and its effect on users and log lines."""

import math
from collections.abc import Callable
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
    """A figure is one number that is read from a verdict.

    Args:
        title: shown in reports.
        name: column name in files.
        unit: for `lab.core.formatting.number`.
        of: reads it from a verdict; None if unknown, infinity if it had not ended with the run.
    """

    title: str
    name: str
    unit: str
    of: Callable[[Verdict], float | None]


def format_figure(value: float | None, unit: str) -> str:
    """Format a value. Infinity is shown as "not seen"."""
    return "not seen" if value is not None and math.isinf(value) else number(value, unit)


def format_median(median: MedianWithInterval | None, unit: str) -> str:
    """Format the median with its interval, or alone if all values are equal; a dash if there is none."""
    if median is None:
        return number(None)
    middle = format_figure(median.middle, unit)
    return middle if median.low == median.high else f"{middle} ({format_figure(median.low, unit)} to {format_figure(median.high, unit)})"


def field_at_path(part: Any, path: str) -> Any:
    """Return the field at a dotted path such as `evidence.pool.waves`, or None if any part of the path is None."""
    for name in path.split("."):
        part = None if part is None else part.get(name) if isinstance(part, dict) else getattr(part, name)
    return part


def _claim_figure(title: str, name: str, unit: str = "") -> Figure:
    return Figure(title, name, unit, partial(field_at_path, path=f"evidence.claims.{name}"))


def _key_figure(title: str, name: str, unit: str = "") -> Figure:
    return Figure(title, name, unit, lambda verdict: getattr(KeyFigures.from_verdict(verdict), name))


def _link_evidence(link: int, name: str, verdict: Verdict) -> float | None:
    result = verdict.link(link)
    return result.evidence.get(name) if result.status in {"fired", "quiet"} else None


def _failed_requests_share(verdict: Verdict) -> float | None:
    users = field_at_path(verdict, "requests.users.after_steady")
    return users.failed / users.n if users and users.n else None


_request_latency_ms_p99 = partial(field_at_path, path="requests.users.after_steady.latency_ms_p99")


def _logs_behind_s(verdict: Verdict) -> float | None:
    logs = verdict.link(1)
    if logs.status not in {"fired", "quiet"}:
        return None
    if logs.fired_at_s is None:
        return 0.0
    return math.inf if logs.recovered_at_s is None else float(logs.evidence.get("behind_s", logs.recovered_at_s - logs.fired_at_s))


def _line_counts(verdict: Verdict) -> ShipperResult | Logs | None:
    """Return the counts of the user's own shipper if there is one, because the stock shippers next to it would hide its result."""
    return next((result for result in verdict.shippers[:1] if is_users_shipper(result.shipper)), verdict.logs)


def _lost_lines_share(verdict: Verdict) -> float | None:
    logs = _line_counts(verdict)
    return logs.lost / logs.written if logs and logs.written else None


def _undelivered_lines_share(verdict: Verdict) -> float | None:
    logs = _line_counts(verdict)
    return (logs.written - logs.delivered - logs.filtered) / logs.written if logs and logs.written else None


def _waiting_lines_share(verdict: Verdict) -> float | None:
    logs = _line_counts(verdict)
    return max(0, logs.written - logs.delivered - logs.filtered - logs.lost) / logs.written if logs and logs.written else None


def has_growing_backlog(verdict: Verdict) -> bool:
    """Return whether the backlog of logs was still growing at the end of the run."""
    return (BACKLOG_GROWTH_FIGURE.of(verdict) or 0) > 0


def _system_services_share_min(verdict: Verdict) -> float | None:
    return min(verdict.link(2).evidence.get("system_services_share", {}).values(), default=None)


def _other_nodes_lost(verdict: Verdict) -> float | None:
    evidence = verdict.link(3).evidence
    return len(evidence["nodes"]) if "injected_nodes" in evidence else None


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
    Figure("gossip members and replacements gone", "members_gone", "", partial(_link_evidence, 5, "members_gone")),
)
"""This variant of `INCIDENT_FIGURES` has Consul's p99 as link 6 measures it, instead of the ratio that sweeps store."""
OUTAGE_FIGURES = (
    Figure("node-seconds NotReady", "not_ready_node_s", "", partial(_link_evidence, 3, "not_ready_node_s")),
    _key_figure("Vault's outage", "vault_outage_s", "s"),
)
"""These figures say how much of the platform was down, and for how long."""
RECOVERY_FIGURE = Figure("recovered after", "recovered_after_s", "s", recovered_after_s)
"""Only a run that collapsed has this figure, and only if it has a runbook, was held or ended early."""
BACKLOG_GROWTH_FIGURE = Figure(
    "growth of the backlog at the end", "backlog_growth_bytes_per_s", "B/s", partial(_link_evidence, 1, "backlog_growth_bytes_per_s")
)
LOST_LINES_FIGURE = Figure("lines lost", "lines_lost_share", "share", _lost_lines_share)
WAITING_LINES_FIGURE = Figure("lines still waiting at the end", "lines_waiting_share", "share", _waiting_lines_share)
UNDELIVERED_LINES_FIGURE = Figure("lines lost or still waiting at the end", "lines_undelivered_share", "share", _undelivered_lines_share)
"""This is the sum of the lost and the waiting lines."""
_DELAY_FIGURES = (
    Figure("users' requests after the steady phase: failed", "requests_failed_share", "share", _failed_requests_share),
    Figure("users' requests after the steady phase: p99", "requests_ms_p99", "answer ms", _request_latency_ms_p99),
    Figure("logs behind for", "logs_behind_s", "s", _logs_behind_s),
)
COST_FIGURES = (*_DELAY_FIGURES, LOST_LINES_FIGURE, WAITING_LINES_FIGURE, BACKLOG_GROWTH_FIGURE)
"""A remedy could make these figures worse."""
SYSTEM_CPU_FIGURE = Figure(
    "CPU of kubelet and runtime, lowest share of their use at rest", "system_services_share_min", "share", _system_services_share_min
)
"""This figure is a ratio, so it can be compared between hosts."""
OTHER_NODES_FIGURE = Figure("nodes lost besides the injected ones", "other_nodes_lost", "", _other_nodes_lost)
"""Only a run whose fault takes nodes down on purpose has this figure."""
QUOTA_FIGURES = (
    Figure("producers throttled for", "quota_throttled_s", "s", partial(field_at_path, path="quota.throttled_s")),
    Figure("quota: time to catch up, measured", "quota_catch_up_s", "s", partial(field_at_path, path="quota.catch_up_s")),
    Figure(
        "quota: time to catch up, estimated", "quota_catch_up_estimate_s", "s", partial(field_at_path, path="quota.catch_up_estimate_s")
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
    _key_figure("failed requests", "requests_failed"),  # Unlike a share, a count does not shrink when a run goes on after the failure.
    _key_figure("failed deploys", "deploys_failed"),
    Figure("age of the load balancer's config, peak", "lb_config_age_s_max", "s", lambda verdict: verdict.link(8).peak),
)
"""These figures are also columns in the middle of `runs.csv`. Scripts read that file by position,
so no column may be added here, removed or moved."""
APPENDED_CSV_FIGURES = (_key_figure("deploys", "deploys"),)
"""These figures are the last columns of `runs.csv`. A new column goes at the end of this tuple."""
