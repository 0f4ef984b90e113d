"""Lays out the overview, which shows a whole incident on one time axis.

Each subject, from Kafka to the deploys, has a row with a key figure and a curve or strips. A row is
left out if the run did not measure its subject. The report, the live page and `lab diff` all draw
the overview with `overview.html.j2`. Each action of an operator has a row above them.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from typing import Any, Self

from lab.checkers.actions import action_results
from lab.checkers.consul_latency import worst_p99_chart
from lab.checkers.incident_clock import KAFKA_RETURN, LAST_KAFKA_RETURN, IncidentClock
from lab.checkers.limits import LimitResult
from lab.checkers.links.deploys_failed import started_deploys
from lab.checkers.links.gossip_churn import churn_share
from lab.checkers.links.link_numbers import (
    BALANCER_LINK,
    CONSUL_LINK,
    EVICTION_LINK,
    FLOOD_LINK,
    GOSSIP_LINK,
    NODE_LOSS_LINK,
    STARVATION_LINK,
    VAULT_LINK,
)
from lab.checkers.links.node_starved import kept_cpu_share
from lab.checkers.links.nodes_not_ready import ReadyInterval, ready_intervals
from lab.checkers.links.table import LINKS
from lab.checkers.links.vault_down import outage_periods_s
from lab.checkers.log_backlog import total_backlog
from lab.checkers.members import CHURN_WINDOW_S
from lab.checkers.poison import PHANTOMS_MIN, was_poisoned
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.recovery import Recovery
from lab.checkers.requests import RequestSummary
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    by_target,
    peak_value,
)
from lab.checkers.system_cpu import worst_share_over_time
from lab.checkers.verdict import Verdict
from lab.core.formatting import NBSP, number, offset, pluralize, short_node
from lab.experiments.limits import Limit
from lab.history.history import History, Sample
from lab.history.pod_changes import is_eviction
from lab.report.key_figures import KeyFigures
from lab.report.run.actions import action_title, actions_by_start, describe_pool_after
from lab.report.run.chain import TimeAxis, incident_axis, run_time_axis, shaded_periods
from lab.report.run.curves import Curve, ThresholdLine, latency_curve, linear_curve
from lab.report.run.failover import find_failovers
from lab.report.run.limit_curve import limit_curve
from lab.report.run.realism import describe_realism
from lab.report.run.request_bars import SlowRequests, request_bars, slow_latency_ms
from lab.report.run.strips import (
    Period,
    State,
    Strip,
    moment_parts,
    period_parts,
    sampled_periods,
)

NODE_STRIPS_MAX = 12
"""The strips of this many nodes fit on the first screen. A larger cluster gets a curve."""
CROSS_WIDTH_PERCENT = 1.6
"""Failed deploys that are closer than this share one cross, with their number."""

_SEALED = State("warning", "an instance sealed")
_UP = State("up", "up")


@dataclass(frozen=True, slots=True)
class Row:
    """Shows one subject.

    `note` explains the key `figure`, which is red if `is_bad`, and amber if it only `is_slow`.
    """

    name: str
    title: str
    figure: str = ""
    is_bad: bool = False
    note: str = ""
    strips: list[Strip] = field(default_factory=list)
    curve: Curve | None = None
    is_slow: bool = False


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
        backlog_scale_bytes: the least top of the backlog's scale, so that two runs can share it.
        limits: the results of the experiment's limits, once the run is judged.
        recovery: what followed an operator's actions, once the run is judged.
        members_scale: the least top of the gossip's scale, so that two runs can share it.
    """

    history: History
    links: Sequence[LinkResult]
    requests: RequestSummary | None
    clock: IncidentClock
    time: TimeAxis
    until_s: float
    backlog_scale_bytes: float = 0.0
    limits: Sequence[LimitResult] = ()
    recovery: Recovery | None = None
    members_scale: float = 0.0

    @classmethod
    def of_judged_run(cls, history: History, verdict: Verdict) -> Self:
        """Return the overview from shortly before the first fault to the end of the run."""
        times = RunTimes.from_history(history)
        whole = run_time_axis(history, times)
        return cls(
            history,
            verdict.as_measured().links,
            verdict.requests,
            IncidentClock.from_history(history),
            incident_axis(whole, times),
            whole.end_s,
            limits=verdict.limits,
            recovery=verdict.recovery,
        )

    @cached_property
    def rows(self) -> list[Row]:
        """Return the rows, from cause to effect."""
        rows = (
            *self._failover_rows(),
            self._logs_row(),
            self._cpu_row(),
            self._nodes_row(),
            self._gossip_row(),
            self._consul_row(),
            self._vault_row(),
            self._backends_row(),
            self._requests_row(),
            self._deploys_row(),
        )
        return [row for row in rows if row]

    @cached_property
    def all_rows(self) -> list[Row]:
        """Return the rows in the order in which they are drawn."""
        return [*self._action_rows(), *self.limit_rows, *self.rows]

    @cached_property
    def realism(self) -> str:
        """Return the line that says what was simulated and exaggerated."""
        return describe_realism(self.history, self._times)

    @cached_property
    def action_xs(self) -> list[float]:
        """Return where each action started, in percent."""
        started = actions_by_start(action_results(self.history))
        return [self.time.percent_at(started_s) for started_s, _ in started]

    @cached_property
    def limit_rows(self) -> list[Row]:
        declared = self.history.header["experiment"].get("limits", ())
        rows = []
        for fields, result in zip(declared, self.limits, strict=False):
            limit = Limit.model_validate(fields)
            curve = limit_curve(limit, result, self.history, self._times, self.time)
            row = Row("limit", f"Limit: {limit.name}", result.summary, result.status == "broken")
            rows.append(replace(row, note=limit.describe_bounds(), curve=curve))
        return rows

    @cached_property
    def periods(self) -> dict[str, list[dict[str, Any]]]:
        """Return the periods of the faults and of a synthetic log burst, by label."""
        has_burst = self.history.first_event("locust", profile="flood") is not None
        by_label = defaultdict(list)
        for period in shaded_periods(self.history, self._times, self.time):
            # The backlog's curve shows any other flood, and an action has its own row.
            is_shown = period["kind"] == "fault" or (has_burst and period["kind"] == "flood")
            if period["width"] > 0 and is_shown:
                by_label[period["label"]].append(period)
        return dict(by_label)

    @property
    def tones(self) -> set[str]:
        """Return the tones that the rows' strips use, for the legend."""
        strips = [strip for row in self.rows for strip in row.strips]
        return {part.tone for strip in strips for part in strip.parts}

    @property
    def counts_from_kafkas_return(self) -> bool:
        """Return whether Kafka has returned at the zero of the axis."""
        is_zero_a_return = self.clock.event in {KAFKA_RETURN, LAST_KAFKA_RETURN}
        return is_zero_a_return and self.until_s >= self.clock.zero_s

    def _action_rows(self) -> list[Row]:
        rows = []
        for started_s, action in actions_by_start(action_results(self.history)):
            title = action_title(action)
            end_s = max(action.ended_at_s or self.until_s, started_s + 1)
            parts = period_parts([Period(started_s, end_s, State("action", title))], self.time)

            pool = describe_pool_after(self.links, started_s) if self.recovery else None
            remark = f"{title}; {pool}" if pool else title
            strip = Strip("", parts, remark, self.time.percent_at(started_s))
            when = offset(started_s - self.clock.zero_s)
            row = Row("action", f"Operator's action at {when}", strips=[strip])

            if self.recovery and action.status != "effective":
                rows.append(replace(row, figure="no visible effect", is_slow=True))
            else:
                rows.append(_with_outcome(row, started_s, self.recovery))
        return rows

    def _failover_rows(self) -> list[Row]:
        rows = []
        for failover in find_failovers(self.history, self.until_s):
            row = Row("failover", failover.title, failover.figure, not failover.is_complete)
            rows.append(replace(row, note=failover.note, strips=[self._strip(failover.periods)]))
        return rows

    def _logs_row(self) -> Row | None:
        answers = attempted_samples(self.history, "kafka_answer_ms")
        backlog = self._on_axis(total_backlog(self.history))
        if not answers and not backlog:
            return None

        row = Row("logs", "Kafka and the log backlog", is_bad=self._has_fired(FLOOD_LINK))
        if answers:
            periods = sampled_periods(answers, _kafka_state, self.until_s)
            row = replace(row, strips=[self._strip(periods, "Kafka")])
        if backlog:
            # The scale reaches the threshold, so that a calm run's noise looks like no flood.
            bound_bytes = self._evidence(FLOOD_LINK, "backlog_bound_bytes") or 0
            top_bytes = max(peak_value(backlog) or 0, bound_bytes, self.backlog_scale_bytes)
            row = replace(row, curve=linear_curve(backlog, self.time, "flood", "B", top_bytes))

        peak_bytes = self._figures.backlog_bytes_max
        if peak_bytes is None:
            return row
        return replace(row, figure=number(peak_bytes, "B"), note="peak of the backlog")

    def _cpu_row(self) -> Row | None:
        shares = self._on_axis(worst_share_over_time(self.history, self._times))
        if not shares:
            return None
        curve = linear_curve(shares, self.time, "good", "share", top=1)
        row = Row("cpu", "CPU of kubelet and runtime", curve=curve)

        starved = self._result(STARVATION_LINK)
        if starved and starved.status == "quiet":
            return replace(row, figure="not starved")
        if not starved or starved.status != "fired" or not self._times:
            return row

        kept = kept_cpu_share(starved, self._times)
        if kept is not None:
            return replace(row, figure=f"{number(kept, 'share')} of the usual", is_bad=True)
        if "blocked" in starved.evidence:
            return replace(row, figure="blocked, not starved")
        return replace(row, figure="ran short", is_bad=True)

    def _nodes_row(self) -> Row | None:
        by_node = ready_intervals(self.history, self.until_s)
        if not by_node:
            return None

        lost = self._figures.nodes_lost
        injected = self._evidence(NODE_LOSS_LINK, "injected_nodes")
        figure = _describe_lost_nodes(lost, besides_injected=bool(injected))
        row = Row("nodes", "Nodes", figure, self._has_fired(NODE_LOSS_LINK))

        notes = []
        if injected:
            notes.append(f"besides the {len(injected)} that the fault took down")
        evictions = self._result(EVICTION_LINK)
        describe = LINKS[EVICTION_LINK].describe
        if evictions and evictions.status == "fired" and self._times and describe:
            notes.append(describe(evictions, self._times))

        if len(by_node) <= NODE_STRIPS_MAX:
            return replace(row, note="; ".join(notes), strips=self._node_strips(by_node))

        counts = self._not_ready_counts(by_node)
        if quiet := quiet_nodes(self.history):
            notes.append(f"{len(quiet):,} had no backlog")
        if lost:
            notes.insert(0, f"up to {peak_value(counts):,.0f} at once")
        title = f"Nodes NotReady, of {len(by_node):,}"
        curve = linear_curve(counts, self.time, "bad", "", top=len(by_node))
        return replace(row, title=title, note="; ".join(notes), curve=curve)

    def _node_strips(self, by_node: dict[str, list[ReadyInterval]]) -> list[Strip]:
        """Return a strip for each node, with a dot at the first eviction of each of its pods."""
        evicted_s: dict[str, dict[str, float]] = defaultdict(dict)
        for event in self.history.events_of("pod"):
            if is_eviction(event) and event.at_s <= self.until_s:
                evicted_s[event.get("node") or ""].setdefault(event["pod"], event.at_s)

        strips = []
        evicted = State("evicted", "pods evicted")
        quiet = quiet_nodes(self.history)
        for node in sorted(by_node, key=_node_order):
            parts = period_parts(map(_node_period, by_node[node]), self.time)
            parts += moment_parts(evicted_s[node].values(), evicted, self.time)
            strips.append(Strip(short_node(node), parts, "no backlog" if node in quiet else ""))
        return strips

    def _not_ready_counts(self, by_node: dict[str, list[ReadyInterval]]) -> list[Sample]:
        """Return the number of nodes that are not Ready, as the corners of a step curve."""
        change_at: Counter[float] = Counter({self.time.begin_s: 0})
        for intervals in by_node.values():
            for interval in intervals:
                if interval.ready != "True":
                    change_at[max(interval.begin_s, self.time.begin_s)] += 1
                    change_at[max(interval.end_s, self.time.begin_s)] -= 1

        corners = []
        count = 0
        for begin_s, end_s in pairwise(sorted({*change_at, self.until_s})):
            count += change_at[begin_s]
            corners += [Sample(begin_s, count), Sample(end_s, count)]
        return corners

    def _gossip_row(self) -> Row | None:
        """Show the simulated members and the stale ones, or else the churn of the real members."""
        came = self._on_axis(self.history.samples("stand_in_members_total"))
        came_count = round(peak_value(came) or 0)
        if not came or (not came_count and self._has_fired(GOSSIP_LINK)):
            return self._churn_row()

        # The scale reaches the threshold, so that a few stale members look like no poison.
        stale = self._on_axis(self.history.samples("gossip_phantoms", "pool"))
        top = max(came_count, peak_value(stale) or 0, PHANTOMS_MIN, self.members_scale)
        curve = replace(
            linear_curve(stale, self.time, self._gossip_tone, "", top),
            context=linear_curve(came, self.time, "soft", "", top),
            labels=("stale", "simulated"),
        )
        note = f"{pluralize(came_count, 'simulated member')} came"
        row = Row("gossip", "Consul's gossip pool", note=note, curve=curve)

        gossip = self._result(GOSSIP_LINK)
        if gossip is None or gossip.status not in ("fired", "quiet"):
            return row
        if not was_poisoned(gossip):
            return replace(row, figure="not poisoned")
        figure = pluralize(gossip.evidence["phantoms_peak"], "stale member")
        return replace(row, figure=figure, is_bad=True)

    @property
    def _gossip_tone(self) -> str:
        return "bad" if self._has_fired(GOSSIP_LINK) else "good"

    def _churn_row(self) -> Row | None:
        shares = self._on_axis(churn_share(self.history, self._times)) if self._times else []
        peak_share = peak_value(shares)
        if peak_share is None:
            return None

        curve = linear_curve(shares, self.time, self._gossip_tone, "share", top=max(peak_share, 1))
        row = Row("gossip", f"Gossip members changed in {CHURN_WINDOW_S} s", curve=curve)

        gossip = self._result(GOSSIP_LINK)
        if gossip is None or gossip.status not in ("fired", "quiet"):
            return row
        figure = f"up to {number(peak_share, 'share')}" if peak_share else "none"
        return replace(row, figure=figure, is_bad=gossip.status == "fired")

    def _backends_row(self) -> Row | None:
        """Show the pods that answer, which Kubernetes cannot count on a NotReady node."""
        backends = self._on_axis(self.history.samples("lb_backends_live"))
        most = peak_value(backends)
        if most is None:
            return None

        curve = linear_curve(backends, self.time, "good", "", top=most)
        row = Row("backends", "Balancer's healthy backends", curve=curve)
        steady = self._evidence(BALANCER_LINK, "backends_steady")
        least = self._evidence(BALANCER_LINK, "backends_least_after")
        if steady is None or least is None:
            return row
        if least < steady:
            figure = f"fell from {steady:,.0f} to {least:,.0f}"
            return replace(row, figure=figure, is_bad=self._has_fired(BALANCER_LINK))
        return replace(row, figure=f"never below {steady:,.0f}")

    def _consul_row(self) -> Row | None:
        if not self.history.targets("agent_read_ms") and not self.history.targets("consul_read_ms"):
            return None

        threshold = None
        if threshold_ms := self._figures.consul_ms_p99_threshold:
            threshold = ThresholdLine(threshold_ms, f"threshold {number(threshold_ms, 'ms')}")
        steady_ms = self._figures.consul_ms_p99_steady
        p99s = self._on_axis(worst_p99_chart(self.history, self._times))
        curve = latency_curve(p99s, self.time, threshold, steady_ms)
        row = Row("consul", "Consul's read p99", curve=curve)

        peak_ms = self._figures.consul_ms_p99_peak
        if peak_ms is None:
            return row
        figure = f"{number(steady_ms, 'answer ms')} → {number(peak_ms, 'answer ms')}"
        note = "steady state → peak"
        if failed_share := self._figures.consul_failed_share_peak:
            note += f"; up to {number(failed_share, 'share')} errors"
        return replace(row, figure=figure, is_bad=self._has_fired(CONSUL_LINK), note=note)

    def _vault_row(self) -> Row | None:
        checks = self.history.samples("vault_health_code")
        if not checks:
            return None

        if self._figures.vault_outage_s is None:
            # Without a judgement, only a check that was answered shows that Vault was up.
            checks = [check for check in checks if check.value is not None]
        periods = sampled_periods(checks, lambda _: _UP, self.until_s)
        for samples in by_target(self.history.samples("vault_sealed")).values():
            states = sampled_periods(samples, _seal_state, self.until_s)
            periods += [period for period in states if period.state == _SEALED]
        if self._times:
            for begin_s, end_s in outage_periods_s(self.history, self._times):
                periods.append(Period(begin_s, end_s, State("down", "down")))

        is_bad = self._has_fired(VAULT_LINK)
        return Row("vault", "Vault", self._vault_figure(), is_bad, strips=[self._strip(periods)])

    def _vault_figure(self) -> str:
        outage_s = self._figures.vault_outage_s
        if outage_s and self._evidence(VAULT_LINK, "down_at_end"):
            return f"down for at least {outage_s:.0f}{NBSP}s"
        if outage_s:
            return f"down for {outage_s:.0f}{NBSP}s"
        if self._has_fired(VAULT_LINK):
            return "an instance sealed"
        return "" if outage_s is None else "no outage"

    def _requests_row(self) -> Row | None:
        requests = self._on_axis(self.history.samples("requests_failed_ratio"))
        if not requests:
            # The users' requests are recorded only when a run ends.
            return self._probe_requests_row()

        figures = self._figures
        slow = None
        if figures.requests_ms_p99_steady is not None:
            latencies = self._on_axis(self.history.samples("request_latency_ms"))
            slow = SlowRequests(latencies, slow_latency_ms(figures.requests_ms_p99_steady))

        failures = _failed_of(figures.requests_failed, figures.requests)
        bars = request_bars(requests, self.time, self.until_s, slow)
        row = Row("requests", "Users' requests", failures, strips=[bars])

        if figures.requests_failed != 0:
            return replace(row, is_bad=bool(figures.requests_failed))
        if slow and (figures.requests_ms_p99 or 0) >= slow.slow_ms:
            figure = f"slow: p99 {number(figures.requests_ms_p99, 'answer ms')}"
            note = f"{number(figures.requests_ms_p99_steady, 'answer ms')} at rest; {failures}"
            return replace(row, figure=figure, note=note, is_slow=True)
        return replace(row, note=f"p99 {figures.describe_users_p99()}")

    def _probe_requests_row(self) -> Row | None:
        answers = self._on_axis(attempted_samples(self.history, "lb_answer_ms"))
        if not answers:
            return None

        requests = [Sample(answer.at_s, answer.value is None) for answer in answers]
        failed = _count_failed(requests)
        figure = _failed_of(failed, len(requests))
        bars = request_bars(requests, self.time, self.until_s)
        return Row("requests", "Probe's requests", figure, bool(failed), strips=[bars])

    def _deploys_row(self) -> Row | None:
        deploys = self._on_axis(started_deploys(self.history))
        if not deploys:
            return None

        successes_s = [deploy.at_s for deploy in deploys if deploy.value is not None]
        failures_s = [deploy.at_s for deploy in deploys if deploy.value is None]
        parts = moment_parts(successes_s, State("succeeded", "deploys succeeded"), self.time)
        cross = State("failed", "deploys failed")
        parts += moment_parts(failures_s, cross, self.time, CROSS_WIDTH_PERCENT)

        failed = self._figures.deploys_failed
        figure = _failed_of(failed, self._figures.deploys)
        return Row("deploys", "Deploys", figure, bool(failed), strips=[Strip("", parts)])

    @cached_property
    def _times(self) -> RunTimes | None:
        return RunTimes.from_history(self.history)

    @cached_property
    def _figures(self) -> KeyFigures:
        return KeyFigures.from_links(self.links, self.requests)

    def _result(self, link: int) -> LinkResult | None:
        return next((result for result in self.links if result.link == link), None)

    def _has_fired(self, link: int) -> bool:
        result = self._result(link)
        return result is not None and result.status == "fired"

    def _evidence(self, link: int, name: str) -> Any:
        result = self._result(link)
        return result.evidence.get(name) if result else None

    def _on_axis(self, samples: Series) -> list[Sample]:
        return [sample for sample in samples if self.time.begin_s <= sample.at_s <= self.until_s]

    def _strip(self, periods: Sequence[Period], label: str = "") -> Strip:
        return Strip(label, period_parts(periods, self.time))


