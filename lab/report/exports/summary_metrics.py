"""Turns the result of a run into Prometheus gauges, which have no time stamps.

Every sample has the labels of the run. A value that is unknown has no sample, and times are seconds
on the run clock. The names of the metrics are released, so they must not change.
"""

from collections.abc import Iterator, Mapping

from prometheus_client.core import Metric

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.verdict import Verdict
from lab.history.event_fields import COUNT_FIELDS
from lab.report.exports.metrics import Labels, build_gauge
from lab.report.exports.stored import StoredRun
from lab.report.key_figures import KeyFigures

_SHIPPER_FATES = ("written", "delivered", "lost", "backlog", "duplicates")


def summary_metrics(run: StoredRun) -> Iterator[Metric]:
    """Yield the metrics of `summary.txt`."""
    labels = run.metric_labels
    yield from _run_metrics(run, labels)
    yield from _link_metrics(run.verdict, labels)
    yield from _limit_metrics(run.verdict, labels)
    yield from _log_line_metrics(run.verdict, labels)
    yield from _blast_radius_metrics(run.verdict, labels)
    yield from _key_figure_metrics(run, labels)
    yield from _request_metrics(run.verdict, labels)


def _run_metrics(run: StoredRun, run_labels: Labels) -> Iterator[Metric]:
    verdict = run.verdict
    result = {
        "verdict": verdict.verdict,
        "expected": verdict.expected.verdict,
        "status": verdict.status,
    }
    yield build_gauge("run_info", "The run and its verdict.", [({**run_labels, **result}, 1.0)])

    meaning = "1 if the result of the run is as expected."
    yield build_gauge("run_as_expected", meaning, [(run_labels, float(verdict.as_expected))])

    duration = [(run_labels, run.history.end_s)]
    yield build_gauge("run_duration_seconds", "Length of the run.", duration)


def _link_metrics(verdict: Verdict, run_labels: Labels) -> Iterator[Metric]:
    links = [
        ({**run_labels, "link": str(link.link), "title": link.title}, link)
        for link in verdict.links
    ]

    judged = [(labels, link) for labels, link in links if link.status in {"fired", "quiet"}]
    fired = [(labels, float(link.status == "fired")) for labels, link in judged]
    yield build_gauge("link_fired", "1 if the link fired, 0 if it stayed quiet.", fired)

    firings = [(labels, link.fired_at_s) for labels, link in links]
    yield build_gauge("link_fired_at_seconds", "When the link fired.", firings)

    lags = [(labels, link.lag_s) for labels, link in links]
    yield build_gauge("link_lag_seconds", "Time since the link that caused it.", lags)

    recoveries = [(labels, link.recovered_at_s) for labels, link in links]
    meaning = "Time from which on the link had recovered."
    yield build_gauge("link_recovered_at_seconds", meaning, recoveries)

    peaks = [({**labels, "unit": link.unit}, link.peak) for labels, link in links]
    meaning = "Largest value of the link's measure, in the unit of its label."
    yield build_gauge("link_peak", meaning, peaks)


def _limit_metrics(verdict: Verdict, run_labels: Labels) -> Iterator[Metric]:
    broken = []
    values = []
    for limit in verdict.limits:
        labels = {**run_labels, "limit": limit.name, "series": limit.series}
        values.append((labels, limit.value))
        if limit.status != "unknown":
            broken.append((labels, float(limit.status == "broken")))

    yield build_gauge("limit_broken", "1 if the limit was broken, 0 if it was kept.", broken)
    yield build_gauge("limit_value", "What the limit is on, in the unit of its series.", values)


def _log_line_metrics(verdict: Verdict, run_labels: Labels) -> Iterator[Metric]:
    if verdict.logs is not None:
        totals = {fate: float(getattr(verdict.logs, fate)) for fate in COUNT_FIELDS["accounting"]}
        yield build_gauge(
            "log_lines", "Where the log lines went.", _samples_by("fate", totals, run_labels)
        )

    if not verdict.shippers:
        return

    lines = []
    catch_ups = []
    for shipper in verdict.shippers:
        labels = {**run_labels, "shipper": shipper.shipper}
        counts = {fate: float(getattr(shipper, fate)) for fate in _SHIPPER_FATES}
        lines += _samples_by("fate", counts, labels)
        catch_ups.append((labels, shipper.catch_up_s))

    yield build_gauge("shipper_lines", "Where the log lines of each shipper went.", lines)
    meaning = "Time from Kafka's return until the shipper's backlog had arrived."
    yield build_gauge("shipper_catch_up_seconds", meaning, catch_ups)


