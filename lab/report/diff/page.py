"""Compares two runs as text tables, and as a page with both runs in each chart."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from lab.checkers.requests import PHASES
from lab.checkers.result import LinkResult
from lab.core import screen
from lab.core.formatting import NBSP, number
from lab.history.event_fields import COUNT_FIELDS
from lab.report.chain_figures import INCIDENT_FIGURES_WITH_LATENCIES
from lab.report.diff.failovers import compare_failovers
from lab.report.diff.machines import FACT_TITLES, compare_machines
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.diff.sides import AlignedRun, build_overviews, common_axis, common_incident_axis, overlay_charts
from lab.report.key_figures import KeyFigures
from lab.report.panels import SUBJECTS, split_off_zero_panels
from lab.report.run import chain
from lab.report.run.sentence import summarize_run
from lab.report.run.tables import format_peak, settings_by_group
from lab.report.template import render_template

SINGLE_RUN_CAVEAT = (
    "One run of each: a difference may be chance. Times are in seconds, relative to the event on which the runs are aligned."
)
"""This note is shown with every comparison."""

_IGNORED_SETTINGS = ("started_utc", "command", "seed", "title", "hypothesis")
"""These settings always differ and explain nothing. Nested ones with such a name, such as a shipper's command, are compared."""

_DUPLICATE_SETTINGS_PREFIX = "settings.workload."
"""Settings with this prefix repeat the experiment's."""

CELL_CHARACTERS_MAX = 44
"""A text cell is cut at this many characters, so that the table fits 140 columns. The page has the full text."""
SETTINGS_TITLE = "Settings that differ"
LOG_LINES_TITLE = "Log lines"
REQUESTS_TITLE = "Users' requests"


def build_diff_tables(first: AlignedRun, second: AlignedRun) -> list[DiffTable]:
    """Return all tables that have rows."""

    def rows(cells_of: Callable[[AlignedRun], Mapping[str, str]], missing: str = "-") -> list[DiffRow]:
        a, b = cells_of(first), cells_of(second)
        return [DiffRow(name, a.get(name, missing), b.get(name, missing)) for name in {**a, **b}]

    every = [
        compare_machines(first, second),
        DiffTable(SETTINGS_TITLE, [row for row in rows(_setting_cells) if row.differs]),
        DiffTable("Verdict", rows(_verdict_cells)),
        DiffTable("Limits", rows(lambda run: {limit.name: limit.summary for limit in run.verdict.limits}, "not set")),
        compare_failovers(first, second),
        *_link_tables(first, second),
        DiffTable("Figures of the cascade", rows(_incident_figure_cells)),
        DiffTable(LOG_LINES_TITLE, rows(_log_count_cells)),
        DiffTable(REQUESTS_TITLE, [row for row in rows(_request_cells) if (row.first, row.second) != ("-", "-")]),
    ]
    return [table for table in every if table.rows]


def format_diff_text(first: AlignedRun, second: AlignedRun) -> list[str]:
    """Format the comparison as text."""
    output = [f"{run.label}: {run.name}, aligned on {run.clock.event}" for run in (first, second)]
    every = build_diff_tables(first, second)
    rows = [row for table in every for row in table.rows]
    widths = [min(max(map(len, column)), CELL_CHARACTERS_MAX) for column in zip(*rows, strict=True)]
    widths[1], widths[2] = max(widths[1], len(first.label)), max(widths[2], len(second.label))
    for table in every:
        cut = [row._replace(what=screen.shorten(row.what, CELL_CHARACTERS_MAX)).shortened(CELL_CHARACTERS_MAX) for row in table.rows]
        output += ["", table.title, *(_format_text_row(row, widths) for row in [["", first.label, second.label, table.change], *cut])]
    return [*output, "", SINGLE_RUN_CAVEAT]


def render_diff_page(first: AlignedRun, second: AlignedRun) -> str:
    """Render the page deterministically."""
    sides = (first, second)
    time, focus = common_axis(sides), common_incident_axis(sides)
    overlaid = overlay_charts(sides)
    charts, zero_sentences = split_off_zero_panels((panel for panel, _ in overlaid), time.begin_s, time.end_s)
    legends = {panel.id: rows for panel, rows in overlaid}
    clock = first.clock.axis_label if first.clock.event == second.clock.event else "seconds from each run's zero"
    shades = [shade for run in sides for shade in chain.shaded_periods(run.history, run.times, time, run.origin_s)]
    return render_template(
        "diff.html.j2",
        chain.chart_data(time, clock, shades, charts),
        sides=[(run, summarize_run(run.history, run.verdict)) for run in sides],
        tables=build_diff_tables(first, second),
        marks=[
            {"link": link.link, "title": link.title, "bars": list(_link_timeline_bars(sides, link.link, focus))}
            for link in first.verdict.links
        ],
        caveat=SINGLE_RUN_CAVEAT,
        ticks=time.ticks(),
        phases=chain.phase_spans(first.history, time, first.origin_s),
        shades=shades,
        charts=[(panel, legends[panel.id]) for panel in charts],
        subjects=SUBJECTS,
        zero_sentences=zero_sentences,
        overviews=build_overviews(sides),
        clock=clock,
        focus=None if focus == time else time.period_geometry(focus.begin_s, focus.end_s),
        focus_ruler=chain.zoomed_ruler(focus, time),
    )


