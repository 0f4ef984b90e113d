"""Checks that the run finished, and that its history is whole."""

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise

from lab.checkers.doubts.explained import ONSET_S
from lab.checkers.doubts.finding import Finding, Scope, merge_periods, since
from lab.checkers.doubts.run import Run
from lab.checkers.shippers import read_log_accounting
from lab.core.reasons import ReasonCode
from lab.history.history import Event, History


def read_end_status(history: History) -> tuple[str, str]:
    """Return the status and reason of the last `end` event, or "interrupted" if there is none."""
    event = history.last_event("end")
    if event is None or event.get("status") not in {"completed", "aborted", "interrupted"}:
        return "interrupted", "the history ends without an end event"
    return str(event["status"]), str(event.get("reason") or "")


def unfinished_run(run: Run) -> Iterator[Finding]:
    """The run was aborted or interrupted.

    It could explain quiet links, and kept limits whose period had not ended, unless the recovery
    phase was over.
    """
    status, reason = read_end_status(run.history)
    if status == "completed":
        return

    sentence = f"the run was {status}: {reason}" if reason else f"the run was {status}"
    if run.history.first_event("phase", phase="recovery", state="end"):
        # Only the healing or the clean-up failed, so every link and limit had its full time.
        yield Finding(sentence)
    else:
        yield Finding(sentence, quiet=Scope(periods_s=since(run.times.end_s)))


def missing_events(run: Run) -> Iterator[Finding]:
    """Events are missing from the history.

    It could explain quiet results, and later failures.
    """
    for earlier, later in pairwise(run.history.events):
        if later.seq > earlier.seq + 1:
            reason = f"{run.history.events_missing:,} events are missing from the history: restore the file"
            yield Finding(reason, failures=Scope(periods_s=since(earlier.at_s)), quiet=Scope())
            return


def crashed_probe(run: Run) -> Iterator[Finding]:
    """A probe or a watch raised an error.

    It could explain results that read its series, at that time.
    """
    crashes: dict[str, list[Event]] = defaultdict(list)
    for event in run.history.events_of("sample"):
        if event["value"] is None and event.reason_code == ReasonCode.PROBE_FAILED and event.at_s <= run.times.end_s:
            crashes[event.get("probe", event["series"])].append(event)
    for probe, events in crashes.items():
        periods_s = merge_periods([(event.at_s, event.at_s) for event in events], ONSET_S)
        scope = Scope(periods_s=periods_s, series={event["series"] for event in events})
        yield Finding(f"the probe {probe} crashed: {events[-1].get('reason')}", failures=scope, quiet=scope)


def nothing_measured(run: Run) -> Iterator[Finding]:
    """The steady phase never ended, or there are no samples or requests."""
    if run.history.first_event("phase", phase="steady", state="end") is None:
        yield Finding("the steady phase never ended, so there is nothing to compare with")
    if run.history.first_event("sample") is None:
        yield Finding("no samples were taken")
    if run.requests is not None and not run.requests:
        yield Finding("no user requests were recorded")


def unaccounted_lines(run: Run) -> Iterator[Finding]:
    """The count of log lines is missing or does not add up."""
    lines = read_log_accounting(run.history)
    if lines is None:
        yield Finding("the log lines were not accounted for")
        return
    if lines.unaccounted:
        yield Finding(f"{lines.unaccounted:,} log lines are unaccounted for")
    balance = lines.written - lines.delivered - lines.backlog - lines.lost - lines.filtered
    if balance:
        yield Finding(f"the log accounting does not add up by {balance:,} lines")