def _with_outcome(row: Row, started_s: float, recovery: Recovery | None) -> Row:
    """Give an action's row what became of the platform, counted from the action's start."""
    if recovery is None:
        return replace(row, figure="started")
    if recovery.status == "not recovered":
        return replace(row, figure="did not recover", is_bad=True)
    if recovery.after_s is None:
        return replace(row, figure="may have recovered", is_slow=True)

    later_s = recovery.counted_from_s + recovery.after_s - started_s
    if later_s <= 0:
        return replace(row, figure="was already steady")
    return replace(row, figure=f"recovered {later_s:.0f}{NBSP}s later")


def _kafka_state(answer_ms: float | None) -> State:
    return State("down", "no answer") if answer_ms is None else State("up", "answering")


def _seal_state(is_sealed: float | None) -> State:
    return _SEALED if is_sealed else _UP


def _node_period(interval: ReadyInterval) -> Period:
    if interval.ready == "True":
        return Period(interval.begin_s, interval.end_s, State("up", "Ready"))
    name = "NotReady" if interval.ready == "False" else "NotReady (no heartbeat)"
    return Period(interval.begin_s, interval.end_s, State("down", name))


def _node_order(node: str) -> tuple[bool, str, int, str]:
    """Sort a second cluster's nodes last, and worker10 after worker9."""
    return "neighbour" in node, node.rstrip("0123456789"), len(node), node


def _describe_lost_nodes(lost: int | None, *, besides_injected: bool) -> str:
    if lost is None:
        return ""
    if besides_injected:
        return f"{lost:,} more NotReady"
    return f"{lost:,} became NotReady" if lost else "all Ready"


def _count_failed(requests: Series) -> int:
    return sum(bool(request.value) for request in requests)


def _failed_of(failed: int | None, total: int | None) -> str:
    return "" if failed is None or total is None else f"{failed:,} of {total:,} failed"
