"""Checks whether the run finished, and whether its history is whole.

Each function that yields a `Finding` is a *doubt*: a reason not to trust a result. Its docstring is
its entry in the manual. A finding keeps the run from counting as healthy, and makes the results in
its scopes unknown. A *pass* is a step of the cascade (*link*) that stayed *quiet*, or an SLO
(*limit*) that was *kept*.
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

CRASH_GAP_S_MAX = ONSET_S
"""Crashes this close form one period, since each can explain failures for this long anyway."""


class EndStatus(NamedTuple):
    """Says how a run ended. The reason may be empty."""

    status: RunStatus
    reason: str


def read_end_status(history: History) -> EndStatus:
    """Read the last `end` event. A run without one counts as interrupted."""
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

    if run.history.first_event("phase", phase="recovery", state="end"):
        # Only the healing or the clean-up failed, so every link and limit had its full time.
        yield Finding(reason)
    else:
        # The time after the end was not watched, and could have had a failure.
        yield Finding(reason, explains_passes=Scope(periods_s=since(run.times.end_s)))


def missing_events(run: MeasuredRun) -> Iterator[Finding]:
    """Events are missing from the history.

    It could explain quiet results, and later failures.
    """
    # Events are numbered without holes. The first hole covers all later ones.
    for earlier, later in pairwise(run.history.events):
        if later.seq > earlier.seq + 1:
            count = run.history.events_missing
            reason = f"{count:,} events are missing from the history: restore the file"
            after_hole = Scope(periods_s=since(earlier.at_s))
            yield Finding(reason, explains_failures=after_hole, explains_passes=ALL_RESULTS)
            return


def crashed_probe(run: MeasuredRun) -> Iterator[Finding]:
    """A probe or a watch raised an error.

    It could explain results that read its series, at that time.
    """
    crashes_by_probe: dict[str, list[Event]] = defaultdict(list)
    for sample in run.history.events_of("sample"):
        has_crashed = sample["value"] is None and sample.reason_code == ReasonCode.PROBE_FAILED
        if has_crashed and sample.at_s <= run.times.end_s:
            probe = sample.get("probe", sample["series"])  # Not every sample names its probe.
            crashes_by_probe[probe].append(sample)

    for probe, crashes in crashes_by_probe.items():
        periods_s = merge_periods([(crash.at_s, crash.at_s) for crash in crashes], CRASH_GAP_S_MAX)
        scope = Scope(periods_s=periods_s, series={crash["series"] for crash in crashes})
        last_error = crashes[-1].get("reason")
        reason = f"the probe {probe} crashed: {last_error}"
        yield Finding(reason, explains_failures=scope, explains_passes=scope)


def nothing_measured(run: MeasuredRun) -> Iterator[Finding]:
    """The steady phase never ended, or there are no samples or requests."""
    if run.history.first_event("phase", phase="steady", state="end") is None:
        yield Finding("the steady phase never ended, so there is nothing to compare with")
    if run.history.first_event("sample") is None:
        yield Finding("no samples were taken")
    # An empty file proves that there was no load, whereas a missing one (None) says nothing.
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