def _blast_radius_metrics(verdict: Verdict, run_labels: Labels) -> Iterator[Metric]:
    radius = verdict.evidence.blast_radius
    if not radius:
        return

    shares = {"all": radius.pods_down_share, "not_hit": radius.pods_not_hit_down_share}
    meaning = "Share of the pods that did not answer users for over 30 s."
    yield build_gauge("pods_down_ratio", meaning, _samples_by("among", shares, run_labels))

    clusters = [
        ({**run_labels, "cluster": str(result.cluster)}, result) for result in radius.clusters
    ]

    nodes_lost = [(labels, cluster.nodes_lost) for labels, cluster in clusters]
    meaning = "App nodes of a cluster that were not Ready at some time."
    yield build_gauge("cluster_nodes_lost", meaning, nodes_lost)

    pods_down = [(labels, cluster.pods_down) for labels, cluster in clusters]
    meaning = "Pods of a cluster that did not answer users for over 30 s."
    yield build_gauge("cluster_pods_down", meaning, pods_down)

    recoveries = [(labels, cluster.recovered_after_s) for labels, cluster in clusters]
    meaning = "Time from the end of the steady phase until a cluster had recovered."
    yield build_gauge("cluster_recovered_after_seconds", meaning, recoveries)


def _key_figure_metrics(run: StoredRun, run_labels: Labels) -> Iterator[Metric]:
    figures = KeyFigures.from_verdict(run.verdict)

    def gauge(name: str, value: float | None, meaning: str) -> Metric:
        return build_gauge(name, meaning, [(run_labels, value)])

    meaning = "Time from which the report counts, usually Kafka's return."
    yield gauge("report_zero_seconds", IncidentClock.from_history(run.history).zero_s, meaning)

    meaning = "Largest backlog of logs on all nodes together."
    yield gauge("log_backlog_peak_bytes", figures.backlog_bytes_max, meaning)

    meaning = "Nodes that became NotReady, without those that a fault took down."
    yield gauge("nodes_lost", figures.nodes_lost, meaning)

    meaning = "The p99 of Consul's reads in the steady phase."
    yield gauge("consul_read_p99_steady_seconds", _seconds(figures.consul_ms_p99_steady), meaning)

    meaning = "Highest p99 within 20 s; 10 s is no answer."
    yield gauge("consul_read_p99_peak_seconds", _seconds(figures.consul_ms_p99_peak), meaning)

    threshold_s = _seconds(figures.consul_ms_p99_threshold)
    yield gauge("consul_read_p99_threshold_seconds", threshold_s, "The p99 at which link 6 fires.")

    meaning = "Time in which Vault had no active instance, or its logins failed."
    yield gauge("vault_outage_seconds", figures.vault_outage_s, meaning)

    failed = figures.deploys_failed
    if figures.deploys is not None and failed is not None:
        counts = {"failed": failed, "succeeded": figures.deploys - failed}
        meaning = "Canary deploys after the steady phase."
        yield build_gauge("deploys", meaning, _samples_by("outcome", counts, run_labels))


def _request_metrics(verdict: Verdict, run_labels: Labels) -> Iterator[Metric]:
    requests = verdict.requests
    if requests is None:
        return

    of_all = "of all requests by load profile, with those that make the flood"
    of_users = "of the users' requests by phase"
    for prefix, label, subject, groups_by_name in (
        ("", "profile", of_all, requests.profiles),
        ("user_", "phase", of_users, requests.users),
    ):
        groups = [({**run_labels, label: name}, group) for name, group in groups_by_name.items()]

        failed = []
        answered = []
        for labels, group in groups:
            failed.append(({**labels, "outcome": "failed"}, float(group.failed)))
            answered.append(({**labels, "outcome": "answered"}, float(group.n - group.failed)))
        yield build_gauge(f"{prefix}requests", f"Number {subject}.", failed + answered)

        for percentile in ("p50", "p99"):
            field = f"latency_ms_{percentile}"
            latencies = [(labels, _seconds(getattr(group, field))) for labels, group in groups]
            meaning = f"The {percentile} {subject}; 10 s is no answer."
            yield build_gauge(f"{prefix}request_latency_{percentile}_seconds", meaning, latencies)


def _samples_by(
    label: str, values: Mapping[str, float | None], common_labels: Labels
) -> list[tuple[Labels, float | None]]:
    """Return a sample for each value, with the value's key in `label`."""
    return [({**common_labels, label: key}, value) for key, value in values.items()]


def _seconds(value_ms: float | None) -> float | None:
    return None if value_ms is None else value_ms / 1000
