"""Parses and checks the arguments of `lab edge`, which searches for the value that begins to harm.

The user gives one range, such as `--vary outage_s=30s..5m`, whose harmless end comes first. An
*arm* (`--arm`, `--fix`) is a named list of settings, and gets a search of its own.
"""

import json
import math
from collections.abc import Sequence
from dataclasses import replace

from lab.core.errors import Refused
from lab.core.redaction import redact_argument
from lab.core.units import unit_of_name
from lab.experiments.locations import parse_location
from lab.logs.table import SHIPPERS
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.result import BACKLOG_FIELD
from lab.studies.edge.spec import SearchSpec, settings_at, value_in_experiment
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.sweep.plan import StudyPlan, location_of, parse_variants

SHIPPER_SEARCH_RANGE = f"{BACKLOG_FIELD}=2m..60m"
"""The range for `--shipper` ends at the longest outage that can be repeated in real time."""


def parse_search(plan: StudyPlan, loader: ExperimentLoader, at_least: str | None) -> SearchSpec:
    """Parse the `FIELD=FROM..TO` in `plan.varied`, and check the experiment at both ends.

    Raises:
        Refused: there is not exactly one range of positive numbers, the experiment is invalid
            there, or `at_least` is outside the range.
    """
    varied, *further_varied = plan.varied
    if further_varied:
        advice = "compare values of another field with --arm"
        tried = f"use --vary {redact_argument(further_varied[0])}"
        raise Refused(tried, "an edge search varies one field", advice)
    field, axis = _parse_range(varied)

    arms = parse_variants((), plan.arms)
    arm_fields = (location_of(setting) for arm in arms for setting in arm.settings)
    if any(arm_field == parse_location(field) for arm_field in arm_fields):
        raise Refused(f"use --vary {varied}", f"an arm also sets {field}", "give each field once")

    experiments = [
        loader.load(settings_at(loader, arm, field, end)) for end in axis.ends for arm in arms
    ]
    is_integer = isinstance(value_in_experiment(experiments[0].model_dump(), field), int)

    required = None if at_least is None else _parse_at_least(at_least, varied, field, axis)
    if required is not None and is_integer:
        # Rounding towards the harmful end never weakens the requirement.
        required = math.ceil(required) if axis.is_rising else math.floor(required)

    return SearchSpec(
        plan=replace(plan, varied=(field,)),  # A search can be continued with another range.
        loader=loader,
        field=field,
        axis=axis,
        is_integer=is_integer,
        at_least=required,
        limits_only=all(experiment.expected.limits_only for experiment in experiments),
        has_limits=any(experiment.limits for experiment in experiments),
    )


def _parse_range(varied: str) -> tuple[str, SearchAxis]:
    field, _, span = varied.partition("=")
    ends = [_parse_positive_number(text, field) for text in span.split("..")]

    if len(ends) == 2 and "..." not in span:  # "1...5" would be read as 1 to 0.5.
        harmless, harmful = ends
        if harmless is not None and harmful is not None and harmless != harmful:
            return field, SearchAxis(harmless, harmful)

    cause = "it is not FIELD=FROM..TO with two positive numbers and two dots"
    raise Refused(f"use --vary {redact_argument(varied)}", cause, "--vary outage_s=30s..5m")


def _parse_at_least(text: str, varied: str, field: str, axis: SearchAxis) -> float:
    required = _parse_positive_number(text, field)
    if required is None or not axis.contains(required):
        advice = "give a number in the range, or widen the range"
        raise Refused(f"use --at-least {text}", f"it is not within --vary {varied}", advice)
    return required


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


def shipper_settings(shipper: str | None, values: Sequence[str], version: str) -> list[str]:
    """Return the `FIELD=VALUE` settings that make an experiment run this log shipper.

    `shipper` is the name of a stock shipper, or the path of a chart, manifests or a config file.
    `values` and `version` are those of a Helm chart.

    Raises:
        Refused: values or a version are given without a chart.
    """
    may_be_chart = shipper is not None and shipper not in SHIPPERS
    if (values or version) and not may_be_chart:
        advice = "name the chart with --shipper"
        raise Refused("use --values or --version", "they belong to a chart", advice)

    if shipper is None:
        return []
    if shipper in SHIPPERS:
        return [f"workload.shipper={shipper}"]

    deployment = {"path": shipper, "values": list(values), "version": version}
    return [
        f"workload.deployment.{name}={json.dumps(value, ensure_ascii=False)}"
        for name, value in deployment.items()
        if value
    ]
