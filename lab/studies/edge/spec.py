"""Parses and checks the arguments of an edge search, and builds the experiment of each run.

The user gives one range, such as `--vary outage_s=30s..5m`, whose harmless end comes first. The
search finds where nodes are lost, or where a *limit* (an SLO) breaks. An *arm* (`--arm`, `--fix`)
is a named list of settings, held in a `Variant`. Each arm is searched on its own.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, Self

from lab.core.errors import Refused
from lab.core.units import unit_of_name
from lab.experiments.experiment import Experiment
from lab.experiments.locations import parse_location
from lab.experiments.time_lapse import find_kafka_outage, shortest_pause_s
from lab.studies.edge.estimate import RUNS_MAX, SearchAxis
from lab.studies.edge.result import BACKLOG_FIELD
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.sweep.plan import (
    PlannedRun,
    StudyPlan,
    Variant,
    location_of,
    parse_variants,
    value_of,
)

LIMIT_RUNS_MAX = 7
"""A search for a broken limit has this many runs; with runs of 200 s it ends within 25 minutes."""

RUN_NAME_GLOB = "[0-9]*-*"
"""This matches the name under which a run is stored, such as `03-rsyslog-120`."""


@dataclass(frozen=True, slots=True)
class SearchSpec:
    """Describes what an edge search looks for.

    Args:
        plan: the arguments. Its `varied` has only the field's name, so that a search can continue
            with another range.
        loader: loads the experiment of a run.
        axis: the range of values.
        is_integer: whether the field takes only whole numbers.
        at_least: the value that must be harmless, if the user gave one.
        limits_only: whether the limits alone decide the verdict, so that lost nodes are ignored.
        has_limits: whether any arm has limits.
    """

    plan: StudyPlan
    loader: ExperimentLoader
    axis: SearchAxis
    is_integer: bool = False
    at_least: float | None = None
    limits_only: bool = False
    has_limits: bool = False

    @classmethod
    def parse(cls, plan: StudyPlan, loader: ExperimentLoader, at_least: str | None) -> Self:
        """Parse the `FIELD=FROM..TO` in `plan.varied`, and check the experiment at both ends.

        Raises:
            Refused: there is not exactly one range of positive numbers, the experiment is invalid
                there, or `at_least` is outside the range.
        """
        varied, *further_varied = plan.varied
        if further_varied:
            cause = "an edge search varies one field"
            advice = "compare values of another field with --arm"
            raise Refused(f"use --vary {further_varied[0]}", cause, advice)

        field, axis = _parse_range(varied)
        spec = cls(replace(plan, varied=(field,)), loader, axis)
        arm_settings = [setting for arm in spec.arms for setting in arm.settings]
        if any(location_of(setting) == parse_location(field) for setting in arm_settings):
            cause = f"an arm also sets {field}"
            raise Refused(f"use --vary {varied}", cause, "give each field once")

        # The remaining fields depend on the experiments, which the incomplete spec can load.
        experiments = spec.experiments_at(axis.harmless) + spec.experiments_at(axis.harmful)
        spec = replace(
            spec,
            is_integer=isinstance(field_value(experiments[0].model_dump(), field), int),
            limits_only=all(experiment.expected.limits_only for experiment in experiments),
            has_limits=any(experiment.limits for experiment in experiments),
        )
        if at_least is None:
            return spec
        return replace(spec, at_least=spec._parse_at_least(at_least, varied))

    @property
    def field(self) -> str:
        return self.plan.varied[0]

    @property
    def arms(self) -> list[Variant]:
        """Return the arms. Without `--arm`, there is one that changes nothing."""
        return parse_variants((), self.plan.arms)

    @property
    def runs_max(self) -> int:
        """Return how many runs one arm can take on containers, not counting unknown ones."""
        runs = 0 if self.limits_only else RUNS_MAX
        if self.has_limits:
            runs += LIMIT_RUNS_MAX
            if self.at_least is not None:
                runs += 1  # The required value may need a run of its own.
        return runs

    def rounded(self, value: float) -> float:
        """Round a value to a whole number or to three digits, unless it is an end of the range."""
        for end in self.axis.ends:
            if math.isclose(end, value):
                return end
        return round(value) if self.is_integer else float(f"{value:.3g}")

    def planned_run(self, arm: Variant, number: int, value: float) -> PlannedRun:
        """Return the arm's run with this value, named like `rsyslog, outage_s=120, run 3`."""
        varied_setting = f"{self.field}={value:g}"
        settings = (*arm.settings, *self._pause_settings(arm, value), varied_setting)
        # The value is part of the variant's name, and thus of the name of the run's folder.
        variant = Variant(varied=(), arm=f"{arm.title} {value:g}".strip(), changes=settings)

        name = f"{varied_setting}, run {number}"
        if arm.title:
            name = f"{arm.title}, {name}"
        return PlannedRun(number, variant, name)

    def is_run_of(self, arm: Variant, name: str, value: float) -> bool:
        """Return whether the arm would have stored a run with this value under this name."""
        return self.planned_run(arm, run_number(name), value).folder == name

    def varied_value(self, settings: Sequence[str]) -> float | None:
        """Return the value that a run's settings give to the varied field, if they set it."""
        for setting in reversed(settings):  # The last setting of a field applies.
            if location_of(setting) == parse_location(self.field):
                return float(value_of(setting))
        return None

    def experiment(self, variant: Variant, number: int = 1) -> Experiment:
        """Return a variant's experiment for the run with this number. Each run has its own seed."""
        experiment = self.loader.load(variant.settings)
        return experiment.model_copy(update={"seed": experiment.seed + number - 1})

    def experiments_at(self, value: float) -> list[Experiment]:
        """Return the experiment of each arm with this value of the varied field."""
        return [self.experiment(self.planned_run(arm, 1, value).variant) for arm in self.arms]

    def _parse_at_least(self, text: str, varied: str) -> float:
        required = _parse_positive_number(text, self.field)
        if required is None or not self.axis.contains(required):
            cause = f"it is not within --vary {varied}"
            advice = "give a number in the range, or widen the range"
            raise Refused(f"use --at-least {text}", cause, advice)

        if not self.is_integer:
            return required
        # Rounding towards the harmful end never weakens the requirement.
        return math.ceil(required) if self.axis.is_rising else math.floor(required)

    def _pause_settings(self, arm: Variant, backlog_s: float) -> list[str]:
        """Return the setting that makes Kafka's pause fit a varied backlog, if one is needed.

        To save time, Kafka pauses only briefly, while the pods write as many logs as in an outage
        of `backlog_s`. An hour of logs needs a longer pause, so the result is `["outage_s=189"]`
        for `cascade`. A pause that the user has set is never changed.
        """
        if self.field != BACKLOG_FIELD:
            return []

        experiment = self.loader.load(arm.settings)
        outage = find_kafka_outage(experiment.faults)
        if "outage_s" in experiment.user_set or outage is None:
            return []
        # `outage_s` moves the end of the pause only if the pause ends with the outage phase.
        if outage.heal_at_s != experiment.outage_s:
            return []

        usual_pause_s = outage.heal_at_s - outage.inject_at_s
        pause_s = max(shortest_pause_s(backlog_s), min(backlog_s, usual_pause_s))
        return [f"outage_s={outage.inject_at_s + pause_s:g}"]


