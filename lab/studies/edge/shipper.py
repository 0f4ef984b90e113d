"""Adds to the answer of `lab edge --shipper` how many log lines a team's own shipper had lost.

Such a search varies the backlog: the minutes of logs that wait when Kafka returns. The lines are
counted on both sides of the *edge*, the backlog from which nodes are lost.
"""

from collections.abc import Iterator

from lab.core.formatting import join_with_and, long_duration, number
from lab.experiments.real_time import REAL_TIME_PREFIX
from lab.studies.edge.edges import NodeEdge
from lab.studies.edge.result import BACKLOG_FIELD, Grade, SearchResult, SearchRun


def lines_lost(run: SearchRun) -> int:
    """Return the lines that the run's first shipper lost, without those of evicted pods."""
    shipper = run.verdict.shippers[0]
    if shipper.stuck:  # It has stopped delivering, so the lines that it still holds are lost too.
        return shipper.missing_by_shipper
    return shipper.lost - shipper.evicted


def shipper_sentences(search: SearchResult) -> Iterator[str]:
    """Say how many lines the shipper lost on both sides of the edge, and what that is good for."""
    runs = _latest_measured_runs_at_edge(search)
    if not runs:
        return

    losses = [_describe_loss(search, run) for run in runs]
    yield f"The shipper had lost {join_with_and(losses)}."

    if advice := _real_time_advice(runs[-1]):
        yield f"A real outage of this length can lose more lines; {advice}."
    if search.on_kind:
        yield (
            "This compares shippers and settings on the lab's starved nodes, "
            "and promises nothing for yours."
        )


def _real_time_advice(run: SearchRun) -> str | None:
    """Return the warning "for an outage in real time, run: lab run ...", if the run has it."""
    warnings = run.verdict.warnings
    return next((warning for warning in warnings if warning.startswith(REAL_TIME_PREFIX)), None)


def _latest_measured_runs_at_edge(search: SearchResult) -> list[SearchRun]:
    edge = NodeEdge(search)
    latest_by_value = {}
    for run in search.runs:
        if edge.grade(run) is not Grade.UNKNOWN and run.verdict.shippers:
            latest_by_value[run.value] = run
    return [latest_by_value[value] for value in edge.sides if value in latest_by_value]


def _describe_loss(search: SearchResult, run: SearchRun) -> str:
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
