"""Renders the page of a shipper test, finished or in progress.

The page has the scorecard, and a chart for each scenario with its written and arrived lines.
"""

import itertools
import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple
from zlib import crc32

from lab.core.formatting import format_minutes_seconds
from lab.history.history import History, Sample
from lab.report.panels import NODE_COLOURS, ChartLine, Panel
from lab.report.run.chain import TimeAxis, chart_data
from lab.report.run.shippers import DEPLOYMENT_NOTE_HEADINGS
from lab.shippers.results import LinesSample, PlannedScenario, ShipperTest
from lab.shippers.scorecard import wording
from lab.shippers.scorecard.history import shipper_test_of
from lab.shippers.scorecard.judge import judge_shipper_test
from lab.shippers.scorecard.next_steps import fix_commands
from lab.shippers.scorecard.verdicts import Scorecard, ShipperVerdict
from lab.shippers.template import render_template

TIME_AXIS_LABEL = "seconds since the first line"
LIVE_AXIS_STEP_S = 120
"""The axis of a running test grows in steps, because each change rebuilds the browser's page."""
CHART_HEIGHT_PX = 150


class TableCell(NamedTuple):
    """Holds one shipper's result in one scenario. `state` is the cell's CSS class."""

    state: str
    text: str
    detail: str = ""


class TableRow(NamedTuple):
    """Holds a scenario, the address of its chart if it has one, and a cell for each shipper."""

    scenario: PlannedScenario
    link: str
    cells: list[TableCell]


class _ScenarioChart(NamedTuple):
    """Holds a scenario's chart. Its `marks` label the faults on the time axis."""

    panel: Panel
    legend: list[dict[str, str]]
    marks: list[dict[str, Any]]


def render_scorecard_page(test: ShipperTest, card: Scorecard, folder: Path) -> str:
    """Return the report of the finished test in `folder`. The same test gives the same bytes."""
    return render_template(
        "scorecard.html.j2",
        live=None,
        rows=scorecard_rows(test, card.shippers),
        fix_commands=fix_commands(test.plan, card, folder),
        **_shared_context(test, card, _time_axis(test)),
    )


def render_live_scorecard(history: History, label: str, version: str | None) -> tuple[str, str]:
    """Return the page of a test in progress, and the parts that a browser replaces in place.

    `label` is shown beside the title, and `version` tells the page's script which state it has.
    A replay has no version, and does not poll.
    """
    test = shipper_test_of(history)
    card = judge_shipper_test(test)
    axis = _time_axis(test, step_s=LIVE_AXIS_STEP_S)
    context = _shared_context(test, card, axis)

    # The browser rebuilds the whole page when this checksum changes.
    panel_ids = [_panel_id(test, scenario) for scenario in _begun_scenarios(test)]
    layout = (test.plan.started_utc, axis, panel_ids)
    context["live"] = {"label": label, "version": version, "layout": crc32(repr(layout).encode())}
    context["rows"] = scorecard_rows(test, card.shippers, is_live=True)

    page = render_template("scorecard.html.j2", **context)
    return page, render_template("scorecard_live_parts.html.j2", **context)


def _shared_context(test: ShipperTest, card: Scorecard, axis: TimeAxis) -> dict[str, Any]:
    charts = [_chart(test, scenario, axis) for scenario in _begun_scenarios(test)]

    # The ruler is the time axis above the charts, on which each round is a phase.
    rounds = _round_spans(test, axis)
    return {
        "test": test,
        "card": card,
        "wording": wording,
        "elapsed": format_minutes_seconds(test.end_s),
        "ruler": {"clock": TIME_AXIS_LABEL, "shades": [], "ticks": axis.ticks(), "phases": rounds},
        "charts": charts,
        "chart_data": _script_data(charts, axis),
        "note_headings": {"untested": "Not tested", **DEPLOYMENT_NOTE_HEADINGS},
    }


def _begun_scenarios(test: ShipperTest) -> list[PlannedScenario]:
    return [scenario for scenario in test.plan.scenarios if scenario.name in test.lines]


def _script_data(charts: Sequence[_ScenarioChart], axis: TimeAxis) -> dict[str, Any]:
    """Return the JSON from which the page's script draws the charts."""
    drawing = chart_data(axis, TIME_AXIS_LABEL, shaded=[], charts=[chart.panel for chart in charts])
    for chart, drawn_panel in zip(charts, drawing["panels"], strict=True):
        drawn_panel.update(height=CHART_HEIGHT_PX, marks=chart.marks)
    return drawing


