"""Renders the report of a run as one HTML page, which embeds all it needs and so works offline.

This module collects the variables of `page.html.j2` from the other modules of the package. A run in
progress gets the same page, without the parts that need a verdict. The page has two time axes: the
*whole* run for the charts, and the *focus* on the incident for the overview and the chain.
"""

import zlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.neighbour import neighbour_history
from lab.checkers.recovery import was_stopped_early
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.history.history import Event, History
from lab.report import fix_effect
from lab.report.fix_effect import FixEffect
from lab.report.folder import name_fixes, name_run
from lab.report.panels import SUBJECTS, Panel, build_panels, legend_rows, split_off_zero_panels
from lab.report.run import chain, clusters, kube_log, machine, shippers, tables, why
from lab.report.run.board import link_rows, status_board_context
from lab.report.run.chain import TimeAxis
from lab.report.run.control import ControlRun
from lab.report.run.extra_sentences import extra_sentences
from lab.report.run.failure import failure_reasons, with_link_title
from lab.report.run.outcome import headline, plain_outcome
from lab.report.run.overview import Overview
from lab.report.run.overview_image import embed_overview_svg
from lab.report.run.pod_moves_figure import pod_moves_context
from lab.report.run.response import buttons_context, recovery_context
from lab.report.run.sentence import reason_instead_of_summary, summary_below_headline
from lab.report.run.state import RunState
from lab.report.run.strips import vault_instance_strips
from lab.report.template import render_template

LIVE_OVERVIEW_STEP_S = 60
"""A live overview grows in steps of this length, so that the future takes little room."""
TOP_REASONS_MAX = 4
"""With this many reasons, the overview still fits on the first page. The others follow below."""
_STORED_RUN_SECTIONS = ("fix", "recovery", "shippers", "clusters", "control", "moves", "log")


def render_report(
    history: History,
    verdict: Verdict,
    control: ControlRun | None = None,
    fix: FixEffect | None = None,
    log_names: Collection[str] = (),
    diff_command: str | None = None,
) -> str:
    """Render the page of a judged run, deterministically.

    `control` is the run without its faults, and `fix` compares it with the run without its fixes.
    `log_names` are the services whose logs are in the run's folder, and `diff_command` compares the
    run with the one without its fixes.

    Raises:
        Refused: the history has no opening event.
    """
    times = RunTimes.from_history(history)
    clock = IncidentClock.from_history(history)
    whole = chain.run_time_axis(history, times)
    focus = chain.incident_axis(whole, times)
    timeline = _timeline_context(history, verdict.links, clock, whole, focus)
    overview = Overview.of_judged_run(history, verdict)

    charts, zeros = split_off_zero_panels(build_panels(history), whole.begin_s, whole.end_s)
    neighbour_charts = _neighbour_panels(history) if verdict.evidence.neighbour else []
    log = kube_log.event_rows(history, whole)
    radius = verdict.evidence.blast_radius

    return render_template(
        "run/page.html.j2",
        chain.chart_data(whole, clock.axis_label, timeline["shades"], charts + neighbour_charts),
        live=None,
        run=history.header,
        experiment=history.header["experiment"],
        verdict=verdict,
        clock=clock,
        timeline=timeline,
        overview=overview,
        image=embed_overview_svg(overview, verdict),
        link_list=link_rows(verdict.links, clock),
        shippers=shippers.shipper_rows(verdict.shippers, whole),
        deployment_notes=shippers.deployment_notes(history),
        clusters=clusters.cluster_columns(radius, whole) if radius else [],
        control=control,
        fix=_fix_context(fix, verdict, simulated=history.is_simulated) if fix else None,
        diff_command=diff_command,
        recovery=recovery_context(history, verdict),
        moves=pod_moves_context(history, focus),
        log=log[: kube_log.ROWS_MAX],
        log_total=len(log),
        log_names=log_names,
        event_marks=kube_log.event_marks_by_node(log, whole),
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        subjects=SUBJECTS,
        zero_sentences=zeros,
        neighbour=verdict.evidence.neighbour,
        neighbour_charts=[(panel, legend_rows(panel, times)) for panel in neighbour_charts],
        **_text_context(history, verdict),
        **_tables_context(history, verdict, whole.origin_s),
    )


