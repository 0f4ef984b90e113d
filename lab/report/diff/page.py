"""Compares two runs, as text tables and as a page with both runs in each chart."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from lab.checkers.requests import PHASES
from lab.checkers.result import LinkResult
from lab.core.formatting import number
from lab.history.event_fields import COUNT_FIELDS
from lab.report.chain_figures import INCIDENT_FIGURES_WITH_LATENCIES
from lab.report.diff.sides import Side, common_axis, overlay_charts
from lab.report.run import chain
from lab.report.run.page import settings_by_group
from lab.report.run.sentence import summarize_run
from lab.report.template import fill

CAVEAT = "One run of each: a difference may be chance. Times are in seconds, relative to the event on which the runs are aligned."
"""This note is shown with every comparison."""

_IGNORED_SETTINGS = ("started_utc", "command", "seed", "title", "hypothesis")
"""These settings always differ and explain nothing."""

_DUPLICATE_SETTINGS_PREFIX = "settings.workload."
"""Settings with this prefix repeat the experiment's."""

CELL_MAX = 44
"""A text cell is cut at this many characters, so that the table fits 140 columns. The page has the full text."""


class DiffRow(NamedTuple):
    """A row has a name, both values, and their difference if that is meaningful."""

    what: str
    first: str
    second: str
    change: str = ""


@dataclass(frozen=True, slots=True)
class Table:
    """A table has a title and rows. `change` is the heading of the last column."""

    title: str
    rows: Sequence[DiffRow]
    change: str = ""


def tables(first: Side, second: Side) -> list[Table]:
    """Return all tables that have rows."""

    def rows(cells_of: Callable[[Side], Mapping[str, str]], missing: str = "-") -> list[DiffRow]:
        a, b = cells_of(first), cells_of(second)
        return [DiffRow(name, a.get(name, missing), b.get(name, missing)) for name in {**a, **b}]

    every = [
        Table("Settings that differ", [row for row in rows(_settings) if row.first != row.second]),
        Table("Verdict", rows(_verdict)),
        Table("Limits", rows(lambda run: {limit.name: limit.summary for limit in run.verdict.limits}, "not set")),
        *_links(first, second),
        Table("Figures of the cascade", rows(_claims)),
        Table("Log lines", rows(_logs)),
        Table("Users' requests", [row for row in rows(_requests) if (row.first, row.second) != ("-", "-")]),
    ]
    return [table for table in every if table.rows]


def lines(first: Side, second: Side) -> list[str]:
    """Format the comparison as text."""
    output = [f"{run.label}: {run.name}, aligned on {run.aligned_on}" for run in (first, second)]
    every = tables(first, second)
    rows = [row for table in every for row in table.rows]
    widths = [min(max(map(len, column)), CELL_MAX) for column in zip(*rows, strict=True)]
    widths[1], widths[2] = max(widths[1], len(first.label)), max(widths[2], len(second.label))
    for table in every:
        cut = [[text if len(text) <= CELL_MAX else text[: CELL_MAX - 4] + " ..." for text in row] for row in table.rows]
        output += ["", table.title, *(_line(row, widths) for row in [["", first.label, second.label, table.change], *cut])]
    return [*output, "", CAVEAT]


def render(first: Side, second: Side) -> str:
    """Render the page deterministically."""
    sides = (first, second)
    time = common_axis(sides)
    charts = overlay_charts(sides)
    shades = [shade for run in sides for shade in chain.shaded_periods(run.history, run.times, time, run.origin_s)]
    return fill(
        "diff.html.j2",
        chain.chart_data(time, "seconds from the release", shades, (panel for panel, _ in charts)),
        sides=[(run, summarize_run(run.history, run.verdict)) for run in sides],
        tables=tables(first, second),
        marks=[{"link": link.link, "title": link.title, "bars": list(_bars(sides, link.link, time))} for link in first.verdict.links],
        caveat=CAVEAT,
        ticks=time.ticks(),
        phases=chain.phases(first.history, time, first.origin_s),
        shades=shades,
        charts=charts,
    )


