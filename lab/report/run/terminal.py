"""Lays out the result of a run for a terminal: on one screen, or with all details."""

import re
from collections.abc import Iterator

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.recovery import Recovery
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import join_with_and, offset
from lab.history.history import History
from lab.report.run.outcome import verdict_sentence
from lab.report.run.response import action_lines, recovery_lines
from lab.report.run.sentence import extra_sentences, summary_below_headline
from lab.report.run.shippers import shipper_text_table

REASON_LINES_MAX = 8
"""The reasons and warnings below the verdict may take this much of the screen."""
_NOT_NEEDED = re.compile(r"; .*|cascade-lab-|(?<=\d) \([A-Z][^)]*\)")
"""A short reason has no further clauses, no prefix before the names of nodes, and no titles after the numbers of links."""


def result_lines(history: History, verdict: Verdict, *, on_terminal: bool = False) -> Iterator[str]:
    """Yield the result of a run with all details."""
    yield from filter(None, [summary_below_headline(history, verdict)])
    yield from extra_sentences(verdict)
    yield from shipper_text_table(verdict.shippers)
    yield from link_lines(verdict, IncidentClock.from_history(history))
    yield from recovery_lines(verdict.recovery)
    yield from _limit_lines(verdict)
    yield verdict_sentence(verdict) if on_terminal else verdict_line(verdict)
    yield from _reason_lines(verdict)


def screen_lines(history: History, verdict: Verdict, room: int, columns: int = screen.COLUMNS, *, on_terminal: bool = False) -> list[str]:
    """Return the summary, the evidence and the verdict in at most `room` lines. Piped output has the lines that scripts read."""

    def wrapped(*texts: str, hang: int = 2) -> list[str]:
        return [line for text in texts for line in screen.wrap(text, hang, columns)]

    summary = wrapped(*filter(None, [summary_below_headline(history, verdict)]), hang=0)
    conclusion = wrapped(verdict_sentence(verdict)) if on_terminal else [verdict_line(verdict)]
    ending = ["", *conclusion, *screen.first_lines(wrapped(*_reason_lines(verdict)), REASON_LINES_MAX)]
    shippers = screen.table([re.split(r" {2,}", line.strip()) for line in shipper_text_table(verdict.shippers)], "  ", columns)
    has_fired = any(link.fired_at_s is not None for link in verdict.links)
    evidence = [
        *wrapped(*extra_sentences(verdict), hang=0),
        *([""] if shippers or not has_fired else []),
        *([*shippers, ""] if shippers else []),
        *([] if on_terminal else wrapped(*_limit_lines(verdict))),
        *_short_link_lines(verdict, IncidentClock.from_history(history), columns),
        *(screen.shorten(line, columns) for line in action_lines(verdict.recovery)),
        *wrapped(*_recovered_links_lines(verdict.recovery)),
    ]
    return [*summary, *screen.first_lines(evidence, room - len(summary) - len(ending)), *ending]


def link_lines(verdict: Verdict, clock: IncidentClock) -> Iterator[str]:
    """Yield one line for each link."""
    if any(link.fired_at_s is not None for link in verdict.links):
        yield f"  {clock.note}"
    for link in verdict.links:
        when = f"fired at {offset(link.fired_at_s - clock.zero_s)}: {link.reason}" if link.fired_at_s is not None else link.status
        yield f"  link {link.link:<3}{link.title:<34}{when}"


def verdict_line(verdict: Verdict) -> str:
    """Return the line that scripts look for."""
    outcome = "as expected" if verdict.as_expected else "NOT as expected"
    missing = "; LOG LINES ARE MISSING" if verdict.has_missing_lines else ""
    return f"verdict {verdict.verdict}, expected {verdict.expected.verdict}: {outcome}{missing}"


def _short_link_lines(verdict: Verdict, clock: IncidentClock, columns: int) -> Iterator[str]:
    """Yield a row for each link that fired, with the first clause of its reason, and a line for each other status unless limits decide."""
    fired = [(link, link.fired_at_s - clock.zero_s) for link in verdict.links if link.fired_at_s is not None]
    rows = [(f"link {link.link:<3}{link.title}", offset(at_s).rjust(6), _NOT_NEEDED.sub("", link.reason)) for link, at_s in fired]
    if rows:
        yield clock.note
    yield from screen.table(rows, "  ", columns)
    for status in () if verdict.expected.limits_only else ("quiet", "unknown", "unmeasured"):
        if links := [f"{link.link} ({link.title})" for link in verdict.links if link.status == status]:
            yield from screen.wrap(f"  {status}: {', '.join(links)}", 2, columns)


def _recovered_links_lines(recovery: Recovery | None) -> Iterator[str]:
    links = recovery.links if recovery else []
    if back := [f"{link.link} after {link.after_s:.0f} s" for link in links if link.after_s is not None]:
        yield f"  links that recovered: {join_with_and(back)}"
    if down := [str(link.link) for link in links if link.after_s is None]:
        yield f"  links that did not recover: {join_with_and(down)}"


def _limit_lines(verdict: Verdict) -> Iterator[str]:
    for limit in verdict.limits:
        why = f", {limit.reason}" if limit.status == "kept" else ""  # Otherwise the reason is printed below the verdict.
        yield f"  limit {limit.name}: {limit.status}{why}"
    if verdict.expected.limits_only:
        yield "  The limits decide the verdict. Links that fired are shown for information."


def _reason_lines(verdict: Verdict) -> Iterator[str]:
    told = {f"link {link.link} ({link.title}) fired: {link.reason}" for link in verdict.links}
    yield from (f"  {reason}" for reason in verdict.reasons if reason not in told)
    yield from (f"  warning: {warning}" for warning in verdict.warnings)
