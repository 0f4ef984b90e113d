"""Exports a run for Prometheus and Grafana.

`summary.txt` has the result of the run, for a push gateway or a textfile collector. `series.txt` has every sample with its time, for
`promtool tsdb create-blocks-from openmetrics series.txt DIR`. `dashboard.json` shows these series in Grafana.
"""

from collections.abc import Iterable, Iterator, Mapping

from prometheus_client import generate_latest as generate_classic
from prometheus_client.core import Metric
from prometheus_client.openmetrics.exposition import generate_latest
from prometheus_client.registry import Collector

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.series import by_target
from lab.history.event_fields import COUNT_FIELDS
from lab.report.exports.dashboard import DASHBOARD_FILE, stored_run_dashboard
from lab.report.exports.metrics import build_gauge, metric_for_series
from lab.report.exports.state_metrics import state_over_time
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.key_figures import KeyFigures


def export_openmetrics(run: StoredRun) -> ExportedFiles:
    """Return `summary.txt`, `series.txt` and `dashboard.json`."""
    return {
        "summary.txt": openmetrics_text(summary_metrics(run)),
        "series.txt": openmetrics_text(series_metrics(run)),
        DASHBOARD_FILE: stored_run_dashboard(run),
    }


def openmetrics_text(families: Iterable[Metric]) -> bytes:
    """Serialize the metrics as OpenMetrics 1.0."""
    return generate_latest(_StaticCollector(families))  # type: ignore[arg-type,no-any-return,no-untyped-call,unused-ignore]


def prometheus_text(families: Iterable[Metric]) -> bytes:
    """Serialize the metrics in the older text format of Prometheus, which all versions and tools can read."""
    return generate_classic(_StaticCollector(families))


def summary_metrics(run: StoredRun) -> Iterator[Metric]:
    """Yield the result of the run as metrics. Times are seconds on the run clock."""
    verdict = run.verdict
    run_labels = {"experiment": verdict.experiment, "run": run.name, "world": run.world}
    facts = {**run_labels, "verdict": verdict.verdict, "expected": verdict.expected.verdict, "status": verdict.status}
    yield build_gauge("run_info", "The run and its verdict.", [(facts, 1.0)])
    yield build_gauge("run_as_expected", "1 if the result of the run is as expected.", [(run_labels, float(verdict.as_expected))])
    yield build_gauge("run_duration_seconds", "Length of the run.", [(run_labels, run.history.end_s)])
    links = [({**run_labels, "link": str(result.link), "title": result.title}, result) for result in verdict.links]
    clear = [(labels, result) for labels, result in links if result.status in {"fired", "quiet"}]
    yield build_gauge("link_fired", "1 if the link fired, 0 if it stayed quiet.", [(tags, float(r.status == "fired")) for tags, r in clear])
    for name, meaning in (
        ("fired_at", "When the link fired."),
        ("lag", "Time since the link that caused it."),
        ("recovered_at", "Time from which on the link had recovered."),
    ):
        yield build_gauge(f"link_{name}_seconds", meaning, [(labels, getattr(result, f"{name}_s")) for labels, result in links])
    peaks = [({**labels, "unit": result.unit}, result.peak) for labels, result in links]
    yield build_gauge("link_peak", "Largest value of the link's measure, in the unit of its label.", peaks)
    limits = [({**run_labels, "limit": limit.name, "series": limit.series}, limit) for limit in verdict.limits]
    judged = [(labels, float(limit.status == "broken")) for labels, limit in limits if limit.status != "unknown"]
    yield build_gauge("limit_broken", "1 if the limit was broken, 0 if it was kept.", judged)
    yield build_gauge(
        "limit_value", "What the limit is on, in the unit of its series.", [(labels, limit.value) for labels, limit in limits]
    )
    if verdict.logs is not None:
        fates = [({**run_labels, "fate": fate}, float(getattr(verdict.logs, fate))) for fate in COUNT_FIELDS["accounting"]]
        yield build_gauge("log_lines", "Where the log lines went.", fates)
    if verdict.shippers:
        fates = [
            ({**run_labels, "shipper": result.shipper, "fate": fate}, float(getattr(result, fate)))
            for result in verdict.shippers
            for fate in ("written", "delivered", "lost", "backlog", "duplicates")
        ]
        yield build_gauge("shipper_lines", "Where the log lines of each shipper went.", fates)
        times = [({**run_labels, "shipper": result.shipper}, result.catch_up_s) for result in verdict.shippers]
        yield build_gauge("shipper_catch_up_seconds", "Time from Kafka's return until the shipper's backlog had arrived.", times)
    if radius := verdict.evidence.blast_radius:
        shares = {"all": radius.pods_down_share, "not_hit": radius.pods_not_hit_down_share}
        down = [({**run_labels, "among": among}, share) for among, share in shares.items()]
        yield build_gauge("pods_down_ratio", "Share of the pods that did not answer users for over 30 s.", down)
        clusters = [({**run_labels, "cluster": str(result.cluster)}, result) for result in radius.clusters]
        for name, field, meaning in (
            ("nodes_lost", "nodes_lost", "App nodes of a cluster that were not Ready at some time."),
            ("pods_down", "pods_down", "Pods of a cluster that did not answer users for over 30 s."),
            ("recovered_after_seconds", "recovered_after_s", "Time from the end of the steady phase until a cluster had recovered."),
        ):
            yield build_gauge(f"cluster_{name}", meaning, [(labels, getattr(result, field)) for labels, result in clusters])
    yield from _key_figure_metrics(run, run_labels)
    yield from _request_metrics(run, run_labels)


