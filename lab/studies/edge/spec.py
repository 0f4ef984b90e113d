"""Describes an edge search, and builds the experiment of each of its runs.

A search varies one field to find where nodes are lost, or where a *limit* (an SLO) breaks. An *arm*
(`--arm`, `--fix`) is a named list of settings, held in a `Variant`. Each has a search of its own.
"""

import math
from dataclasses import dataclass, replace
from typing import Any, Self

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.locations import parse_location
from lab.experiments.time_lapse import find_kafka_outage, shortest_pause_s
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import BACKLOG_FIELD
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.sweep.plan import PlannedRun, StudyPlan, Variant, parse_variants

RUN_NAME_GLOB = "[0-9]*-*"
"""This matches the name under which a run is stored, such as `03-rsyslog-120`."""


@dataclass(frozen=True, slots=True)
class PlannedSearchRun(PlannedRun):
    """Plans the run that tries `value`. Each round of a search has only this run for its arm."""

    value: float
    label: str

    @property
    def number(self) -> int:
        return self.round

    @property
    def title(self) -> str:
        """Return a text such as `rsyslog, outage_s=120, run 3`."""
        return f"{self.label}, run {self.number}"


@dataclass(frozen=True, slots=True)
class SearchSpec:
    """Describes what an edge search looks for.

    Args:
        plan: the arguments as they are stored. They lack the range, which may change later.
        loader: loads the experiment of a run.
        field: the varied field, such as `outage_s`.
        axis: the range of its values.
        is_integer: whether the field takes only whole numbers.
        at_least: the value that must be harmless, if the user gave one.
        limits_only: whether the limits alone decide the verdict, so that lost nodes are ignored.
        has_limits: whether any arm has limits.
    """

    plan: StudyPlan
    loader: ExperimentLoader
    field: str
    axis: SearchAxis
    is_integer: bool
    at_least: float | None
    limits_only: bool
    has_limits: bool

    @property
    def arms(self) -> list[Variant]:
        """Return the arms. Without `--arm`, there is one that changes nothing."""
        return parse_variants((), self.plan.arms)

    def simulated_for(self, arm: Variant) -> Self:
        """Return the same search for only this arm, in the simulator, without `at_least`."""
        index = self.arms.index(arm)
        plan = replace(self.plan, world="sim", arms=self.plan.arms[index : index + 1])
        return replace(self, plan=plan, at_least=None)

    def round_value(self, value: float) -> float:
        """Round a value to a whole number or to three digits, unless it is an end of the range."""
        for end in self.axis.ends:
            if math.isclose(end, value):
                return end
        return round(value) if self.is_integer else float(f"{value:.3g}")

    def planned_run(self, arm: Variant, number: int, value: float) -> PlannedSearchRun:
        settings = settings_at(self.loader, arm, self.field, value)
        variant = Variant(arm=_name_with_value(arm, value), arm_settings=settings)

        varied_setting = f"{self.field}={value:g}"
        label = f"{arm.title}, {varied_setting}" if arm.title else varied_setting
        return PlannedSearchRun(number, variant, value, label)

    def load_experiment(self, variant: Variant, number: int = 1) -> Experiment:
        """Return a variant's experiment for the run with this number. Each run has its own seed."""
        experiment = self.loader.load(variant.settings)
        return experiment.model_copy(update={"seed": experiment.seed + number - 1})

    def experiments_at(self, value: float) -> list[Experiment]:
        """Return the experiment of each arm with this value of the varied field."""
        variants = [self.planned_run(arm, 1, value).variant for arm in self.arms]
        return [self.load_experiment(variant) for variant in variants]


def settings_at(
    loader: ExperimentLoader, arm: Variant, field: str, value: float
) -> tuple[str, ...]:
    """Return all settings of an arm's run in which the varied field has this value."""
    pause = _pause_settings(loader.load(arm.settings), value) if field == BACKLOG_FIELD else []
    return (*arm.settings, *pause, f"{field}={value:g}")


def _pause_settings(experiment: Experiment, backlog_s: float) -> list[str]:
    """Return the setting that makes Kafka's pause fit a backlog, such as `["outage_s=189"]`.

    To save time, Kafka pauses only briefly, while the pods write the logs of `backlog_s`. The
    result is empty if the user has set `outage_s`, or if that field does not end the pause.
    """
    pause = find_kafka_outage(experiment.faults)
    if pause is None or pause.heal_at_s != experiment.outage_s:
        return []
    if experiment.is_set_by_option("outage_s"):
        return []

    usual_s = pause.heal_at_s - pause.inject_at_s
    at_most_real_time_s = min(usual_s, backlog_s)
    needed_for_writing_s = shortest_pause_s(backlog_s)
    pause_s = max(needed_for_writing_s, at_most_real_time_s)
    return [f"outage_s={pause.inject_at_s + pause_s:g}"]


def is_run_of(arm: Variant, name: str, value: float) -> bool:
    """Return whether `name` is that of the arm's run with this value, such as `03-rsyslog-120`."""
    variant = Variant(arm=_name_with_value(arm, value))
    return PlannedRun(run_number(name), variant).folder_name == name


def _name_with_value(arm: Variant, value: float) -> str:
    return f"{arm.title} {value:g}".strip()


def run_number(name: str) -> int:
    """Return 3 for the run that is stored as `03-rsyslog-120`."""
    return int(name.partition("-")[0])


def value_in_experiment(experiment: dict[str, Any], field: str) -> float:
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
