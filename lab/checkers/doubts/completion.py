"""Checks that the run finished, and that its history is whole."""

from collections.abc import Iterator

from lab.checkers.doubts.run import Run
from lab.checkers.shippers import read_log_accounting
from lab.core.reasons import ReasonCode
from lab.history.history import History


def read_end_status(history: History) -> tuple[str, str]:
    """Return the status and reason of the last `end` event, or "interrupted" if there is none."""
    event = history.last_event("end")
    if event is None or event.get("status") not in {"completed", "aborted", "interrupted"}:
        return "interrupted", "the history ends without an end event"
    return str(event["status"]), str(event.get("reason") or "")


def unfinished_run(run: Run) -> Iterator[str]:
    """The run was aborted or interrupted."""
    status, reason = read_end_status(run.history)
    if status != "completed":
        yield f"the run was {status}{': ' + reason if reason else ''}"


def missing_events(run: Run) -> Iterator[str]:
    """Events are missing from the history."""
    if missing := run.history.events_missing:
        yield f"{missing:,} events are missing from the history: restore the file"


def crashed_probe(run: Run) -> Iterator[str]:
    """A probe or a watch raised an error. A service that does not answer is a measurement, and no such error."""
    failed = (event for event in run.history.events_of("sample") if event["value"] is None and event.at_s <= run.times.end_s)
    causes = {event.get("probe", event["series"]): event.get("reason") for event in failed if event.reason_code == ReasonCode.PROBE_FAILED}
    for probe, cause in causes.items():
        yield f"the probe {probe} crashed: {cause}"


def nothing_measured(run: Run) -> Iterator[str]:
    """The steady phase never ended, or the history has no samples or no requests of users."""
    if run.history.first_event("phase", phase="steady", state="end") is None:
        yield "the steady phase never ended, so there is nothing to compare with"
    if run.history.first_event("sample") is None:
        yield "no samples were taken"
    if run.requests is not None and not run.requests:
        yield "no user requests were recorded"


def unaccounted_lines(run: Run) -> Iterator[str]:
    """The log lines were not counted, or the count does not add up."""
    if (lines := read_log_accounting(run.history)) is None:
        yield "the log lines were not accounted for"
        return
    if lines.unaccounted:
        yield f"{lines.unaccounted:,} log lines are unaccounted for"
    if balance := lines.written - lines.delivered - lines.backlog - lines.lost - lines.filtered:
        yield f"the log accounting does not add up by {balance:,} lines"