def run_number(name: str) -> int:
    """Return 3 for the run that is stored as `03-rsyslog-120`."""
    return int(name.partition("-")[0])


def field_value(experiment: dict[str, Any], field: str) -> float:
    """Return the value of a numeric field, such as `workload.pods`, in a dumped experiment.

    Raises:
        Refused: the field is not a number.
    """
    value: Any = experiment
    for key in parse_location(field):
        value = value[key]

    if isinstance(value, int | float) and not isinstance(value, bool):
        return value
    advice = "lab experiments fields lists every field"
    raise Refused(f"vary {field} in steps", "it is not a number", advice)


def _parse_range(varied: str) -> tuple[str, SearchAxis]:
    """Split `FIELD=FROM..TO` into the field and its range."""
    field, _, span = varied.partition("=")
    ends = [_parse_positive_number(text, field) for text in span.split("..")]

    if len(ends) == 2 and "..." not in span:  # "1...5" would be read as 1 to 0.5.
        harmless, harmful = ends
        if harmless is not None and harmful is not None and harmless != harmful:
            return field, SearchAxis(harmless, harmful)

    cause = "it is not FIELD=FROM..TO with two positive numbers and two dots"
    raise Refused(f"use --vary {varied}", cause, "--vary outage_s=30s..5m")


def _parse_positive_number(text: str, field: str) -> float | None:
    """Parse a number, which may have a unit that fits the field, such as `5m`, or return None."""
    try:
        number: float | None = float(text)
    except ValueError:
        unit = unit_of_name(field.rpartition(".")[2])
        number = unit.parse(text) if unit else None

    if number is None or not 0 < number < math.inf:
        return None
    return float(f"{number:g}")  # The setting of a run also has only six digits.
