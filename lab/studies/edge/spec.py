"""Parses and checks the arguments of an edge search, and builds the experiment of each of its runs."""

import math
from dataclasses import dataclass, replace
from typing import Any

from lab.core.errors import Refused
from lab.core.units import unit_of_name
from lab.experiments.experiment import Experiment
from lab.experiments.load import parse_location
from lab.experiments.time_lapse import only_outage, shortest_pause_s
from lab.studies.edge.estimate import LIMIT_RUNS_MAX, RUNS_MAX, SearchAxis
from lab.studies.edge.result import BACKLOG_FIELD
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant, parse_variants


@dataclass(frozen=True, slots=True)
class SearchSpec:
    """Describes what an edge search looks for.

    Args:
        plan: the arguments. Its `varied` has only the field's name, so that a search can continue with another range.
        loader: loads the experiment of a run.
        axis: the range of values.
        is_integer: whether the field takes only whole numbers.
        at_least: the value that must be harmless, if the user gave one.
        by_limits: whether the limits alone decide the verdict in every arm, so that the search looks only for a broken limit.
        has_limits: whether any arm has limits.
    """

    plan: StudyPlan
    loader: ExperimentLoader
    axis: SearchAxis
    is_integer: bool = False
    at_least: float | None = None
    by_limits: bool = False
    has_limits: bool = False

    @classmethod
    def parse(cls, plan: StudyPlan, loader: ExperimentLoader, at_least: str | None) -> "SearchSpec":
        """Parse the `FIELD=FROM..TO` in `plan.varied`, and check the experiment at both ends of the range.

        Raises:
            Refused: there is not exactly one range of positive numbers, the experiment is invalid there, or `at_least` is outside it.
        """
        varied, *others = plan.varied
        if others:
            raise Refused(f"use --vary {others[0]}", "an edge search varies one field", "compare values of another field with --arm")
        field, _, span = varied.partition("=")
        ends = [_parse_positive_number(text, field) for text in span.split("..")]
        if "..." in span or len(ends) != 2 or ends[0] is None or ends[1] is None or ends[0] == ends[1]:
            raise Refused(
                f"use --vary {varied}", "it is not FIELD=FROM..TO with two positive numbers and two dots", "--vary outage_s=30s..5m"
            )
        spec = cls(replace(plan, varied=(field,)), loader, SearchAxis(ends[0], ends[1]))
        if any(parse_location(setting.partition("=")[0]) == parse_location(field) for arm in spec.arms for setting in arm.settings):
            raise Refused(f"use --vary {varied}", f"an arm also sets {field}", "give each field once")
        experiments = [experiment for end in (ends[0], ends[1]) for experiment in spec.experiments_at(end)]
        spec = replace(spec, is_integer=isinstance(field_value(experiments[0].model_dump(), field), int))
        spec = replace(spec, by_limits=all(experiment.expected.limits_only for experiment in experiments))
        spec = replace(spec, has_limits=any(experiment.limits for experiment in experiments))
        if at_least is None:
            return spec
        required = _parse_positive_number(at_least, field)
        if required is None or not spec.axis.contains(required):
            raise Refused(
                f"use --at-least {at_least}", f"it is not within --vary {varied}", "give a number in the range, or widen the range"
            )
        round_to_harmful = math.ceil if spec.axis.is_rising else math.floor
        return replace(spec, at_least=round_to_harmful(required) if spec.is_integer else required)

    @property
    def field(self) -> str:
        """Return the name of the varied field."""
        return self.plan.varied[0]

    @property
    def arms(self) -> list[Variant]:
        """Return the variants that are searched, each on its own."""
        return parse_variants((), self.plan.arms)

    @property
    def runs_max(self) -> int:
        """Return the most conclusive runs that an arm is planned to take on containers. `at_least` may need a run of its own."""
        for_nodes = 0 if self.by_limits else RUNS_MAX
        for_limits = LIMIT_RUNS_MAX + (self.at_least is not None) if self.has_limits else 0
        return for_nodes + for_limits

    def rounded(self, value: float) -> float:
        """Round a value to a whole number or to three significant digits. The ends of the range are not rounded."""
        end = next((end for end in (self.axis.harmless, self.axis.harmful) if math.isclose(end, value)), None)
        return end or (round(value) if self.is_integer else float(f"{value:.3g}"))

    def planned_run(self, arm: Variant, number: int, value: float) -> PlannedRun:
        """Return the run with this number and this value of the varied field."""
        settings = (*arm.settings, *self._pause_settings(arm, value), f"{self.field}={value:g}")
        name = ", ".join(filter(None, [arm.title, settings[-1], f"run {number}"]))
        return PlannedRun(number, Variant((), f"{arm.title} {value:g}".strip(), settings), name)

    def _pause_settings(self, arm: Variant, backlog_s: float) -> list[str]:
        """Return the setting that makes Kafka's pause fit a varied backlog, unless the user has chosen the pause."""
        if self.field != BACKLOG_FIELD:
            return []
        experiment = self.loader.load(arm.settings)
        if "outage_s" in experiment.user_set or (outage := only_outage(experiment.faults)) is None:
            return []
        pause_s = max(shortest_pause_s(backlog_s), min(backlog_s, outage.heal_at_s - outage.inject_at_s))
        return [f"outage_s={outage.inject_at_s + pause_s:g}"] if outage.heal_at_s == experiment.outage_s else []

    def experiment(self, variant: Variant, number: int = 1) -> Experiment:
        """Return a variant's experiment for the run with this number. Each run has its own seed."""
        experiment = self.loader.load(variant.settings)
        return experiment.model_copy(update={"seed": experiment.seed + number - 1})

    def experiments_at(self, value: float) -> list[Experiment]:
        """Return the experiment of each arm with this value of the varied field."""
        return [self.experiment(self.planned_run(arm, 1, value).variant) for arm in self.arms]


def field_value(experiment: dict[str, Any], field: str) -> float:
    """Return the value of a numeric field of a serialized experiment.

    Raises:
        Refused: the field is not a number.
    """
    node: Any = experiment
    for key in parse_location(field):
        node = node[key]
    if isinstance(node, int | float) and not isinstance(node, bool):
        return node
    raise Refused(f"vary {field} in steps", "it is not a number", "lab experiments fields lists every field")


def _parse_positive_number(text: str, field: str) -> float | None:
    """Parse a number, which may have a unit that fits the field, such as `5m`. The result has six digits, like a setting."""
    try:
        number: float | None = float(text)
    except ValueError:
        unit = unit_of_name(field.rpartition(".")[2])
        number = unit.parse(text) if unit else None
    return float(f"{number:g}") if number is not None and 0 < number < math.inf else None
