"""Renders the page of a shipper test, finished or in progress.

The page has the scorecard, and a chart for each scenario with its written and arrived lines.
"""

import itertools
import math
import zlib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.core.formatting import format_minutes_seconds
from lab.history.history import History, Sample
from lab.logs.deployment import DEPLOYMENT_NOTE_HEADINGS
from lab.report.panels import NODE_COLOURS, ChartLine, Panel
from lab.report.run import chain
from lab.shippers.results import LinesSample, PlannedScenario, ShipperTest
from lab.shippers.scorecard import wording
from lab.shippers.scorecard.history import shipper_test_of
from lab.shippers.scorecard.judge import (
    ScenarioVerdict,
    Scorecard,
    ShipperVerdict,
    judge_shipper_test,
)
from lab.shippers.template import render_template

TIME_AXIS_LABEL = "seconds since the first line"
LIVE_AXIS_STEP_S = 120
"""The axis of a running test grows in steps, because each change rebuilds the browser's page."""
CHART_HEIGHT_PX = 150


def render_scorecard_page(test: ShipperTest, card: Scorecard, folder: Path) -> str:
    """Return the report of the finished test in `folder`. The same test gives the same bytes."""
    fix_commands = wording.fix_commands(test.plan, card, folder)
    page, _ = _render(test, card, None, fix_commands)
    return page


def render_live_scorecard(history: History, label: str, version: str) -> tuple[str, str]:
    """Return the page of a test in progress, and the parts that a browser replaces in place."""
    test = shipper_test_of(history)
    return _render(test, judge_shipper_test(test), {"label": label, "version": version}, {})


def _render(
    test: ShipperTest, card: Scorecard, live: dict[str, Any] | None, fix_commands: Mapping[str, str]
) -> tuple[str, str]:
    """Return the page, and the parts that a browser replaces while the test runs.

    `live` has the label and version of a running test. If it is None, the parts are empty.
    """
    is_live = live is not None
    axis = _time_axis(test, is_live=is_live)
    scenarios = [scenario for scenario in test.plan.scenarios if scenario.name in test.lines]
    panels = [_scenario_panel(test, scenario) for scenario in scenarios]

    chart_data = chain.chart_data(axis, TIME_AXIS_LABEL, [], panels)
    charts = []
    for scenario, panel, chart in zip(scenarios, panels, chart_data["panels"], strict=True):
        marks = _chart_marks(test, scenario.name, axis)
        chart.update(height=CHART_HEIGHT_PX, marks=marks)
        charts.append((panel, [_legend_row(line) for line in panel.lines], marks))

    if live:
        # The browser rebuilds the whole page when this checksum changes.
        layout = (test.plan.started_utc, axis, [panel.id for panel in panels])
        live = {**live, "layout": zlib.crc32(repr(layout).encode())}

    rounds = _round_spans(test, axis)
    context = {
        "live": live,
        "test": test,
        "card": card,
        "wording": wording,
        "fix_commands": fix_commands,
        "elapsed": format_minutes_seconds(test.end_s),
        "rows": scorecard_rows(test, card.shippers, is_live=is_live),
        "ruler": {"clock": TIME_AXIS_LABEL, "shades": [], "ticks": axis.ticks(), "phases": rounds},
        "charts": charts,
        "note_headings": {"untested": "Not tested", **DEPLOYMENT_NOTE_HEADINGS},
    }
    parts = render_template("scorecard_live_parts.html.j2", None, **context) if live else ""
    return render_template("scorecard.html.j2", chart_data, **context), parts


def _time_axis(test: ShipperTest, *, is_live: bool) -> chain.TimeAxis:
    begin_s = min((samples[0].at_s for samples in test.lines.values()), default=0.0)
    end_s = max((samples[-1].at_s for samples in test.lines.values()), default=0.0)

    length_s = max(end_s - begin_s, 1.0)
    if is_live:
        length_s = LIVE_AXIS_STEP_S * math.ceil(length_s / LIVE_AXIS_STEP_S)
    return chain.TimeAxis(begin_s, begin_s + length_s, begin_s)


def _round_spans(test: ShipperTest, axis: chain.TimeAxis) -> list[dict[str, Any]]:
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


def _scenario_panel(test: ShipperTest, scenario: PlannedScenario) -> Panel:
    samples = test.lines[scenario.name]

    lines = []
    for shipper, tone in zip(test.plan.shippers, itertools.cycle(NODE_COLOURS)):
        arrived = [Sample(sample.at_s, sample.arrived.get(shipper.name)) for sample in samples]
        lines.append(ChartLine(shipper.name, tone, arrived))
    written = [Sample(sample.at_s, sample.written) for sample in samples]
    lines.append(ChartLine("written", "ink", written, "dash"))

    place = test.plan.scenarios.index(scenario)
    caption = f"{scenario.title}." if scenario.title else ""
    return Panel(f"scenario-{place}", scenario.name, "lines", lines, caption)


def _legend_row(line: ChartLine) -> dict[str, str]:
    latest = line.points[-1].value or 0
    return {"label": line.label, "tone": line.tone, "style": line.style, "latest": f"{latest:,.0f}"}


def _chart_marks(test: ShipperTest, scenario: str, axis: chain.TimeAxis) -> list[dict[str, Any]]:
    marks = []
    for mark in test.marks:
        if scenario not in mark.scenarios:
            continue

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
) -> list[dict[str, Any]]:
    """Return a table row for each scenario, with a cell for each shipper.

    `charts_page` is the address of the page with the scenarios' charts, if that is another page.
    """
    rows = []
    for place, scenario in enumerate(test.plan.scenarios):
        link = f"{charts_page}#panel-scenario-{place}" if scenario.name in test.lines else ""
        samples = test.lines.get(scenario.name, ())
        cells = [
            _cell(shipper.name, shipper.scenarios[place], samples, is_live=is_live)
            for shipper in shippers
        ]
        rows.append({"scenario": scenario, "link": link, "cells": cells})
    return rows


def _cell(
    shipper: str, verdict: ScenarioVerdict, samples: Sequence[LinesSample], *, is_live: bool
) -> dict[str, str]:
    is_pending = is_live and verdict.count is None and verdict.outcome != "skipped"
    if not is_pending:
        text = wording.short_result(verdict)
        detail = wording.cell_detail(verdict)
        return {"shipper": shipper, "state": verdict.outcome, "text": text, "detail": detail}

    if not samples:
        return {"shipper": shipper, "state": "waiting", "text": "not started", "detail": ""}

    latest = samples[-1]
    progress = f"{latest.arrived.get(shipper, 0):,} of {latest.written:,} arrived"
    return {"shipper": shipper, "state": "running", "text": progress, "detail": ""}