def _format_text_row(cells: Sequence[str], widths: Sequence[int]) -> str:
    return "  " + "  ".join(text.ljust(width) for text, width in zip(cells, widths, strict=True)).rstrip()


def _setting_cells(run: AlignedRun) -> dict[str, str]:
    groups = settings_by_group(run.history)
    every = {f"{group}.{name}": value for group, rows in groups for name, value in rows if name not in _IGNORED_SETTINGS}
    for fact in FACT_TITLES:  # The machines have their own table.
        every.pop(f"host.{fact}", None)
    return {name: value for name, value in every.items() if not name.startswith(_DUPLICATE_SETTINGS_PREFIX)}


def _verdict_cells(run: AlignedRun) -> dict[str, str]:
    calmed = {True: "no", False: "yes", None: "unknown"}[run.verdict.metastable.verdict]
    return {"verdict": run.verdict.verdict, "as expected": "yes" if run.verdict.as_expected else "no", "calmed down": calmed}


def _link_tables(first: AlignedRun, second: AlignedRun) -> Iterator[DiffTable]:
    fired, peaks, back = [], [], []
    for a in first.verdict.links:
        b, title = second.verdict.link(a.link), f"{a.link:>2} {a.title}"
        fired.append(
            _time_difference_row(title, first.to_common_clock(a.fired_at_s), second.to_common_clock(b.fired_at_s), (a.status, b.status))
        )
        if (a.peak, b.peak) != (None, None):
            peaks.append(DiffRow(title, _peak_cell(a), _peak_cell(b), f"x {b.peak / a.peak:.2g}" if a.peak and b.peak else ""))
        if "fired" in (a.status, b.status):
            never = ["not before the run ended" if result.status == "fired" else "-" for result in (a, b)]
            back.append(
                _time_difference_row(title, first.to_common_clock(a.recovered_at_s), second.to_common_clock(b.recovered_at_s), never)
            )
    yield DiffTable("Links: when they fired", fired, "B less A")
    yield DiffTable("Links: peak", peaks, "B over A")
    yield DiffTable("Links: back in the steady range", back, "B less A")


def _time_difference_row(title: str, a_s: float | None, b_s: float | None, otherwise: Sequence[str]) -> DiffRow:
    a, b = (text if at_s is None else f"{at_s:+.1f} s" for at_s, text in zip((a_s, b_s), otherwise, strict=True))
    return DiffRow(title, a, b, "" if a_s is None or b_s is None else f"{b_s - a_s:+.1f} s")


def _peak_cell(result: LinkResult) -> str:
    """Return the peak, or the reason if the link fired on another condition while its measure stayed in the steady range."""
    by_another = result.status == "fired" and result.steady is not None and (result.peak or 0) <= result.steady.high
    return result.reason if by_another else format_peak(result)


def _incident_figure_cells(run: AlignedRun) -> dict[str, str]:
    figures = KeyFigures.from_verdict(run.verdict)
    cells = {figure.title: number(figure.of(run.verdict), figure.unit) for figure in INCIDENT_FIGURES_WITH_LATENCIES}
    if figures.vault_outage_s is not None:
        cells["Vault's outage"] = f"{figures.vault_outage_s:.0f}{NBSP}s"
    counts = {"users' requests": (figures.requests_failed, figures.requests), "deploys": (figures.deploys_failed, figures.deploys)}
    return cells | {f"{name} that failed": f"{failed:,} of {total:,}" for name, (failed, total) in counts.items() if total}


def _log_count_cells(run: AlignedRun) -> dict[str, str]:
    return {name.replace("_", " "): f"{getattr(run.verdict.logs, name):,}" for name in COUNT_FIELDS["accounting"] if run.verdict.logs}


def _request_cells(run: AlignedRun) -> dict[str, str]:
    cells = {}
    for name, when in PHASES.items():
        users = run.verdict.requests.users.get(name) if run.verdict.requests else None
        cells[f"failed {when}"] = f"{users.failed:,} of {users.n:,}" if users else "-"
        cells[f"p99 {when}"] = number(users.latency_ms_p99, "answer ms") if users else "-"
    return cells


def _link_timeline_bars(sides: Sequence[AlignedRun], link: int, time: chain.TimeAxis) -> Iterator[dict[str, Any]]:
    """Yield when the link fired and recovered in each run."""
    for place, run in enumerate(sides):
        result = run.verdict.link(link)
        at_s, back_s = run.to_common_clock(result.fired_at_s), run.to_common_clock(result.recovered_at_s)
        if at_s is not None:
            until_s = run.axis.end_s if back_s is None else max(back_s, at_s)
            text = f"{run.label}: {at_s:+.0f} s"
            yield {
                "side": place,
                "end": time.percent_at(until_s),
                "open_end": back_s is None,
                "text": text,
                **time.period_geometry(at_s, until_s),
            }
