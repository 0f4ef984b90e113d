"""Tests rules on stored runs: which alerts would have fired, and how early.

The rules are evaluated from the accepted part of the steady phase on, because the lab still sizes
its nodes before that. Their ranges also see earlier samples, but not the calibration's burst.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from lab.adapters.prometheus import temporary_prometheus
from lab.alerts.activations import Activation
from lab.alerts.evaluation import Evaluation, Evaluator
from lab.alerts.notes import lead_notes
from lab.alerts.result import STATUSES, AlertPeriod, AlertResult, RunAlerts, Status
from lab.alerts.rules import Rule, load_rules
from lab.backends.judging import JudgedRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.periods import Period, merge_periods
from lab.checkers.run_times import RunTimes
from lab.core.errors import Command, Refused
from lab.core.formatting import pluralize
from lab.core.paths import project
from lab.core.progress import Progress
from lab.history.history import History
from lab.history.pod_changes import is_eviction
from lab.history.scrapes import Series, read_scrapes
from lab.images.tools import ensure_prometheus
from lab.report.folder import display_name

OWN_RULES = "manifests/alerts.yaml"


@dataclass(frozen=True, slots=True)
class _Moments:
    """Holds the moments of a run as Unix times. The evaluations last from `begin_s` to `end_s`."""

    started_s: float
    first_sample_s: float
    begin_s: float
    steady_end_s: float
    zero_s: float
    first_not_ready_s: float | None
    first_eviction_s: float | None
    end_s: float

    def from_zero_s(self, at_s: float | None) -> float | None:
        return None if at_s is None else round(at_s - self.zero_s, 1)


def check_runs(
    folders: Sequence[Path], rule_paths: Sequence[Path], interval_s: float, progress: Progress
) -> Iterator[tuple[JudgedRun, RunAlerts]]:
    """Yield each run with its alerts. Without `rule_paths`, the lab's own rules are tested.

    Raises:
        Refused: a rule is wrong, or a run is unreadable or has no standard metrics.
        Unavailable: Prometheus cannot be downloaded or started.
    """
    rules = load_rules(rule_paths or [project() / OWN_RULES], interval_s)
    for folder in folders:
        run = JudgedRun.read(folder)
        moments = _find_moments(run)
        program = ensure_prometheus(progress)

        title = f"Evaluating {pluralize(len(rules), 'rule')} on {run.name}"
        with progress.step(title), temporary_prometheus(program) as prometheus:
            evaluator = Evaluator(prometheus, rules, moments.begin_s, moments.end_s)
            evaluator.require_valid_expressions()
            scrapes = read_scrapes(run.history.events_of("target_scrape"))
            evaluator.write_scrapes(scrapes, moments.started_s, moments.first_sample_s)
            alerts = [
                _judge_alert(rule, evaluator.evaluate(rule), moments)
                for rule in rules
                if rule.is_alert
            ]
        yield run, _run_result(run, moments, alerts)


def _find_moments(run: JudgedRun) -> _Moments:
    history = run.history
    what = f"test alerts on {run.folder}"
    advice = "record a run on containers: " + Command("lab run cascade")
    started_utc = history.header.get("started_utc")
    if history.first_event("target_scrape") is None or started_utc is None:
        cause = (
            "the run has no standard metrics, such as `up`; "
            "simulated runs, runs of several clusters and runs of older versions lack them"
        )
        raise Refused(what, cause, advice)
    times = RunTimes.from_history(history)
    if times is None:
        raise Refused(what, "the run ended in its steady phase", advice)

    # The first sizing follows the calibration's burst of logs, if the run has one.
    sizing = history.first_event("sizing")
    first_sample_s = min(sizing.at_s, times.settled_s) if sizing else 0.0
    # Until each target has been scraped once, a rule with `absent` would fire.
    begin_s = min(max(times.settled_s, _all_scraped_s(history, first_sample_s)), times.steady_end_s)

    lost = [event for event in times.judged_events(history, "node") if event["ready"] != "True"]
    evictions = list(filter(is_eviction, times.judged_events(history, "pod")))

    started_s = datetime.fromisoformat(started_utc).timestamp()
    return _Moments(
        started_s=started_s,
        first_sample_s=started_s + first_sample_s,
        begin_s=round(started_s + begin_s, 3),
        steady_end_s=round(started_s + times.steady_end_s, 3),
        zero_s=started_s + IncidentClock.from_history(history).zero_s,
        first_not_ready_s=started_s + lost[0].at_s if lost else None,
        first_eviction_s=started_s + evictions[0].at_s if evictions else None,
        end_s=started_s + times.end_s,
    )


def _all_scraped_s(history: History, since_s: float) -> float:
    first_s_by_target: dict[str, float] = {}
    for event in history.events_of("target_scrape"):
        if event.at_s >= since_s:
            first_s_by_target.setdefault(str(event["target"]), event.at_s)
    return max(first_s_by_target.values(), default=since_s)


def _judge_alert(rule: Rule, evaluation: Evaluation, moments: _Moments) -> AlertResult:
    activations = _activations_with_evidence(evaluation, moments)
    firing = [each for each in activations if each.fired_s is not None]
    fired_s = min((each.fired_s for each in firing if each.fired_s is not None), default=None)

    status: Status = "no data" if evaluation.missing or evaluation.error else "quiet"
    lead_s = pending_s = None
    if any(each.begin_s <= moments.steady_end_s for each in firing):
        status = "noise"
    elif fired_s is not None:
        status = "fired"
        if moments.first_not_ready_s is not None:
            lead_s = round(moments.first_not_ready_s - fired_s, 1)
    elif activations:
        status = "pending"
        pending_s = round(max(each.last_true_s - each.begin_s for each in activations), 1)

    return AlertResult(
        name=rule.name,
        source=display_name(rule.source),
        labels=dict(rule.labels),
        annotations=dict(rule.annotations),
        for_s=rule.for_s,
        status=status,
        fired_at_s=moments.from_zero_s(fired_s),
        lead_s=lead_s,
        pending_s=pending_s,
        missing=evaluation.missing,
        error=evaluation.error,
        periods=_periods(activations, moments.end_s, moments.zero_s),
    )


def _activations_with_evidence(evaluation: Evaluation, moments: _Moments) -> list[Activation]:
    """Return the activations, except those that only exist because a metric is not recorded.

    A metric is missing for the whole run, so what `absent` or `unless` make of that is already
    active in the steady phase. A later series with the same label names, such as a new pod's, comes
    from the same part of the expression.
    """

    def label_names(series: Series) -> tuple[str, ...]:
        return tuple(name for name, _ in series.labels)

    unfounded = {
        label_names(series)
        for series, activations in evaluation.activations.items()
        if evaluation.missing and activations[0].begin_s <= moments.steady_end_s
    }
    return [
        activation
        for series, activations in evaluation.activations.items()
        if label_names(series) not in unfounded
        for activation in activations
    ]


def _periods(activations: Iterable[Activation], end_s: float, zero_s: float) -> list[AlertPeriod]:
    pending: list[Period] = []
    firing: list[Period] = []
    for activation in activations:
        until_s = activation.end_s or end_s
        if activation.fired_s != activation.begin_s:
            pending.append((activation.begin_s, activation.fired_s or until_s))
        if activation.fired_s is not None:
            firing.append((activation.fired_s, until_s))

    return [
        AlertPeriod(state=state, begin_s=round(begin - zero_s, 1), end_s=round(end - zero_s, 1))
        for state, periods in (("pending", pending), ("firing", firing))
        for begin, end in merge_periods(periods)
    ]


def _run_result(run: JudgedRun, moments: _Moments, alerts: Iterable[AlertResult]) -> RunAlerts:
    def order(alert: AlertResult) -> tuple[int, float, float]:
        return STATUSES.index(alert.status), alert.fired_at_s or 0, -(alert.pending_s or 0)

    return RunAlerts(
        run=display_name(str(run.folder)),
        experiment=run.history.experiment.name,
        zero=IncidentClock.from_history(run.history).event,
        first_not_ready_s=moments.from_zero_s(moments.first_not_ready_s),
        first_eviction_s=moments.from_zero_s(moments.first_eviction_s),
        notes=lead_notes(run.history) if moments.first_not_ready_s is not None else [],
        alerts=sorted(alerts, key=order),
    )
