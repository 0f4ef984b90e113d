"""Has Prometheus evaluate rules on the standard metrics of one run.

Each rule is one range query. What a rule records is written back, so a rule is evaluated after
those whose series it reads. All times here are Unix times.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from lab.adapters.prometheus import FailedQuery, InvalidQuery, Points, Prometheus
from lab.alerts.activations import Activation, find_activations
from lab.alerts.rules import Rule
from lab.alerts.selectors import Selector, find_selectors
from lab.core import screen
from lab.core.errors import Refused
from lab.history.scrapes import Scrape, Series

ALERTS_METRIC = "ALERTS"
"""Prometheus records the state of every alert under this name, which other rules may read."""

_WRONG_RULES_SHOWN = 10

_ValuesByTime = dict[float, float]


@dataclass
class Evaluation:
    """Holds what became of one rule.

    Args:
        missing: the selectors without any series in the run, also those of the rules that it reads.
        error: why at least one evaluation failed.
        activations: the activations of each series of an alert.
    """

    missing: list[str] = field(default_factory=list)
    error: str | None = None
    activations: dict[Series, list[Activation]] = field(default_factory=dict)


class Evaluator:
    """Evaluates rules from `begin_s` to `end_s`, in a Prometheus that is still empty."""

    def __init__(
        self, prometheus: Prometheus, rules: Sequence[Rule], begin_s: float, end_s: float
    ) -> None:
        self._prometheus = prometheus
        self._rules = rules
        self._period_s = (begin_s, end_s)
        self._evaluations: dict[Rule, Evaluation] = {}
        self._written: set[Series] = set()

        self._selectors = {rule: find_selectors(rule.expression) for rule in rules}
        self._read_metrics = {found.name for each in self._selectors.values() for found in each}
        self._rules_by_metric: dict[str | None, list[Rule]] = {}
        for rule in rules:
            metric = ALERTS_METRIC if rule.is_alert else rule.name
            self._rules_by_metric.setdefault(metric, []).append(rule)

    def write_scrapes(self, scrapes: Iterable[Scrape], started_s: float, since_s: float) -> None:
        """Store the scrapes from `since_s` on, of a run whose clock began at `started_s`."""
        values_by_series: dict[Series, dict[float, float | None]] = {}
        for scrape in scrapes:
            at_s = round(started_s + scrape.at_s, 3)
            if at_s < since_s:
                continue
            for series, value in (dict.fromkeys(scrape.gone) | scrape.values).items():
                values_by_series.setdefault(series, {})[at_s] = value
        self._write({series: sorted(each.items()) for series, each in values_by_series.items()})

    def require_valid_expressions(self) -> None:
        """Raise `Refused` with the file and line of each rule that Prometheus cannot parse."""
        mistakes = []
        for rule in self._rules:
            try:
                self._prometheus.query_range(rule.expression, [0])
            except InvalidQuery as error:
                message = error.cause.removeprefix('invalid parameter "query": ')
                mistakes.append(f"{rule.source}: {rule.name}: {message}")
            except FailedQuery:
                continue  # The evaluation reports this.

        if mistakes:
            shown = mistakes[:_WRONG_RULES_SHOWN]
            if len(mistakes) > len(shown):
                shown.append(f"and {len(mistakes) - len(shown):,} more")
            advice = "correct the expression; if it needs a newer Prometheus, put one on PATH"
            raise Refused("evaluate the rules", "\n    ".join(shown), advice)

    def evaluate(self, rule: Rule) -> Evaluation:
        """Return the evaluation of a rule. A rule that reads its own series finds none."""
        if rule in self._evaluations:
            return self._evaluations[rule]
        evaluation = self._evaluations[rule] = Evaluation()

        for selector in self._selectors[rule]:
            evaluation.missing += self._find_missing(selector)
        evaluation.missing = list(dict.fromkeys(evaluation.missing))

        times_s, values_by_series = self._query(rule, evaluation)
        if rule.is_alert:
            evaluation.activations = {
                series: find_activations(times_s, values, rule.for_s, rule.keep_firing_for_s)
                for series, values in values_by_series.items()
            }
            if ALERTS_METRIC in self._read_metrics:
                self._write(_alert_states(evaluation.activations, times_s))
        elif rule.name in self._read_metrics:
            self._write({key: _points(values, times_s) for key, values in values_by_series.items()})
        return evaluation

    def _find_missing(self, selector: Selector) -> list[str]:
        """Evaluate the rules that record a selector's metric, and return what is missing for it."""
        sources = [self.evaluate(rule) for rule in self._rules_by_metric.get(selector.name, ())]
        if selector.name == ALERTS_METRIC:
            return []
        if sources:
            lacking = [missing for source in sources for missing in source.missing]
            return [*lacking, str(selector)] if any(each.error for each in sources) else lacking

        if self._prometheus.has_series(str(selector.proof_of_recording())):
            return []
        # The matchers are only worth naming if the run has the metric with other labels.
        has_metric = selector.name is None or self._prometheus.has_series(selector.name)
        return [str(selector) if has_metric else str(selector.name)]

    def _query(
        self, rule: Rule, evaluation: Evaluation
    ) -> tuple[list[float], dict[Series, _ValuesByTime]]:
        """Return the times of the successful evaluations, and the rule's series at those times."""
        begin_s, end_s = self._period_s
        count = 1 + int((end_s - begin_s) / rule.interval_s)
        all_times_s = [round(begin_s + step * rule.interval_s, 3) for step in range(count)]

        try:
            return all_times_s, self._query_at(rule, all_times_s)
        except InvalidQuery as error:  # The expression is valid, so there are too many steps.
            raise Refused(f"evaluate {rule.source}", error.cause, "raise its interval") from error
        except FailedQuery:
            pass  # Prometheus skips only the evaluations that fail, so they are made one by one.

        times_s = []
        values_by_series: dict[Series, _ValuesByTime] = {}
        for at_s in all_times_s:
            try:
                for series, values in self._query_at(rule, [at_s]).items():
                    values_by_series.setdefault(series, {}).update(values)
                times_s.append(at_s)
            except FailedQuery as error:
                evaluation.error = screen.shorten_middle(error.cause, 200)
        return times_s, values_by_series

    def _query_at(self, rule: Rule, times_s: Sequence[float]) -> dict[Series, _ValuesByTime]:
        name = ALERTS_METRIC if rule.is_alert else rule.name
        own_labels = {**rule.labels, "alertname": rule.name} if rule.is_alert else rule.labels

        # A group with an offset queries an earlier time than that of its evaluation.
        time_by_query_time = {round(at_s - rule.query_offset_s, 3): at_s for at_s in times_s}

        values_by_series: dict[Series, _ValuesByTime] = {}
        for found in self._prometheus.query_range(rule.expression, list(time_by_query_time)):
            series = Series.of(name, {**found["metric"], **own_labels, "__name__": ""})
            values = values_by_series.setdefault(series, {})
            for query_time_s, value in found["values"]:
                values[time_by_query_time[query_time_s]] = float(value)

        if rule.limit and len(values_by_series) > rule.limit:
            raise FailedQuery("evaluate", f"it exceeds its group's limit of {rule.limit} series")
        return values_by_series

    def _write(self, points_by_series: Mapping[Series, Points]) -> None:
        # If two rules record the same series, Prometheus accepts only the first one's samples.
        new_series = points_by_series.keys() - self._written
        self._written |= new_series
        self._prometheus.write(
            ({"__name__": series.name, **dict(series.labels)}, points_by_series[series])
            for series in new_series
        )


def _points(values: Mapping[float, float], times_s: Sequence[float]) -> Points:
    """Return a recorded series, which is stale at each evaluation without a value."""
    return [(at_s, values.get(at_s)) for at_s in times_s]


def _alert_states(
    activations: Mapping[Series, Sequence[Activation]], times_s: Sequence[float]
) -> dict[Series, Points]:
    """Return the series of `ALERTS_METRIC` for these activations."""
    values_by_series: dict[Series, _ValuesByTime] = {}
    for series, of_series in activations.items():
        for activation in of_series:
            for at_s in times_s:
                if state := activation.state_at(at_s):
                    key = Series.of(series.name, {**dict(series.labels), "alertstate": state})
                    values_by_series.setdefault(key, {})[at_s] = 1
    return {series: _points(values, times_s) for series, values in values_by_series.items()}
