"""Words the parts of a run's result for a terminal: the evidence, the limits and the reasons.

`lab.report.run.result_screen` puts them in order. Piped output has fixed lines that scripts read.
"""

import re
from collections.abc import Iterable, Iterator

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limits import LimitResult
from lab.checkers.recovery import Recovery
from lab.checkers.result import LinkResult
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.formatting import join_with_and, offset
from lab.history.history import History
from lab.report.run.extra_sentences import extra_sentences
from lab.report.run.response import action_lines, recovery_lines
from lab.report.run.sentence import summary_below_headline
from lab.report.run.shippers import shipper_text_table

_LEFT_OUT_OF_SHORT_REASON = re.compile(
    r"; .*"  # all clauses but the first
    r"|(?<=became not Ready): .*"  # the list of lost nodes
    r"|cascade-lab-"  # the prefix of a node's name
    r"|(?<=\d) \([A-Z][^)]*\)"  # the title after a link's number
)


def result_lines(history: History, verdict: Verdict) -> Iterator[str]:
    """Yield the result of a run with all details, as a text of its own without a headline."""
    yield from detail_lines(history, verdict)
    for limit in verdict.limits:
        yield limit_line_for_scripts(limit)

    yield verdict_line_for_scripts(verdict)
    yield from (f"  {reason}" for reason in reasons_besides_fired_links(verdict))
    yield from warning_lines(verdict)


def detail_lines(history: History, verdict: Verdict) -> Iterator[str]:
    """Yield the summary and all of the evidence."""
    yield from filter(None, summary_below_headline(history, verdict))
    yield from extra_sentences(verdict)
    yield from shipper_text_table(verdict.shippers)

    clock = IncidentClock.from_history(history)
    yield from link_lines(verdict, clock)
    if verdict.recovery:
        yield from recovery_lines(verdict.recovery, clock.zero_s)


def brief_subject_lines(verdict: Verdict, columns: int) -> list[str]:
    """Return the paragraphs on subjects that only some runs have, and the table of shippers."""
    lines = wrap_each(extra_sentences(verdict, with_sizing=False), columns, hang=0)

    # Split the wide table into its cells, and lay it out again for this screen.
    cells = [re.split(r" {2,}", line.strip()) for line in shipper_text_table(verdict.shippers)]
    shipper_table = screen.table(cells, "  ", columns)
    return [*lines, "", *shipper_table] if shipper_table else lines


def brief_recovery_lines(verdict: Verdict, clock: IncidentClock, columns: int) -> list[str]:
    """Return a line for each of an operator's actions, and say which links recovered."""
    if not verdict.recovery:
        return []
    whole_lines = action_lines(verdict.recovery, clock.zero_s)
    actions = [screen.shorten(line, columns) for line in whole_lines]
    return actions + wrap_each(_recovered_links_lines(verdict.recovery), columns)


def wrap_each(texts: Iterable[str], columns: int, hang: int = 2) -> list[str]:
    """Return the lines of all texts, each wrapped by itself."""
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


def short_reason(link: LinkResult) -> str:
    """Return the first clause of the reason why a link fired."""
    return _LEFT_OUT_OF_SHORT_REASON.sub("", link.reason)


def brief_link_lines(verdict: Verdict, clock: IncidentClock, columns: int) -> Iterator[str]:
    """Yield a row for each link that fired, and then the other links grouped by status."""
    rows = []
    for link in verdict.links:
        if link.fired_at_s is not None:
            when = offset(link.fired_at_s - clock.zero_s).rjust(6)
            rows.append((f"link {link.link:<3}{link.title}", when, short_reason(link)))
    if rows:
        yield f"A link is one step of the failure. {clock.note}"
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


def limit_line_for_scripts(limit: LimitResult) -> str:
    """Return `limit NAME: STATUS`. Only a limit that was kept has its reason on this line."""
    line = f"  limit {limit.name}: {limit.status}"
    return f"{line}, {limit.reason}" if limit.status == "kept" else line


def verdict_line_for_scripts(verdict: Verdict) -> str:
    """Return a line such as `verdict held, expected held: as expected`."""
    line = f"verdict {verdict.verdict}, expected {verdict.expected.verdict}: {verdict.comparison}"
    if verdict.has_missing_lines:
        line += "; LOG LINES ARE MISSING"
    return line


def reasons_besides_fired_links(verdict: Verdict) -> list[str]:
    """Return those reasons that the lines on the links do not give."""
    link_reasons = {
        f"link {link.link} ({link.title}) fired: {link.reason}" for link in verdict.links
    }
    return [reason for reason in verdict.reasons if reason not in link_reasons]


def warning_lines(verdict: Verdict) -> list[str]:
    """Return a line for each of the verdict's warnings."""
    return [f"  warning: {warning}" for warning in verdict.warnings]
