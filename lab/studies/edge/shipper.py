"""Adapts an edge search to a team's shipper: it turns the shipper into settings, and says what the shipper had lost at the edge."""

import json
from collections.abc import Iterator, Sequence

from lab.core.errors import Refused
from lab.core.formatting import join_with_and, long_duration, number
from lab.experiments.real_time import REAL_TIME_PREFIX
from lab.logs.table import SHIPPERS
from lab.studies.edge.result import BACKLOG_FIELD, NODES_LOST_LINK, SearchResult, Trial

SEARCH_RANGE = f"{BACKLOG_FIELD}=2m..60m"
"""The harmful end is the longest outage that can be repeated in real time."""
SCOPE_SENTENCE = "This compares shippers and settings on the lab's starved nodes, and promises nothing for yours."


def shipper_settings(shipper: str | None, values: Sequence[str], version: str) -> list[str]:
    """Return the `FIELD=VALUE` settings that run a stock shipper, a chart, manifests or a config file in an experiment.

    Raises:
        Refused: values or a version are given without a chart.
    """
    if shipper is None or shipper in SHIPPERS:
        if values or version:
            raise Refused("use --values or --version", "they belong to a chart", "name the chart with --shipper")
        return [f"workload.shipper={shipper}"] if shipper else []
    fields = {"path": shipper, "values": list(values), "version": version}
    return [f"workload.deployment.{name}={json.dumps(value, ensure_ascii=False)}" for name, value in fields.items() if value]


def lines_lost(run: Trial) -> int | None:
    """Return the lines that the run's shipper lost, without those of evicted pods, or None if no shipper was measured from outside."""
    if not run.verdict.shippers:
        return None
    result = run.verdict.shippers[0]
    return result.missing_by_shipper if result.stuck else result.lost - result.evicted


def shipper_sentences(search: SearchResult) -> Iterator[str]:
    """Say how many lines the shipper lost on both sides of the edge, how real time would differ, and what the answer is good for."""
    measured = [run for run in search.runs if run.link_fired(NODES_LOST_LINK) is not None and run.verdict.shippers]
    at_edge = {run.value: run for value in (search.survived, search.first_harm) for run in measured if run.value == value}
    if not at_edge:
        return
    yield f"The shipper had lost {join_with_and([_describe_loss(search, run) for run in at_edge.values()])}."
    warnings = [*at_edge.values()][-1].verdict.warnings
    if real_time := next((warning for warning in warnings if warning.startswith(REAL_TIME_PREFIX)), None):
        yield f"A real outage of this length can lose more lines; {real_time}."
    if search.on_kind:
        yield SCOPE_SENTENCE


def _describe_loss(search: SearchResult, run: Trial) -> str:
    lost, written = lines_lost(run), run.verdict.shippers[0].written
    lines = f"{lost:,} of {written:,} lines ({number(lost / written, 'share')})" if lost and written else "no line"
    is_outage = search.field in (BACKLOG_FIELD, "outage_s")
    return f"{lines} after {long_duration(run.value)}" if is_outage else f"{lines} with {run.value:g}"