def _text_context(history: History, verdict: Verdict) -> dict[str, Any]:
    """Return the template variables that tell the result in words."""
    top_reasons = failure_reasons(verdict)[:TOP_REASONS_MAX]
    first_reason = reason_instead_of_summary(history, verdict)
    if first_reason and first_reason not in top_reasons:
        top_reasons.insert(0, first_reason)
    reasons = [reason for reason in verdict.reasons if reason not in top_reasons]

    summary = summary_below_headline(history, verdict)
    stopped_early = was_stopped_early(history)
    is_still_down = verdict.metastable.verdict and verdict.metastable.recovered_at_s is None
    return {
        "headline": headline(verdict, name_fixes(history.header.fields)),
        "page_title": f"{name_run(history.header.fields)}: {plain_outcome(verdict)}",
        "sentence": summary.text,
        "top_reasons": [with_link_title(reason, verdict) for reason in top_reasons],
        "reasons": [reason for reason in reasons if not _is_in_a_table(reason)],
        "stopped_early": stopped_early,
        "stayed_down": is_still_down and not stopped_early,
        "extra_sentences": list(filter(None, [summary.details, *extra_sentences(verdict)])),
        "suggestions": fix_effect.suggested_commands(verdict, simulated=history.is_simulated),
        "advice_page": fix_effect.ADVICE_PAGE,
        "machine": machine.describe_machine(history),
        "fidelity": [verdict.fidelity] if isinstance(verdict.fidelity, str) else verdict.fidelity,
    }


def _is_in_a_table(reason: str) -> bool:
    """Return whether the tables of links and limits already have this reason."""
    return ") fired: " in reason or reason.startswith("the limit ")


def _tables_context(history: History, verdict: Verdict, origin_s: float) -> dict[str, Any]:
    rows = []
    for result in verdict.links:
        causes = why.explain_link(history, verdict, result.link).path
        rows.append(tables.link_table_row(result, verdict.links, causes, origin_s))

    neighbour_links = verdict.evidence.neighbour.links if verdict.evidence.neighbour else []
    neighbour_rows = [
        tables.link_table_row(result, neighbour_links, (), origin_s) for result in neighbour_links
    ]
    return {
        "links": rows,
        "neighbour_links": neighbour_rows,
        "caveat": why.CAUSE_CAVEAT,
        "logs": tables.log_line_shares(verdict),
        "log_files": list(history.events_of("log_file")),
        "settings": tables.settings_by_group(history),
    }


def _fix_context(fix: FixEffect, verdict: Verdict, *, simulated: bool) -> dict[str, Any]:
    return {
        "name": fix.name,
        "conclusion": " ".join(fix_effect.conclusion_sentences(fix, [verdict])),
        "labels": fix.labels,
        "tables": [fix_effect.link_table(fix, verdict), fix_effect.cost_table(fix, [verdict])],
        "notes": list(fix_effect.cost_notes(fix, [verdict], simulated=simulated)),
    }


def _neighbour_panels(history: History) -> list[Panel]:
    """Return the charts of the second cluster."""
    panels = build_panels(neighbour_history(history))
    return [replace(panel, id=f"neighbour-{panel.id}") for panel in panels]


def _timeline_context(
    history: History,
    links: Sequence[LinkResult],
    clock: IncidentClock,
    whole: TimeAxis,
    focus: TimeAxis,
    now_s: float | None = None,
) -> dict[str, Any]:
    """Return the graphics that need no script. Only a run in progress has `now_s`."""
    can_zoom = focus != whole and now_s is None
    return {
        "clock": clock.axis_label,
        "ticks": whole.ticks(),
        "phases": chain.phase_spans(history, whole),
        "shades": chain.shaded_periods(history, RunTimes.from_history(history), whole),
        "marks": chain.link_marks(links, focus, now_s),
        "focus_ruler": chain.zoomed_ruler(focus, whole),
        "focus": whole.period_geometry(focus.begin_s, focus.end_s) if can_zoom else None,
        "row_px": chain.ROW_HEIGHT_PX,
        "strips": chain.node_strips(history, whole, now_s),
        "vault_strips": vault_instance_strips(history, whole, now_s or whole.end_s),
    }


