"""Generates the reference of an experiment's fields.

The page begins with the fields of the experiment itself. Each fault and action then has a section
with its class's docstring and its own fields. The page ends with the fields of a limit, and
the series that a limit can name.
"""

import re
from collections.abc import Iterable, Iterator

from lab.core.formatting import unwrap
from lab.core.series import SERIES, split_statistic
from lab.core.series_types import Need, SeriesDefinition
from lab.experiments.fields import FieldDoc, action_fields, all_fields, fault_fields, limit_fields
from lab.experiments.limits import Limit
from lab.faults.operator_action import TIMING_FIELDS
from lab.faults.table import FAULTS, OPERATOR_ACTIONS
from scripts.manual.markdown import markdown_table

UNIT_EXAMPLES = re.compile(r", or a (?:time|share|size) such as [^,]+")
"""The tables leave out the examples of each unit, because the page gives them once."""

JUDGED_BY_TARGETS = {"each": "each value", "sum": "the sum of all", "max": "the largest of all"}
"""What a limit judges if a series has several targets, such as one for each node."""


def render() -> str:
    """Return all tables of the page, with their headings."""
    blocks = [
        _field_table(all_fields()),
        *_fault_blocks(),
        *_action_blocks(),
        *_limit_blocks(),
    ]
    return "\n\n".join(blocks)


def _fault_blocks() -> Iterator[str]:
    # All faults have the same times, so any fault can supply them.
    times = [field for field in fault_fields("pause-broker") if field.path.endswith("_at_s")]
    yield "## Times of faults"
    yield "Every fault has these fields."
    yield _field_table(times)

    for name, model in FAULTS.items():
        yield f"## `fault: {name}`"
        yield unwrap(model.__doc__)

        settings = [field for field in fault_fields(name) if field.path != "faults.N.fault"]
        settings = [field for field in settings if field not in times]
        if settings:
            yield _field_table(settings)


def _action_blocks() -> Iterator[str]:
    common_fields = action_fields("do-nothing")
    triggers = [field for field in common_fields if field.path.endswith(TIMING_FIELDS)]
    yield "## Triggers of actions"
    yield "Every step of a runbook has these fields."
    yield _field_table(triggers)

    for name, model in OPERATOR_ACTIONS.items():
        yield f"## `action: {name}`"
        yield unwrap(model.__doc__)
        yield _field_table(field for field in action_fields(name) if field not in triggers)


def _limit_blocks() -> Iterator[str]:
    yield "## Limits"
    yield unwrap(Limit.__doc__)
    yield _field_table(limit_fields())

    rows = [
        (f"`{name}`", series.unit, series.help, _describe_judged(series), _describe_needs(series))
        for name, series in SERIES.items()
    ]
    yield markdown_table(("series", "unit", "description", "a limit judges", "needs"), rows)


def _field_table(fields: Iterable[FieldDoc]) -> str:
    rows = []
    for field in fields:
        allowed = UNIT_EXAMPLES.sub("", field.allowed)
        default = f"`{field.default}`" if field.default else "required"
        rows.append((f"`{field.path}`", allowed, default, field.description))
    return markdown_table(("field", "allowed", "default", "description"), rows)


def _describe_judged(series: SeriesDefinition) -> str:
    """Return the value that a limit on this series is compared with, such as `the increase`."""
    # A limit reads a name that ends like a statistic as that statistic of a shorter name.
    base_name, statistic = split_statistic(series.name)
    if statistic:
        return f"not this series, but the {statistic} of `{base_name}`"

    if series.origin == "total":
        return "the worst shipper"
    if series.is_counter:
        return "the increase of all together" if series.targets == "sum" else "the increase"
    return JUDGED_BY_TARGETS[series.targets]


def _describe_needs(series: SeriesDefinition) -> str:
    needs = []
    for need in series.needs:
        if need == Need.CONTAINERS and Need.OWN_CLUSTER in series.needs:
            continue  # The lab's own cluster implies containers.
        # Both needs are met by the same field.
        needs.append(Need.LOGGING if need == Need.SHIPPERS else need)
    return "; ".join(needs)
