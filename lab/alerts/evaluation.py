"""Has Prometheus evaluate rules on the standard metrics of one run. All times are Unix times.

Each rule is one range query. What a rule records is written back, so a rule is evaluated after
those whose series it reads.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from lab.adapters.prometheus import FailedQuery, InvalidQuery, Points, Prometheus
from lab.alerts.activations import Activation, find_activations
from lab.alerts.rules import DEFAULT_INTERVAL_S, Rule
from lab.alerts.selectors import Selector, find_selectors
from lab.core import screen
from lab.core.errors import Refused
from lab.history.scrapes import Scrape, Series


@dataclass
class Evaluation:
    """Holds what became of one rule. `missing` and `error` are as in `AlertResult`."""

    missing: list[str] = field(default_factory=list)
    error: str | None = None
    activations: dict[Series, list[Activation]] = field(default_factory=dict)


@dataclass
class Evaluator:
    """Evaluates rules from `begin_s` to `end_s`, in a Prometheus that is still empty."""

    prometheus: Prometheus
    rules: Sequence[Rule]
    begin_s: float
    end_s: float
    _evaluations_by_id: dict[int, Evaluation] = field(default_factory=dict)
    _written: set[Series] = field(default_factory=set)

    def write_scrapes(self, scrapes: Iterable[Scrape], started_s: float) -> None:
        """Store the scrapes of a run whose clock began at `started_s`."""
        points_by_series: dict[Series, Points] = {}
        for scrape in scrapes:
            for series, value in (dict.fromkeys(scrape.gone) | scrape.values).items():
                points_by_series.setdefault(series, {})[started_s + scrape.at_s] = value
        self._write(points_by_series)

    def evaluate(self, rule: Rule) -> Evaluation:
        """Return the evaluation of a rule, or raise `Refused` if its expression is wrong."""
        if id(rule) in self._evaluations_by_id:
            return self._evaluations_by_id[id(rule)]
        evaluation = self._evaluations_by_id[id(rule)] = Evaluation()

        selectors = find_selectors(rule.expr)
        missing = [name for selector in selectors for name in self._find_missing(selector)]
        evaluation.missing = list(dict.fromkeys(missing))

        try:
            self._query(rule, evaluation)
        except FailedQuery as error:
            evaluation.error = screen.shorten_middle(error.cause, 200)
        except InvalidQuery as error:
            what = f"evaluate the rule {rule.alert or rule.record}"
            advice = "correct its expression; if that needs a newer Prometheus, put one on PATH"
            raise Refused(what, f"{rule.source}: {error.cause}", advice) from error
        return evaluation

    def _find_missing(self, selector: Selector) -> list[str]:
        """Evaluate the rules that record a selector's metric, and return what is missing for it."""
        sources = [rule for rule in self.rules if rule.record and rule.record == selector.name]
        if evaluations := list(map(self.evaluate, sources)):
            failed = [str(selector) for evaluation in evaluations if evaluation.error]
            return [name for evaluation in evaluations for name in evaluation.missing] + failed

        if self.prometheus.has_series(str(selector.proof_of_recording())):
            return []
        # The matchers are only worth naming if the run has the metric with other labels.
        has_metric = selector.name is None or self.prometheus.has_series(selector.name)
        return [str(selector) if has_metric else str(selector.name)]

    def _query(self, rule: Rule, evaluation: Evaluation) -> None:
        """Store the series of a recording rule, or add an alert's activations to `evaluation`."""
        interval_s = rule.group.interval or DEFAULT_INTERVAL_S
        found = self.prometheus.query_range(rule.expr, self.begin_s, self.end_s, interval_s)
        count = 1 + int((self.end_s - self.begin_s) / interval_s)
        times_s = [round(self.begin_s + step * interval_s, 3) for step in range(count)]

        own_labels = {**rule.group.labels, **rule.labels, "__name__": ""}
        recorded: dict[Series, Points] = {}
        for labels, values in found:
            series = Series.of(rule.record or "", labels | own_labels)
            if rule.record:
                recorded[series] = {at_s: values.get(at_s) for at_s in times_s}
            else:
                activations = find_activations(times_s, values, rule.for_s, rule.keep_firing_for_s)
                evaluation.activations.setdefault(series, []).extend(activations)
        self._write(recorded)

    def _write(self, points_by_series: Mapping[Series, Points]) -> None:
        # If two rules record the same series, Prometheus accepts only the first one's samples.
        for series in points_by_series.keys() - self._written:
            labels = {"__name__": series.name, **dict(series.labels)}
            self.prometheus.write(labels, points_by_series[series])
            self._written.add(series)
