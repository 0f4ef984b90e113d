"""Lays out the result of a run for a terminal: on one screen, or with all details.

Both forms have three parts: the summary, the evidence, and the verdict with its reasons. On a
terminal, the verdict is a plain sentence. Piped output has the fixed lines that scripts read.
"""

import re
from collections.abc import Iterable, Iterator

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.recovery import Recovery
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import join_with_and, offset
from lab.history.history import History
from lab.report.run.extra_sentences import extra_sentences
from lab.report.run.outcome import verdict_sentence
from lab.report.run.response import action_lines, recovery_lines
from lab.report.run.sentence import summary_below_headline
from lab.report.run.shippers import shipper_text_table

REASON_LINES_MAX = 8
"""The reasons and warnings below the verdict may take this much of the screen."""
_LEFT_OUT_OF_SHORT_REASON = re.compile(
    r"; .*"  # all clauses but the first
    r"|cascade-lab-"  # the prefix of a node's name
    r"|(?<=\d) \([A-Z][^)]*\)"  # the title after a link's number
)


def result_lines(history: History, verdict: Verdict, *, on_terminal: bool = False) -> Iterator[str]:
    """Yield the result of a run with all details."""
    summary = summary_below_headline(history, verdict)
    if summary:
        yield summary

    yield from extra_sentences(verdict)
    yield from shipper_text_table(verdict.shippers)
    yield from link_lines(verdict, IncidentClock.from_history(history))
    if verdict.recovery:
        yield from recovery_lines(verdict.recovery)
    yield from _limit_lines(verdict)

    yield verdict_sentence(verdict) if on_terminal else _verdict_line_for_scripts(verdict)
    yield from _reason_lines(verdict)


def screen_lines(
    history: History,
    verdict: Verdict,
    room: int,
    columns: int = screen.COLUMNS,
    *,
    on_terminal: bool = False,
) -> list[str]:
    """Return the result of a run in brief. The evidence is cut so that all fits in `room` lines."""
    summary = summary_below_headline(history, verdict)
    opening = screen.wrap(summary, 0, columns) if summary else []

    if on_terminal:
        conclusion = screen.wrap(verdict_sentence(verdict), 2, columns)
    else:
        conclusion = [_verdict_line_for_scripts(verdict)]
    reasons = screen.first_lines(_wrap_each(_reason_lines(verdict), columns), REASON_LINES_MAX)
    ending = ["", *conclusion, *reasons]

    evidence = _evidence_lines(history, verdict, columns, on_terminal=on_terminal)
    evidence_room = room - len(opening) - len(ending)
    return [*opening, *screen.first_lines(evidence, evidence_room), *ending]


def _evidence_lines(
    history: History, verdict: Verdict, columns: int, *, on_terminal: bool
) -> list[str]:
    lines = _wrap_each(extra_sentences(verdict), columns, hang=0)

    # Split the wide table into its cells, and lay it out again for this screen.
    cells = [re.split(r" {2,}", line.strip()) for line in shipper_text_table(verdict.shippers)]
    shipper_table = screen.table(cells, "  ", columns)
    if shipper_table:
        lines += ["", *shipper_table, ""]
    elif not _has_fired_link(verdict):
        lines.append("")

    if not on_terminal:  # A terminal has the limits below the headline.
        lines += _wrap_each(_limit_lines(verdict), columns)
    lines += _short_link_lines(verdict, IncidentClock.from_history(history), columns)

    if verdict.recovery:
        lines += [screen.shorten(line, columns) for line in action_lines(verdict.recovery)]
        lines += _wrap_each(_recovered_links_lines(verdict.recovery), columns)
    return lines


def _wrap_each(texts: Iterable[str], columns: int, hang: int = 2) -> list[str]:
    return [line for text in texts for line in screen.wrap(text, hang, columns)]


def _has_fired_link(verdict: Verdict) -> bool:
    return any(link.fired_at_s is not None for link in verdict.links)


def link_lines(verdict: Verdict, clock: IncidentClock) -> Iterator[str]:
    """Yield a line for each link, with the time and the whole reason if the link fired."""
    if _has_fired_link(verdict):
        yield f"  {clock.note}"

    for link in verdict.links:
        outcome: str = link.status
        if link.fired_at_s is not None:
            outcome = f"fired at {offset(link.fired_at_s - clock.zero_s)}: {link.reason}"
        yield f"  link {link.link:<3}{link.title:<34}{outcome}"


def _short_link_lines(verdict: Verdict, clock: IncidentClock, columns: int) -> Iterator[str]:
    """Yield a row for each link that fired, and then the other links grouped by status."""
    rows = []
    for link in verdict.links:
        if link.fired_at_s is not None:
            when = offset(link.fired_at_s - clock.zero_s).rjust(6)
            short_reason = _LEFT_OUT_OF_SHORT_REASON.sub("", link.reason)
            rows.append((f"link {link.link:<3}{link.title}", when, short_reason))
    if rows:
        yield clock.note
    yield from screen.table(rows, "  ", columns)

    if verdict.expected.limits_only:
        return
    for status in ("quiet", "unknown", "unmeasured"):
        links = [f"{link.link} ({link.title})" for link in verdict.links if link.status == status]
        if links:
            yield from screen.wrap(f"  {status}: {', '.join(links)}", 2, columns)


def _recovered_links_lines(recovery: Recovery) -> Iterator[str]:
    recovered = []
    still_down = []
    for link in recovery.links:
        if link.after_s is None:
            still_down.append(str(link.link))
        else:
            recovered.append(f"{link.link} after {link.after_s:.0f} s")

    if recovered:
        yield f"  links that recovered: {join_with_and(recovered)}"
    if still_down:
        yield f"  links that did not recover: {join_with_and(still_down)}"


def _limit_lines(verdict: Verdict) -> Iterator[str]:
    for limit in verdict.limits:
        if limit.status == "kept":
            yield f"  limit {limit.name}: kept, {limit.reason}"
        else:
            yield f"  limit {limit.name}: {limit.status}"  # The reason follows below the verdict.

    if verdict.expected.limits_only:
        yield "  The limits decide the verdict. Links that fired are shown for information."


def _verdict_line_for_scripts(verdict: Verdict) -> str:
    outcome = "as expected" if verdict.as_expected else "NOT as expected"
    line = f"verdict {verdict.verdict}, expected {verdict.expected.verdict}: {outcome}"
    if verdict.has_missing_lines:
        line += "; LOG LINES ARE MISSING"
    return line


def _reason_lines(verdict: Verdict) -> Iterator[str]:
    """Yield the warnings, after those reasons that the lines on the links have not given."""
    link_reasons = {
        f"link {link.link} ({link.title}) fired: {link.reason}" for link in verdict.links
    }
    for reason in verdict.reasons:
        if reason not in link_reasons:
            yield f"  {reason}"
    for warning in verdict.warnings:
        yield f"  warning: {warning}"
