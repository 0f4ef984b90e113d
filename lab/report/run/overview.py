"""Lays out the overview: Kafka, CPU, nodes, pods, Consul, Vault, the balancer, requests and deploys on one time axis, with key figures.

The report, the live page and `lab diff` all show it. A row is left out if the run did not measure its subject.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import accumulate
from typing import Any

from lab.checkers.incident_clock import KAFKA_RETURN, LAST_KAFKA_RETURN, IncidentClock
from lab.checkers.limits import LimitResult
from lab.checkers.links.consul_slow import slowest_p99
from lab.checkers.links.deploys_failed import started_deploys
from lab.checkers.links.log_flood import total_backlog
from lab.checkers.links.node_starved import kept_cpu_share
from lab.checkers.links.nodes_not_ready import ReadyInterval, ready_intervals
from lab.checkers.links.table import LINKS
from lab.checkers.links.vault_down import outage_periods_s
from lab.checkers.requests import RequestSummary
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, attempted_samples, by_target, peak_value, present_values, samples_after_steady
from lab.checkers.system_cpu import least_cpu_shares
from lab.core.formatting import NBSP, number, offset, short_node
from lab.experiments.limits import Limit
from lab.history.history import History, Sample
from lab.history.pod_changes import is_eviction
from lab.report.key_figures import KeyFigures
from lab.report.run.chain import TimeAxis, shaded_periods
from lab.report.run.curves import Curve, latency_curve, linear_curve
from lab.report.run.failover import find_failovers
from lab.report.run.limit_curve import limit_curve
from lab.report.run.serving_pods import count_serving_pods
from lab.report.run.strips import Period, Strip, StripPart, moment_parts, period_parts, sampled_periods

NODE_STRIPS_MAX = 12
"""The strips of this many nodes fit on the first screen. A larger cluster gets a curve of the nodes that are not Ready."""
CROSS_WIDTH_PERCENT = 1.6
"""Failed deploys that are closer than this share one cross, with their number."""
REQUEST_BARS = 100
"""The axis is divided into this many bars of requests, which leaves each 3 pixels on a phone."""


@dataclass(frozen=True, slots=True)
class Row:
    """A row shows one subject. `figure` is its key figure, which `note` explains, and `is_bad` says that its link fired."""

    name: str
    title: str
    figure: str
    is_bad: bool
    note: str = ""
    strips: list[Strip] = field(default_factory=list)
    curve: Curve | None = None


@dataclass(frozen=True)
class Overview:
    """Computes what the template of the overview draws.

    Args:
        history: the run.
        links: its links, as far as they are judged.
        requests: the summary of its users' requests, which a run in progress does not have.
        clock: names the zero of the axis.
        time: the axis.
        until_s: the end of the run, or the present time of a run in progress.
        backlog_scale_bytes: the backlog's scale reaches at least this far, so that two runs can share it.
        limits: the results of the experiment's limits, once the run is judged.
    """

    history: History
    links: Sequence[LinkResult]
    requests: RequestSummary | None
    clock: IncidentClock
    time: TimeAxis
    until_s: float
    backlog_scale_bytes: float = 0.0
    limits: Sequence[LimitResult] = ()

    @cached_property
    def rows(self) -> list[Row]:
        """Return the rows, from cause to effect."""
        rows = (
            *self._failover_rows(),
            self._logs_row(),
            self._cpu_row(),
            self._nodes_row(),
            self._pods_row(),
            self._consul_row(),
            self._vault_row(),
            self._backends_row(),
            self._requests_row(),
            self._deploys_row(),
        )
        return [row for row in rows if row]

    @cached_property
    def periods(self) -> dict[str, list[dict[str, Any]]]:
        """Return the periods of the faults, the actions and a synthetic log burst, by label. The backlog's curve shows any other flood."""
        has_burst = self.history.first_event("locust", profile="flood") is not None
        by_label = defaultdict(list)
        for period in shaded_periods(self.history, self._times, self.time):
            if period["width"] > 0 and (has_burst or period["kind"] != "flood"):
                by_label[period["label"]].append(period)
        return dict(by_label)

    @property
    def counts_from_kafkas_return(self) -> bool:
        """Return whether Kafka has returned at the zero of the axis."""
        return self.clock.event in {KAFKA_RETURN, LAST_KAFKA_RETURN} and self.until_s >= self.clock.zero_s

    @cached_property
    def _times(self) -> RunTimes | None:
        return RunTimes.from_history(self.history)

    @cached_property
    def _figures(self) -> KeyFigures:
        return KeyFigures.from_links(self.links, self.requests)

    def _fired(self, link: int) -> LinkResult | None:
        return next((result for result in self.links if result.link == link and result.status == "fired"), None)

    def _evidence(self, link: int, name: str) -> Any:
        return next((result.evidence.get(name) for result in self.links if result.link == link), None)

    def _shown(self, samples: Series) -> list[Sample]:
        return [sample for sample in samples if self.time.begin_s <= sample.at_s <= self.until_s]

    @cached_property
    def limit_rows(self) -> list[Row]:
        """Return a row for each judged limit."""
        rows = []
        for fields, result in zip(self.history.header["experiment"].get("limits", ()), self.limits, strict=False):
            limit = Limit.model_validate(fields)
            curve = limit_curve(limit, result, self.history, self._times, self.time)
            rows.append(
                Row("limit", f"Limit: {limit.name}", result.summary, result.status == "broken", limit.describe_bounds(), curve=curve)
            )
        return rows

    def _failover_rows(self) -> list[Row]:
        return [
            Row("failover", one.title, one.figure, not one.is_complete, one.note, [Strip("", period_parts(one.periods, self.time))])
            for one in find_failovers(self.history, self.until_s)
        ]

    def _logs_row(self) -> Row | None:
        answers, backlog = attempted_samples(self.history, "kafka_answer_ms"), self._shown(total_backlog(self.history))
        if not answers and not backlog:
            return None
        states = sampled_periods(answers, lambda ms: ("down", "no answer") if ms is None else ("up", "answering"), self.until_s)
        # The scale reaches the link's threshold, so that the noise of a calm run does not look like a flood.
        top_bytes = max(peak_value(backlog) or 0, self._evidence(1, "backlog_bound_bytes") or 0, self.backlog_scale_bytes)
        peak_bytes = self._figures.backlog_bytes_max
        return Row(
            "logs",
            "Kafka and the log backlog",
            "" if peak_bytes is None else number(peak_bytes, "B"),
            self._fired(1) is not None,
            "" if peak_bytes is None else "peak of the backlog",
            [Strip("Kafka", period_parts(states, self.time))] if answers else [],
            linear_curve(backlog, self.time, "flood", "B", top_bytes) if backlog else None,
        )

    def _cpu_row(self) -> Row | None:
        if not (shares := self._shown(least_cpu_shares(self.history, self._times))):
            return None
        title, curve = "CPU of kubelet and runtime", linear_curve(shares, self.time, "good", "share", 1)
        if not (starved := self._fired(2)) or not self._times:
            is_quiet = any((result.link, result.status) == (2, "quiet") for result in self.links)
            return Row("cpu", title, "not starved" if is_quiet else "", is_bad=False, curve=curve)
        if (kept := kept_cpu_share(starved, self._times)) is not None:
            return Row("cpu", title, f"{number(kept, 'share')} of the usual", is_bad=True, curve=curve)
        is_blocked = "blocked" in starved.evidence
        return Row("cpu", title, "blocked, not starved" if is_blocked else "ran short", is_bad=not is_blocked, curve=curve)

    def _pods_row(self) -> Row | None:
        serving, steady = count_serving_pods(self.history), self._evidence(4, "pods")
        if (peak_value(serving) or 0) < (steady or 1):  # A large simulated run has no events for most of its pods.
            return None
        least = min(present_values(samples_after_steady(serving, self._times)), default=None) if self._times else None
        return self._count_row("serving", "Pods that serve", serving, (steady, least), link=3)

    def _nodes_row(self) -> Row | None:
        if not (by_node := ready_intervals(self.history, self.until_s)):
            return None
        lost, injected = self._figures.nodes_lost, self._evidence(3, "injected_nodes")
        figure = "" if lost is None else f"{lost:,} more NotReady" if injected else f"{lost:,} became NotReady" if lost else "all Ready"
        notes = [f"besides the {len(injected)} that the fault took down"] if injected else []
        if (evictions := self._fired(4)) and self._times and (describe := LINKS[4].describe):
            notes.append(describe(evictions, self._times))
        note, is_bad = "; ".join(notes), self._fired(3) is not None
        if len(by_node) > NODE_STRIPS_MAX:
            counts = self._not_ready_counts(by_node)
            curve = linear_curve(counts, self.time, "bad", "", len(by_node))
            note = "; ".join([f"up to {peak_value(counts):,.0f} at once", *notes]) if lost else note
            return Row("nodes", f"Nodes NotReady, of {len(by_node):,}", figure, is_bad, note, curve=curve)
        evicted_s: dict[str, dict[str, float]] = defaultdict(dict)
        for event in filter(is_eviction, self.history.events_of("pod")):
            if event.at_s <= self.until_s:
                evicted_s[event.get("node") or ""].setdefault(event["pod"], event.at_s)
        strips = [
            Strip(
                short_node(node),
                [
                    *period_parts(map(_node_period, by_node[node]), self.time),
                    *moment_parts(evicted_s[node].values(), ("evicted", "pods evicted"), self.time),
                ],
            )
            for node in sorted(by_node, key=lambda node: ("neighbour" in node, node.rstrip("0123456789"), len(node), node))
        ]
        return Row("nodes", "Nodes", figure, is_bad, note, strips)

    def _not_ready_counts(self, by_node: dict[str, list[ReadyInterval]]) -> list[Sample]:
        """Return the number of nodes that are not Ready, as the corners of a step curve."""
        changes: Counter[float] = Counter({self.time.begin_s: 0})
        for interval in (interval for intervals in by_node.values() for interval in intervals if interval.ready != "True"):
            changes[max(interval.begin_s, self.time.begin_s)] += 1
            changes[max(interval.end_s, self.time.begin_s)] -= 1
        moments_s = sorted({*changes, self.until_s})
        counts = accumulate(changes[at_s] for at_s in moments_s)
        return [Sample(at_s, count) for *ends_s, count in zip(moments_s, moments_s[1:], counts, strict=False) for at_s in ends_s]

    def _consul_row(self) -> Row | None:
        if not self.history.targets("agent_read_ms") and not self.history.targets("consul_read_ms"):
            return None
        figures, p99 = self._figures, self._shown(slowest_p99(self.history, self._times))
        threshold_ms = figures.consul_ms_p99_threshold
        threshold = (threshold_ms, f"threshold {number(threshold_ms, 'ms')}") if threshold_ms else None
        curve = latency_curve(p99, self.time, threshold, figures.consul_ms_p99_steady)
        if figures.consul_ms_p99_peak is None:
            return Row("consul", "Consul's read p99", "", is_bad=False, curve=curve)
        figure = " → ".join(number(p99_ms, "answer ms") for p99_ms in (figures.consul_ms_p99_steady, figures.consul_ms_p99_peak))
        failed = f"; up to {number(share, 'share')} errors" if (share := figures.consul_failed_share_peak) else ""
        return Row("consul", "Consul's read p99", figure, self._fired(6) is not None, f"steady state → peak{failed}", curve=curve)

    def _vault_row(self) -> Row | None:
        if not (checks := self.history.samples("vault_health_code")):
            return None
        outage_s, has_fired = self._figures.vault_outage_s, self._fired(7) is not None
        # Without a judgement, only a check that was answered shows that Vault was up.
        answered = checks if outage_s is not None else [check for check in checks if check.value is not None]
        periods = sampled_periods(answered, lambda _: ("up", "up"), self.until_s)
        for samples in by_target(self.history.samples("vault_sealed")).values():
            sealed = sampled_periods(samples, lambda is_sealed: ("warning" if is_sealed else "", "an instance sealed"), self.until_s)
            periods += [period for period in sealed if period[2][0]]
        if self._times:
            periods += [(begin_s, end_s, ("down", "down")) for begin_s, end_s in outage_periods_s(self.history, self._times)]
        calm = "an instance sealed" if has_fired else "" if outage_s is None else "no outage"
        figure = f"down for {'at least ' if self._evidence(7, 'down_at_end') else ''}{outage_s:.0f}{NBSP}s" if outage_s else calm
        return Row("vault", "Vault", figure, has_fired, strips=[Strip("", period_parts(periods, self.time))])

    def _backends_row(self) -> Row | None:
        counts = (self._evidence(8, "backends_steady"), self._evidence(8, "backends_least_after"))
        return self._count_row("backends", "Balancer's healthy backends", self.history.samples("lb_backends_live"), counts, link=8)

    def _count_row(self, name: str, title: str, samples: Series, steady_and_least: tuple[Any, Any], link: int) -> Row | None:
        """Return the row of a count that should not fall. It is red if it did, and `link` fired."""
        if (most := peak_value(self._shown(samples))) is None:
            return None
        (steady, least), curve = steady_and_least, linear_curve(self._shown(samples), self.time, "good", "", most)
        if steady is None or least is None:
            return Row(name, title, "", is_bad=False, curve=curve)
        figure = f"fell from {steady:,.0f} to {least:,.0f}" if least < steady else f"never below {steady:,.0f}"
        return Row(name, title, figure, least < steady and self._fired(link) is not None, curve=curve)

    def _requests_row(self) -> Row | None:
        """Show the users' requests. They are recorded when a run ends, so until then the row shows those of the balancer's probe."""
        if requests := self._shown(self.history.samples("requests_failed_ratio")):
            failed, figure = self._figures.requests_failed, _failed_of(self._figures.requests_failed, self._figures.requests)
            # The bars show only failures, so slow answers would otherwise look healthy.
            note = f"p99 {self._figures.describe_users_p99()}" if failed == 0 else ""
            strips = [self._failure_bars(requests)]
            return Row("requests", "Users' requests", figure, bool(failed), note, strips)
        probes = [Sample(probe.at_s, probe.value is None) for probe in self._shown(attempted_samples(self.history, "lb_answer_ms"))]
        if not probes:
            return None
        failed = sum(bool(probe.value) for probe in probes)
        return Row("requests", "Probe's requests", _failed_of(failed, len(probes)), bool(failed), strips=[self._failure_bars(probes)])

    def _failure_bars(self, requests: Series) -> Strip:
        """Return a strip with a bar for the share of the requests that failed. The value of a failed request is 1."""
        width = 100 / REQUEST_BARS
        bars = defaultdict(list)
        for request in requests:
            bars[min(self.time.percent_at(request.at_s) // width * width, 100 - width)].append(request)
        parts = period_parts(sampled_periods(requests, lambda _: ("up", "requests"), self.until_s), self.time)
        for x, sent in bars.items():
            if failed := sum(bool(request.value) for request in sent):
                tooltip = f"{_failed_of(failed, len(sent))} at {offset(sent[0].at_s - self.time.origin_s)}"
                parts.append(StripPart("down", tooltip, x, width, round(100 * failed / len(sent), 1)))
        return Strip("", parts)

    def _deploys_row(self) -> Row | None:
        if not (deploys := self._shown(started_deploys(self.history))):
            return None
        parts = [
            *moment_parts((deploy.at_s for deploy in deploys if deploy.value is not None), ("succeeded", "deploys succeeded"), self.time),
            *moment_parts(
                (deploy.at_s for deploy in deploys if deploy.value is None), ("failed", "deploys failed"), self.time, CROSS_WIDTH_PERCENT
            ),
        ]
        figure = _failed_of(self._figures.deploys_failed, self._figures.deploys)
        return Row("deploys", "Deploys", figure, bool(self._figures.deploys_failed), strips=[Strip("", parts)])


def _node_period(interval: ReadyInterval) -> Period:
    name = {"True": "Ready", "False": "NotReady"}.get(interval.ready, "NotReady (no heartbeat)")
    return interval.begin_s, interval.end_s, ("up" if interval.ready == "True" else "down", name)


def _failed_of(failed: int | None, total: int | None) -> str:
    return "" if failed is None or total is None else f"{failed:,} of {total:,} failed"