@dataclass(frozen=True)
class PartialRun:
    """Holds what is known of a run in progress. `label` says whether it is live or replayed.

    Before the steady phase, a run has no axis, and so no overview and no timeline.
    """

    history: History
    state: RunState
    links: Sequence[LinkResult]
    label: str

    @property
    def clock(self) -> IncidentClock:
        return self.state.clock

    @cached_property
    def axis(self) -> TimeAxis | None:
        """Return the axis up to the planned end, so that the charts fill from left to right."""
        phases, end_s = self.state.phase_schedule()
        if not phases:
            return None

        begin_s = self.state.origin_s
        length_s = max(round(end_s - begin_s), 1)
        return TimeAxis(begin_s, begin_s + length_s, self.state.clock.zero_s)

    @cached_property
    def overview(self) -> Overview | None:
        if self.axis is None:
            return None
        focus = self._focus(self.axis)
        return Overview(self.history, self.links, None, self.state.clock, focus, self.state.at_s)

    @cached_property
    def template_variables(self) -> dict[str, Any]:
        """Return the template variables of the parts that change every second."""
        buttons = None
        if self.label == "live":
            buttons = buttons_context(self.history, self.state.clock.zero_s)
        return {
            "board": status_board_context(self.history, self.state, self.links),
            "timeline": self._timeline(self.axis) if self.axis else None,
            "experiment": {"name": "", "title": "Waiting for the run", **self.state.experiment},
            "buttons": buttons,
            "live_shippers": shippers.live_shipper_rows(self.state),
        }

    @property
    def shades(self) -> list[dict[str, Any]]:
        return self.template_variables["timeline"]["shades"] if self.axis else []

    def _timeline(self, whole: TimeAxis) -> dict[str, Any]:
        """Return the timeline, with a ruler that also has the phases that are only planned."""
        timeline = _timeline_context(
            self.history, self.links, self.state.clock, whole, self._focus(whole), self.state.at_s
        )
        timeline["phases"] = [
            {"name": name, **whole.period_geometry(begin_s, end_s)}
            for name, begin_s, end_s in self.state.phase_spans()
        ]
        return timeline

    def _focus(self, whole: TimeAxis) -> TimeAxis:
        """Return the axis from the last part of the steady phase to a little after now."""
        now_s = self.state.at_s
        phases, _ = self.state.phase_schedule()
        steady_end_s = next((begin_s for phase, begin_s in phases if phase != "steady"), now_s)
        begin_s = max(whole.begin_s, min(steady_end_s, now_s) - chain.STEADY_SHOWN_S)

        # The axis grows when only a quarter of a step is left.
        needed_s = max(now_s - whole.origin_s + LIVE_OVERVIEW_STEP_S / 4, 0)
        steps = 1 + needed_s // LIVE_OVERVIEW_STEP_S
        end_s = min(whole.end_s, whole.origin_s + steps * LIVE_OVERVIEW_STEP_S)
        return TimeAxis(begin_s, max(end_s, begin_s + 1), whole.origin_s)


@dataclass(frozen=True)
class FinishedRun(PartialRun):
    """Fills the live page with the graphics of a whole run, over which a replay moves."""

    verdict: Verdict

    @cached_property
    def clock(self) -> IncidentClock:
        return IncidentClock.from_history(self.history)

    @cached_property
    def axis(self) -> TimeAxis:
        return chain.run_time_axis(self.history, RunTimes.from_history(self.history))

    @cached_property
    def overview(self) -> Overview:
        return Overview.of_judged_run(self.history, self.verdict)

    def _timeline(self, whole: TimeAxis) -> dict[str, Any]:
        return _timeline_context(self.history, self.links, self.clock, whole, self.overview.time)


def render_live_report(run: PartialRun, version: str | None) -> str:
    """Render the whole live page. Without a `version`, it does not poll, as in a replay."""
    charts = build_panels(run.history) if run.axis else []
    header: Event | dict[str, Any] = run.history.first_event("run") or {}
    times = RunTimes.from_history(run.history)

    # A browser can update its page in place for as long as the layout stays the same.
    chart_lines = [(panel.id, _line_labels(panel)) for panel in charts]
    layout = repr((header.get("started_utc"), run.axis, chart_lines))

    axis = run.axis or TimeAxis(0.0, 1.0)
    return render_template(
        "run/page.html.j2",
        chain.chart_data(axis, run.clock.axis_label, run.shades, charts),
        live={"label": run.label, "version": version, "layout": zlib.crc32(layout.encode())},
        run=header,
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        overview=run.overview,
        image=None,
        subjects=SUBJECTS,
        zero_sentences={},
        event_marks=None,
        **dict.fromkeys(_STORED_RUN_SECTIONS),
        **run.template_variables,
    )


def _line_labels(panel: Panel) -> list[str]:
    return [line.label for line in panel.lines]


def render_live_parts(run: PartialRun) -> str:
    """Render only the parts of the live page that change every second."""
    return render_template("run/live_parts.html.j2", None, **run.template_variables)


def render_live_overview(run: PartialRun) -> str:
    """Render the overview of the live page, which costs more than the other parts."""
    return render_template("run/live_overview.html.j2", None, overview=run.overview)
