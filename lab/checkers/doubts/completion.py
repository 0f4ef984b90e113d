"""Checks whether the run finished, and whether its history is complete.

Each check yields a `Finding` for every reason to distrust the run, and its docstring is printed in
the manual. Any finding keeps the run from counting as healthy. One with a `Scope` also changes the
results that it "could explain" to unknown. For example, if a run is aborted, a step of the cascade
that has not happened (a *quiet link*) or an SLO that is met so far (a *kept limit*) proves nothing.
"""

from collections import defaultdict
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

from lab.checkers.doubts.explained import ONSET_S
from lab.checkers.doubts.finding import ALL_RESULTS, Finding, Scope, since
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.periods import merge_periods
from lab.checkers.shippers import read_log_accounting
from lab.checkers.verdict import RunStatus
from lab.core.reasons import ReasonCode
from lab.history.history import Event, History


class EndStatus(NamedTuple):
    """Says how a run ended. The reason may be empty."""

    status: RunStatus
    reason: str


def read_end_status(history: History) -> EndStatus:
    """Read the last `end` event. If it is missing or has no valid status, the run was cut off."""
    end = history.last_event("end")
    if end is None or end.get("status") not in {"completed", "aborted", "interrupted"}:
        return EndStatus("interrupted", "the history ends without an end event")
    return EndStatus(end["status"], str(end.get("reason") or ""))


def unfinished_run(run: MeasuredRun) -> Iterator[Finding]:
    """The run was aborted or interrupted.

    It could explain quiet links, and kept limits whose period had not ended, unless the recovery
    phase was over.
    """
    end = read_end_status(run.history)
    if end.status == "completed":
        return

    reason = f"the run was {end.status}"
    if end.reason:
        reason += f": {end.reason}"

    was_watched_to_the_end = run.history.first_event("phase", phase="recovery", state="end")
    if was_watched_to_the_end:
        yield Finding(reason)  # Only the clean-up failed, so each single result is still valid.
    else:
        yield Finding(reason, pass_scope=Scope(periods_s=since(run.times.end_s)))


def missing_events(run: MeasuredRun) -> Iterator[Finding]:
    """Events are missing from the history.

    It could explain quiet results, and later failures.
    """
    # Events are numbered consecutively. Everything after the first hole is distrusted.
    for earlier, later in pairwise(run.history.events):
        if later.seq > earlier.seq + 1:
            count = run.history.events_missing
            reason = f"{count:,} events are missing from the history: restore the file"
            after_hole = Scope(periods_s=since(earlier.at_s))
            yield Finding(reason, failure_scope=after_hole, pass_scope=ALL_RESULTS)
            return


def crashed_probe(run: MeasuredRun) -> Iterator[Finding]:
    """A probe or a watch raised an error.

    It could explain results that read its series, at that time.
    """
    for probe, crashes in _crashes_by_probe(run).items():
        # A crash can explain failures up to `ONSET_S` later, so closer crashes form one period.
        periods_s = merge_periods([(crash.at_s, crash.at_s) for crash in crashes], gap_s=ONSET_S)
        scope = Scope(periods_s=periods_s, series={crash["series"] for crash in crashes})
        last_error = crashes[-1].get("reason")
        reason = f"the probe {probe} crashed: {last_error}"
        yield Finding(reason, failure_scope=scope, pass_scope=scope)


def _crashes_by_probe(run: MeasuredRun) -> dict[str, list[Event]]:
    crashes = defaultdict(list)
    for sample in run.history.events_of("sample"):
        has_crashed = sample["value"] is None and sample.reason_code == ReasonCode.PROBE_FAILED
        if has_crashed and sample.at_s <= run.times.end_s:
            probe = sample.get("probe", sample["series"])  # Not every sample names its probe.
            crashes[probe].append(sample)
    return crashes


def nothing_measured(run: MeasuredRun) -> Iterator[Finding]:
    """The steady phase never ended, or there are no samples or requests."""
    if run.history.first_event("phase", phase="steady", state="end") is None:
        yield Finding("the steady phase never ended, so there is nothing to compare with")
    if run.history.first_event("sample") is None:
        yield Finding("no samples were taken")
    # None means that the requests could not be read, which does not prove that there were none.
    if run.requests is not None and not run.requests:
        yield Finding("no user requests were recorded")


def unaccounted_lines(run: MeasuredRun) -> Iterator[Finding]:
    """The count of log lines is missing or does not add up."""
    lines = read_log_accounting(run.history)
    if lines is None:
        yield Finding("the log lines were not accounted for")
        return

    if lines.unaccounted:  # Kafka acknowledged them but lacks them. They are part of `lost`.
        yield Finding(f"{lines.unaccounted:,} log lines are unaccounted for")

    difference = lines.written - lines.delivered - lines.backlog - lines.lost - lines.filtered
    if difference:
        yield Finding(f"the log accounting does not add up by {difference:,} lines")