def _line(cells: Sequence[str], widths: Sequence[int]) -> str:
    return "  " + "  ".join(text.ljust(width) for text, width in zip(cells, widths, strict=True)).rstrip()


def _settings(run: Side) -> dict[str, str]:
    every = {f"{group}.{name}": value for group, rows in settings_by_group(run.history) for name, value in rows}
    return {
        name: value
        for name, value in every.items()
        if not name.endswith(_IGNORED_SETTINGS) and not name.startswith(_DUPLICATE_SETTINGS_PREFIX)
    }


def _verdict(run: Side) -> dict[str, str]:
    calmed = {True: "no", False: "yes", None: "unknown"}[run.verdict.metastable.verdict]
    return {"verdict": run.verdict.verdict, "as expected": "yes" if run.verdict.as_expected else "no", "calmed down": calmed}


def _links(first: Side, second: Side) -> Iterator[Table]:
    fired, peaks, back = [], [], []
    for a in first.verdict.links:
        b, title = second.verdict.link(a.link), f"{a.link:>2} {a.title}"
        fired.append(_moments(title, first.moved(a.fired_at_s), second.moved(b.fired_at_s), (a.status, b.status)))
        if (a.peak, b.peak) != (None, None):
            peaks.append(DiffRow(title, _peak_of(a), _peak_of(b), f"x {b.peak / a.peak:.2g}" if a.peak and b.peak else ""))
        if "fired" in (a.status, b.status):
            never = ["not before the run ended" if result.status == "fired" else "-" for result in (a, b)]
            back.append(_moments(title, first.moved(a.recovered_at_s), second.moved(b.recovered_at_s), never))
    yield Table("Links: when they fired", fired, "B less A")
    yield Table("Links: peak", peaks, "B over A")
    yield Table("Links: back in the steady range", back, "B less A")


def _moments(title: str, a_s: float | None, b_s: float | None, otherwise: Sequence[str]) -> DiffRow:
    a, b = (text if at_s is None else f"{at_s:+.1f} s" for at_s, text in zip((a_s, b_s), otherwise, strict=True))
    return DiffRow(title, a, b, "" if a_s is None or b_s is None else f"{b_s - a_s:+.1f} s")


def _peak_of(result: LinkResult) -> str:
    """Return the peak, or the reason if the link fired on another condition while its measure stayed in the steady range."""
    by_another = result.status == "fired" and result.steady is not None and (result.peak or 0) <= result.steady.high
    return result.reason if by_another else number(result.peak, result.unit)


def _claims(run: Side) -> dict[str, str]:
    return {figure.title: number(figure.of(run.verdict), figure.unit) for figure in INCIDENT_FIGURES_WITH_LATENCIES}


def _logs(run: Side) -> dict[str, str]:
    return {name.replace("_", " "): f"{getattr(run.verdict.logs, name):,}" for name in COUNT_FIELDS["accounting"] if run.verdict.logs}


def _requests(run: Side) -> dict[str, str]:
    cells = {}
    for name, when in PHASES.items():
        users = run.verdict.requests.users.get(name) if run.verdict.requests else None
        cells[f"failed {when}"] = f"{users.failed:,} of {users.n:,}" if users else "-"
        cells[f"p99 {when}"] = number(users.latency_ms_p99, "answer ms") if users else "-"
    return cells


def _bars(sides: Sequence[Side], link: int, time: chain.TimeAxis) -> Iterator[dict[str, Any]]:
    """Yield when the link fired and recovered in each run."""
    for place, run in enumerate(sides):
        result = run.verdict.link(link)
        at_s, back_s = run.moved(result.fired_at_s), run.moved(result.recovered_at_s)
        if at_s is not None:
            until_s = run.axis.end_s if back_s is None else max(back_s, at_s)
            text = f"{run.label}: {at_s:+.0f} s"
            yield {"side": place, "end": time.at(until_s), "open_end": back_s is None, "text": text, **time.span(at_s, until_s)}
