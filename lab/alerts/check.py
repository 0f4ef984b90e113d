"""Tests rules on stored runs: which alerts would have fired, and how early.

The rules are evaluated from the accepted part of the steady phase on, because the lab still sizes
its nodes before that. Their ranges also see earlier samples, but not the calibration's burst.
"""

import math
from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path

from lab.adapters.prometheus import temporary_prometheus
from lab.alerts.activations import Activation
from lab.alerts.evaluation import Evaluation, Evaluator
from lab.alerts.notes import lead_notes
from lab.alerts.result import STATUSES, AlertPeriod, AlertResult, RunAlerts, Status
from lab.alerts.rules import Rule, load_rules
from lab.backends.gc_control import gc_disabled
from lab.backends.judging import JudgedRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.periods import merge_periods
from lab.checkers.run_times import RunTimes
from lab.core.errors import Command, Refused
from lab.core.paths import resolve_in_project
from lab.core.progress import Progress
from lab.history.pod_changes import is_eviction
from lab.history.scrapes import Series, read_scrapes
from lab.images.tools import ensure_prometheus

OWN_RULES = "manifests/alerts.yaml"


def check_runs(
    folders: Sequence[Path], rule_paths: Sequence[str], progress: Progress
) -> Iterator[tuple[JudgedRun, RunAlerts]]:
    """Yield each run with its alerts. `lab.api.check_alerts` names the errors."""
    rules = load_rules([resolve_in_project(path) for path in rule_paths or [OWN_RULES]])
    for folder in folders:
        check = _RunCheck(JudgedRun.read(folder))
        program = ensure_prometheus(progress)
        with progress.step(f"Evaluating the rules on {check.run.name}"):
            result = check.evaluate(rules, program)
        yield check.run, result


class _RunCheck:
    """Tests rules on one run. Raises `Refused` if the run has no standard metrics to judge."""

    def __init__(self, run: JudgedRun) -> None:
        history = run.history
        what = f"test alerts on {run.folder}"
        advice = "record a run on containers: " + Command("lab run cascade")
        if history.first_event("target_scrape") is None:
            cause = "the run has no standard metrics; it is simulated, old, or of several clusters"
            raise Refused(what, cause, advice)
        times = RunTimes.from_history(history)
        if times is None:
            raise Refused(what, "the run ended in its steady phase", advice)

        self.run = run
        self._times = times
        self._clock = IncidentClock.from_history(history)
        self._started_s = datetime.fromisoformat(history.header["started_utc"]).timestamp()

        lost = [event for event in times.judged_events(history, "node") if event["ready"] != "True"]
        evictions = list(filter(is_eviction, times.judged_events(history, "pod")))
        self._not_ready_s = self._reported_s(self._started_s + lost[0].at_s) if lost else None
        self._evicted_s = None
        if evictions:
            self._evicted_s = self._reported_s(self._started_s + evictions[0].at_s)

    @gc_disabled()
    def evaluate(self, rules: Sequence[Rule], program: Path) -> RunAlerts:
        history = self.run.history
        # The first sizing follows the calibration's burst of logs, if the run has one.
        sizing = history.first_event("sizing")
        since_s = min(sizing.at_s, self._times.settled_s) if sizing else 0.0
        scrapes = [s for s in read_scrapes(history.events_of("target_scrape")) if s.at_s >= since_s]

        # Until each target has been scraped once, a rule with `absent` would fire.
        first_s_by_target = {scrape.target: scrape.at_s for scrape in reversed(scrapes)}
        begin_s = max([self._times.settled_s, *first_s_by_target.values()])
        begin_s = self._started_s + min(math.ceil(begin_s), int(self._times.steady_end_s))
        end_s = int(self._started_s + self._times.end_s)

        with temporary_prometheus(program) as prometheus:
            evaluator = Evaluator(prometheus, rules, begin_s, end_s)
            evaluator.write_scrapes(scrapes, self._started_s)
            evaluations = [(rule, evaluator.evaluate(rule)) for rule in rules]

        alerts = [self._judge(rule, evaluation) for rule, evaluation in evaluations if rule.alert]
        alerts.sort(key=lambda alert: (STATUSES.index(alert.status), alert.fired_at_s or 0))
        return RunAlerts(
            run=str(self.run.folder),
            zero=self._clock.event,
            first_not_ready_s=self._not_ready_s,
            first_eviction_s=self._evicted_s,
            notes=[] if self._not_ready_s is None else lead_notes(history),
            alerts=alerts,
        )

    def _judge(self, rule: Rule, evaluation: Evaluation) -> AlertResult:
        activations = self._activations_with_evidence(evaluation)
        fired_times_s = [self._reported_s(each.fired_s) for each in activations if each.fired_s]
        fired_s = min(fired_times_s, default=None)

        status: Status = "no data" if evaluation.missing or evaluation.error else "quiet"
        lead_s = pending_s = None
        if any(each.fired_s and self._began_in_steady_phase(each) for each in activations):
            status = "noise"
        elif fired_s is not None:
            status = "fired"
            lead_s = None if self._not_ready_s is None else round(self._not_ready_s - fired_s, 1)
        elif activations:
            status = "pending"
            pending_s = round(max(each.last_true_s - each.begin_s for each in activations), 1)

        return AlertResult(
            name=str(rule.alert),
            **rule.model_dump(include={"source", "labels", "annotations", "for_s"}),
            status=status,
            fired_at_s=fired_s,
            lead_s=lead_s,
            pending_s=pending_s,
            missing=evaluation.missing,
            error=evaluation.error,
            periods=self._periods(activations),
        )

    def _activations_with_evidence(self, evaluation: Evaluation) -> list[Activation]:
        """Return the activations, except those that only exist because a metric is not recorded.

        A metric is missing for the whole run, so what `absent` or `unless` make of that is already
        active in the steady phase. A later series with the same label names, such as a new pod's,
        comes from the same part of the expression.
        """

        def label_names(series: Series) -> tuple[str, ...]:
            return tuple(name for name, _ in series.labels)

        found = [(key, one) for key, many in evaluation.activations.items() for one in many]
        early = {label_names(series) for series, one in found if self._began_in_steady_phase(one)}
        unfounded = early if evaluation.missing else set()
        return [one for series, one in found if label_names(series) not in unfounded]

    def _periods(self, activations: Sequence[Activation]) -> list[AlertPeriod]:
        pending = [(each.begin_s, each.fired_s or each.end_s) for each in activations]
        firing = [(each.fired_s, each.end_s) for each in activations if each.fired_s]
        return [
            AlertPeriod(state=state, begin_s=self._reported_s(begin), end_s=self._reported_s(end))
            for state, periods in (("pending", pending), ("firing", firing))
            for begin, end in merge_periods(periods)
            if begin < end
        ]

    def _began_in_steady_phase(self, activation: Activation) -> bool:
        return activation.begin_s <= self._started_s + self._times.steady_end_s

    def _reported_s(self, unix_s: float) -> float:
        """Convert a Unix time to the clock of the run's report."""
        return round(unix_s - self._started_s - self._clock.zero_s, 1)