def _time_axis(test: ShipperTest, step_s: int | None = None) -> TimeAxis:
    """Return an axis over all samples. Its length is rounded up to a multiple of `step_s`."""
    begin_s = min((samples[0].at_s for samples in test.lines.values()), default=0.0)
    end_s = max((samples[-1].at_s for samples in test.lines.values()), default=0.0)

    length_s = max(end_s - begin_s, 1.0)
    if step_s is not None:
        length_s = step_s * math.ceil(length_s / step_s)
    return TimeAxis(begin_s, end_s=begin_s + length_s, origin_s=begin_s)


def _round_spans(test: ShipperTest, axis: TimeAxis) -> list[dict[str, Any]]:
    """Return the place on the axis of each round, which is a set of scenarios that run together."""
    times_by_round: dict[int, list[float]] = {}
    for scenario in test.plan.scenarios:
        samples = test.lines.get(scenario.name)
        if samples:
            times_s = times_by_round.setdefault(scenario.round, [])
            times_s += [samples[0].at_s, samples[-1].at_s]

    return [
        {"name": f"round {number}", **axis.period_geometry(min(times_s), max(times_s))}
        for number, times_s in sorted(times_by_round.items())
    ]


def _chart(test: ShipperTest, scenario: PlannedScenario, axis: TimeAxis) -> _ScenarioChart:
    samples = test.lines[scenario.name]

    series = []
    for shipper, tone in zip(test.plan.shippers, itertools.cycle(NODE_COLOURS)):
        arrived = [Sample(sample.at_s, sample.arrived.get(shipper.name)) for sample in samples]
        series.append(ChartLine(shipper.name, tone, points=arrived))
    written = [Sample(sample.at_s, sample.written) for sample in samples]
    series.append(ChartLine("written", tone="ink", points=written, style="dash"))

    note = f"{scenario.title}." if scenario.title else ""
    panel = Panel(_panel_id(test, scenario), scenario.name, unit="lines", lines=series, note=note)
    legend = [_legend_row(line) for line in series]
    return _ScenarioChart(panel, legend, _chart_marks(test, scenario.name, axis))


def _panel_id(test: ShipperTest, scenario: PlannedScenario) -> str:
    return f"scenario-{test.plan.scenarios.index(scenario)}"


def _legend_row(line: ChartLine) -> dict[str, str]:
    latest = line.points[-1].value or 0
    return {"label": line.label, "tone": line.tone, "style": line.style, "latest": f"{latest:,.0f}"}


def _chart_marks(test: ShipperTest, scenario: str, axis: TimeAxis) -> list[dict[str, Any]]:
    marks = []
    for mark in test.marks_of(scenario):
        until_s = mark.until_s
        if not until_s:
            # A period that has not ended lasts until the latest event. A moment has no length.
            until_s = test.end_s if mark.lasts else mark.at_s
        marks.append({"label": mark.label, **axis.period_geometry(mark.at_s, until_s)})
    return marks


def scorecard_rows(
    test: ShipperTest,
    shippers: Sequence[ShipperVerdict],
    *,
    is_live: bool = False,
    charts_page: str = "",
) -> list[TableRow]:
    """Return the scorecard's table. `charts_page` is the address of another page with charts."""
    rows = []
    for index, scenario in enumerate(test.plan.scenarios):
        samples = test.lines.get(scenario.name, ())
        link = f"{charts_page}#panel-{_panel_id(test, scenario)}" if samples else ""

        cells = []
        for shipper in shippers:
            verdict = shipper.scenarios[index]  # The verdicts are in the order of the plan.
            if is_live and verdict.count is None and verdict.outcome != "skipped":
                cells.append(_progress_cell(shipper.name, samples))
            else:
                text = wording.short_result(verdict)
                cells.append(TableCell(verdict.outcome, text, wording.cell_detail(verdict)))
        rows.append(TableRow(scenario, link, cells))
    return rows


def _progress_cell(shipper: str, samples: Sequence[LinesSample]) -> TableCell:
    if not samples:
        return TableCell("waiting", "not started")
    latest = samples[-1]
    return TableCell("running", f"{latest.arrived.get(shipper, 0):,} of {latest.written:,} arrived")
