"""Adapts an edge search to a team's own log shipper, for `lab edge --shipper`.

Such a search varies the backlog: the minutes of logs that wait when Kafka returns. This file turns
the shipper into settings of the experiment. It also adds to the answer how many lines the shipper
had lost at the *edge*, the backlog from which nodes are lost.
"""

import json
from collections.abc import Iterator, Sequence

from lab.core.errors import Refused
from lab.core.formatting import join_with_and, long_duration, number
from lab.experiments.real_time import REAL_TIME_PREFIX
from lab.logs.table import SHIPPERS
from lab.studies.edge.edges import NodeEdge
from lab.studies.edge.result import BACKLOG_FIELD, Grade, SearchResult, Trial

SHIPPER_SEARCH_RANGE = f"{BACKLOG_FIELD}=2m..60m"
"""The harmful end is the longest outage that can be repeated in real time."""


def shipper_settings(shipper: str | None, values: Sequence[str], version: str) -> list[str]:
    """Return the `FIELD=VALUE` settings that make an experiment run this shipper, if one is given.

    `shipper` is the name of a stock shipper, or the path of a chart, manifests or a config file.
    `values` and `version` are those of a Helm chart.

    Raises:
        Refused: values or a version are given without a chart.
    """
    if shipper is None or shipper in SHIPPERS:
        if values or version:
            advice = "name the chart with --shipper"
            raise Refused("use --values or --version", "they belong to a chart", advice)
        return [f"workload.shipper={shipper}"] if shipper else []

    deployment = {"path": shipper, "values": list(values), "version": version}
    return [
        f"workload.deployment.{name}={json.dumps(value, ensure_ascii=False)}"
        for name, value in deployment.items()
        if value
    ]


def lines_lost(run: Trial) -> int:
    """Return the lines that the run's measured shipper lost, without those of evicted pods."""
    shipper = run.verdict.shippers[0]
    # A stuck shipper has stopped delivering, so the lines that it still holds also count as lost.
    return shipper.missing_by_shipper if shipper.stuck else shipper.lost - shipper.evicted


def shipper_sentences(search: SearchResult) -> Iterator[str]:
    """Say how many lines the shipper lost on both sides of the edge, and what that is good for."""
    runs = _latest_measured_runs_at_edge(search)
    if not runs:
        return

    losses = [_describe_loss(search, run) for run in runs]
    yield f"The shipper had lost {join_with_and(losses)}."

    for warning in runs[-1].verdict.warnings:
        if warning.startswith(REAL_TIME_PREFIX):
            yield f"A real outage of this length can lose more lines; {warning}."
            break
    if search.on_kind:
        yield (
            "This compares shippers and settings on the lab's starved nodes, "
            "and promises nothing for yours."
        )


def _latest_measured_runs_at_edge(search: SearchResult) -> list[Trial]:
    """Return the latest conclusive run that measured a shipper, for each side of the edge."""
    edge = NodeEdge(search)
    latest_by_value = {}
    for run in search.runs:
        if edge.grade(run) is not Grade.UNKNOWN and run.verdict.shippers:
            latest_by_value[run.value] = run
    return [latest_by_value[value] for value in edge.sides if value in latest_by_value]


def _describe_loss(search: SearchResult, run: Trial) -> str:
    """Return a text such as `no line after 2 min`."""
    lost = lines_lost(run)
    written = run.verdict.shippers[0].written
    if lost and written:
        lines = f"{lost:,} of {written:,} lines ({number(lost / written, 'share')})"
    else:
        lines = "no line"

    if search.field in (BACKLOG_FIELD, "outage_s"):
        return f"{lines} after {long_duration(run.value)}"
    return f"{lines} with {run.value:g}"