def series_metrics(run: StoredRun) -> Iterator[Metric]:
    """Yield the state and every sample with a value, with times in UTC. Equal times are moved by a millisecond, since times must rise."""
    started_ms = round(run.started.timestamp() * 1000)
    yield from state_over_time(run.history.events, {"experiment": run.verdict.experiment, "run": run.name, "world": run.world}, started_ms)
    for name in sorted({event["series"] for event in run.samples() if event["value"] is not None}):
        metric = metric_for_series(name)
        family = metric.empty_family()
        for target, points in by_target(run.history.samples(name)).items():
            labels, at_ms = [run.verdict.experiment, run.name, run.world, target], 0
            for point in points:
                if point.value is not None:
                    at_ms = max(started_ms + round(point.at_s * 1000), at_ms + 1)
                    family.add_metric(labels, point.value * metric.factor, timestamp=at_ms / 1000)
        yield family


class _StaticCollector(Collector):
    """Wraps metric families in the collector that `generate_latest` needs."""

    def __init__(self, families: Iterable[Metric]) -> None:
        self._families = list(families)

    def collect(self) -> Iterable[Metric]:
        return self._families


def _key_figure_metrics(run: StoredRun, run_labels: Mapping[str, str]) -> Iterator[Metric]:
    figures, clock = KeyFigures.from_verdict(run.verdict), IncidentClock.from_history(run.history)
    for name, meaning, value in (
        ("report_zero_seconds", "Time from which the report counts, usually Kafka's return.", clock.zero_s),
        ("log_backlog_peak_bytes", "Largest backlog of logs on all nodes together.", figures.backlog_bytes_max),
        ("nodes_lost", "Nodes that became NotReady, without those that a fault took down.", figures.nodes_lost),
        ("consul_read_p99_steady_seconds", "The p99 of Consul's reads in the steady phase.", _ms_to_seconds(figures.consul_ms_p99_steady)),
        ("consul_read_p99_peak_seconds", "Highest p99 within 20 s; 10 s is no answer.", _ms_to_seconds(figures.consul_ms_p99_peak)),
        ("consul_read_p99_threshold_seconds", "The p99 at which link 6 fires.", _ms_to_seconds(figures.consul_ms_p99_threshold)),
        ("vault_outage_seconds", "Time in which Vault had no active instance, or its logins failed.", figures.vault_outage_s),
    ):
        yield build_gauge(name, meaning, [(run_labels, value)])
    if figures.deploys is not None and figures.deploys_failed is not None:
        counts = {"failed": figures.deploys_failed, "succeeded": figures.deploys - figures.deploys_failed}
        yield build_gauge(
            "deploys", "Canary deploys after the steady phase.", [({**run_labels, "outcome": o}, n) for o, n in counts.items()]
        )


def _request_metrics(run: StoredRun, run_labels: Mapping[str, str]) -> Iterator[Metric]:
    requests = run.verdict.requests
    if requests is None:
        return
    of_users, of_all = "of the users' requests by phase", "of all requests by load profile, with those that make the flood"
    for prefix, label, what, groups in (("", "profile", of_all, requests.profiles), ("user_", "phase", of_users, requests.users)):
        labelled = [({**run_labels, label: name}, group) for name, group in groups.items()]
        counts = [({**labels, "outcome": "failed"}, float(group.failed)) for labels, group in labelled]
        counts += [({**labels, "outcome": "answered"}, float(group.n - group.failed)) for labels, group in labelled]
        yield build_gauge(f"{prefix}requests", f"Number {what}.", counts)
        for share in ("p50", "p99"):
            tails = [(labels, _ms_to_seconds(getattr(group, f"latency_ms_{share}"))) for labels, group in labelled]
            yield build_gauge(f"{prefix}request_latency_{share}_seconds", f"The {share} {what}; 10 s is no answer.", tails)


def _ms_to_seconds(value_ms: float | None) -> float | None:
    return None if value_ms is None else value_ms / 1000
