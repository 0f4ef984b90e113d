"""Judges which links have fired so far, with the checkers that also make the verdict."""

from collections.abc import Sequence

from lab.checkers.judge import check_all_links
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.history.history import Event, History
from lab.report.run.state import LinkStatus


def judge_links(events: list[Event]) -> list[LinkStatus]:
    """Return the status of every link after these events. All are unknown until the steady phase has ended."""
    history = History(events)
    return to_link_statuses(check_all_links(history, RunTimes.from_history(history)))


def to_link_statuses(results: Sequence[LinkResult]) -> list[LinkStatus]:
    """Reduce the checkers' results to what the terminal shows."""
    return [LinkStatus(result.link, result.title, result.status, result.fired_at_s, result.recovered_at_s) for result in results]
