"""Renders the page of a shipper test, finished or in progress."""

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
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict, judge_shipper_test
from lab.shippers.template import render_template

TIME_AXIS_LABEL = "seconds since the first line"
LIVE_AXIS_STEP_S = 120
"""The time axis of a test in progress grows in steps, because each step makes the browser rebuild the page."""
CHART_HEIGHT_PX = 150


def render_scorecard_page(test: ShipperTest, card: Scorecard, folder: Path) -> str:
    """Render the report of the finished test in `folder` deterministically."""
    return _render(test, card, None, wording.fix_commands(test.plan, card, folder))[0]


def render_live_scorecard(history: History, label: str, version: str) -> tuple[str, str]:
    """Return the page of a test in progress, and the parts of it that a browser replaces in place."""
    test = shipper_test_of(history)
    return _render(test, judge_shipper_test(test), {"label": label, "version": version}, {})


def _render(test: ShipperTest, card: Scorecard, live: dict[str, Any] | None, fix_commands: Mapping[str, str]) -> tuple[str, str]:
    time = _time_axis(test, is_live=live is not None)
    scenarios = [scenario for scenario in test.plan.scenarios if scenario.name in test.lines]
    panels = [_scenario_panel(test, scenario) for scenario in scenarios]
    chart_data = chain.chart_data(time, TIME_AXIS_LABEL, [], panels)
    for chart, scenario in zip(chart_data["panels"], scenarios, strict=True):
        chart |= {"height": CHART_HEIGHT_PX, "marks": _chart_marks(test, scenario.name, time)}
    context = {
        "live": live and {**live, "layout": zlib.crc32(repr((test.plan.started_utc, time, [panel.id for panel in panels])).encode())},
        "test": test,
        "card": card,
        "wording": wording,
        "fix_commands": fix_commands,
        "elapsed": format_minutes_seconds(test.end_s),
        "rows": scorecard_rows(test, card.shippers, is_live=live is not None),
        "ruler": {"clock": TIME_AXIS_LABEL, "shades": [], "ticks": time.ticks(), "phases": _round_spans(test, time)},
        "charts": [(panel, _legend_rows(panel), chart["marks"]) for panel, chart in zip(panels, chart_data["panels"], strict=True)],
        "note_headings": {"untested": "Not tested", **DEPLOYMENT_NOTE_HEADINGS},
    }
    parts = render_template("scorecard_live_parts.html.j2", None, **context) if live else ""
    return render_template("scorecard.html.j2", chart_data, **context), parts


def _time_axis(test: ShipperTest, *, is_live: bool) -> chain.TimeAxis:
    begin_s = min((samples[0].at_s for samples in test.lines.values()), default=0.0)
    length_s = max(max((samples[-1].at_s for samples in test.lines.values()), default=0.0) - begin_s, 1.0)
    if is_live:
        length_s = LIVE_AXIS_STEP_S * math.ceil(length_s / LIVE_AXIS_STEP_S)
    return chain.TimeAxis(begin_s, begin_s + length_s, begin_s)


def _round_spans(test: ShipperTest, time: chain.TimeAxis) -> list[dict[str, Any]]:
    times_s: dict[int, list[float]] = {}
    for scenario in test.plan.scenarios:
        if samples := test.lines.get(scenario.name):
            times_s.setdefault(scenario.round, []).extend((samples[0].at_s, samples[-1].at_s))
    return [{"name": f"round {number}", **time.period_geometry(min(at_s), max(at_s))} for number, at_s in sorted(times_s.items())]


def _scenario_panel(test: ShipperTest, scenario: PlannedScenario) -> Panel:
    samples = test.lines[scenario.name]
    arrived = [
        ChartLine(shipper.name, tone, [Sample(sample.at_s, sample.arrived.get(shipper.name)) for sample in samples])
        for shipper, tone in zip(test.plan.shippers, itertools.cycle(NODE_COLOURS))
    ]
    written = ChartLine("written", "ink", [Sample(sample.at_s, sample.written) for sample in samples], "dash")
    place = test.plan.scenarios.index(scenario)
    return Panel(f"scenario-{place}", scenario.name, "lines", [*arrived, written], f"{scenario.title}." if scenario.title else "")


def _legend_rows(panel: Panel) -> list[dict[str, str]]:
    return [
        {"label": line.label, "tone": line.tone, "style": line.style, "latest": f"{line.points[-1].value or 0:,.0f}"}
        for line in panel.lines
    ]


def _chart_marks(test: ShipperTest, scenario: str, time: chain.TimeAxis) -> list[dict[str, Any]]:
    """Return the faults of a scenario. A moment has no length, and a period that has not ended lasts until the latest event."""
    return [
        {"label": mark.label, **time.period_geometry(mark.at_s, mark.until_s or (test.end_s if mark.lasts else mark.at_s))}
        for mark in test.marks
        if scenario in mark.scenarios
    ]


def scorecard_rows(
    test: ShipperTest, shippers: Sequence[ShipperVerdict], *, is_live: bool = False, charts_page: str = ""
) -> list[dict[str, Any]]:
    """Return the rows of the table. `charts_page` is the address of the page with the scenarios' charts, if it is another page."""
    return [
        {
            "scenario": scenario,
            "link": f"{charts_page}#panel-scenario-{place}" if scenario.name in test.lines else "",
            "cells": [_cell(one.name, one.scenarios[place], test.lines.get(scenario.name, ()), is_live=is_live) for one in shippers],
        }
        for place, scenario in enumerate(test.plan.scenarios)
    ]


def _cell(shipper: str, verdict: ScenarioVerdict, samples: Sequence[LinesSample], *, is_live: bool) -> dict[str, str]:
    if is_live and verdict.count is None and verdict.outcome != "skipped":
        progress = f"{samples[-1].arrived.get(shipper, 0):,} of {samples[-1].written:,} arrived" if samples else "not started"
        return {"shipper": shipper, "state": "running" if samples else "waiting", "text": progress, "detail": ""}
    return {"shipper": shipper, "state": verdict.outcome, "text": wording.short_result(verdict), "detail": wording.cell_detail(verdict)}
