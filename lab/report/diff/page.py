"""Shows the whole comparison of two runs: as text, and as a page with both runs in each chart.

`terminal` makes the shorter text that fits on one screen.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from lab.core import screen
from lab.report.diff.confounders import find_confounders
from lab.report.diff.rows import DiffRow
from lab.report.diff.sides import (
    AlignedRun,
    build_overviews,
    common_axis,
    common_incident_axis,
    overlay_charts,
)
from lab.report.diff.tables import build_diff_tables, changed_settings
from lab.report.folder import name_run
from lab.report.link_titles import link_titles
from lab.report.panels import SUBJECTS, split_off_zero_panels
from lab.report.run import chain
from lab.report.run.sentence import summarize_run
from lab.report.template import render_template

SINGLE_RUN_CAVEAT = (
    "One run of each: a difference may be chance. "
    "Times are in seconds, relative to the event on which the runs are aligned."
)

CELL_CHARACTERS_MAX = 44
"""A text cell is cut here, so that the table fits 140 columns. The page has the full text."""


def format_diff_text(first: AlignedRun, second: AlignedRun) -> list[str]:
    """Return the lines of all tables, whose columns are aligned with each other."""
    tables = build_diff_tables(first, second)
    all_rows = [row for table in tables for row in table.rows]
    widths = _column_widths(all_rows, first.label, second.label)

    lines = [first.introduction, second.introduction]
    for table in tables:
        head = DiffRow("", first.label, second.label, table.change)
        lines += ["", table.title, _format_text_row(head, widths)]
        for row in table.rows:
            what = screen.shorten(row.what, CELL_CHARACTERS_MAX)
            short_row = row.shortened(CELL_CHARACTERS_MAX)._replace(what=what)
            lines.append(_format_text_row(short_row, widths))
    return [*lines, "", SINGLE_RUN_CAVEAT]


def _column_widths(rows: Sequence[DiffRow], first_label: str, second_label: str) -> list[int]:
    longest = [max(map(len, column)) for column in zip(*rows, strict=True)]
    what, first, second, change = (min(length, CELL_CHARACTERS_MAX) for length in longest)

    # The labels head their columns, and are never cut.
    return [what, max(first, len(first_label)), max(second, len(second_label)), change]


def _format_text_row(row: DiffRow, widths: Sequence[int]) -> str:
    cells = [text.ljust(width) for text, width in zip(row, widths, strict=True)]
    return "  " + "  ".join(cells).rstrip()


def render_diff_page(first: AlignedRun, second: AlignedRun) -> str:
    """Return the page as HTML. The same runs give the same bytes."""
    sides = (first, second)
    axis = common_axis(sides)
    incident = common_incident_axis(sides)
    focus = None if incident == axis else axis.period_geometry(incident.begin_s, incident.end_s)

    if first.clock.event == second.clock.event:
        axis_label = first.clock.axis_label
    else:
        axis_label = "seconds from each run's zero"

    overlays = overlay_charts(sides)
    legends = {panel.id: legend for panel, legend in overlays}
    all_panels = [panel for panel, _ in overlays]
    panels, zero_sentences = split_off_zero_panels(all_panels, axis.begin_s, axis.end_s)

    shades = []
    for run in sides:
        shades += chain.shaded_periods(run.history, run.times, axis, run.origin_s)

    link_marks = []
    for link, title in link_titles([first.verdict, second.verdict]).items():
        bars = list(_link_bars(sides, link, incident))
        link_marks.append({"link": link, "title": title, "bars": bars})

    return render_template(
        "run/diff.html.j2",
        chain.chart_data(axis, axis_label, shades, panels),
        sides=[(run, summarize_run(run.history, run.verdict)) for run in sides],
        title=_title(first, second),
        changes=changed_settings(first, second),
        confounders=find_confounders(first, second),
        tables=build_diff_tables(first, second),
        marks=link_marks,
        caveat=SINGLE_RUN_CAVEAT,
        ticks=axis.ticks(),
        phases=chain.phase_spans(first.history, axis, first.origin_s),
        shades=shades,
        charts=[(panel, legends[panel.id]) for panel in panels],
        subjects=SUBJECTS,
        zero_sentences=zero_sentences,
        overviews=build_overviews(sides),
        clock=axis_label,
        focus=focus,
        focus_ruler=chain.zoomed_ruler(incident, axis),
    )


def _title(first: AlignedRun, second: AlignedRun) -> str:
    """Return a title such as "cascade, without and with kubelet-weight"."""
    first_name = name_run(first.history.header.fields)
    second_name = name_run(second.history.header.fields)

    if first_name == second_name:
        return f"Two runs of {first_name}"
    if second_name.startswith(f"{first_name} with "):
        return f"{first_name}, without and{second_name.removeprefix(first_name)}"
    return f"{first_name}, compared with {second_name}"


def _link_bars(
    sides: Sequence[AlignedRun], link: int, axis: chain.TimeAxis
) -> Iterator[dict[str, Any]]:
    """Yield a bar for each run in which the link fired. It ends at the recovery or with the run."""
    for side, run in enumerate(sides):
        result = run.verdict.link(link)
        fired_at_s = run.to_common_clock(result.fired_at_s)
        if fired_at_s is None:
            continue

        recovered_at_s = run.to_common_clock(result.recovered_at_s)
        end_s = run.axis.end_s if recovered_at_s is None else max(recovered_at_s, fired_at_s)
        yield {
            "side": side,
            "end": axis.percent_at(end_s),
            "open_end": recovered_at_s is None,
            "text": f"{run.label}: {fired_at_s:+.0f} s",
            **axis.period_geometry(fired_at_s, end_s),
        }
