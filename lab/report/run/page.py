"""Renders the report of a run as one HTML page. Styles, scripts and data are embedded, so it works offline."""

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links import metastable
from lab.checkers.neighbour import neighbour_history
from lab.checkers.recovery import was_stopped_early
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core import formatting
from lab.history.history import Event, History
from lab.report.events import describe_event
from lab.report.fix_effect import ADVICE_PAGE, FixEffect, conclusion_sentences, cost_notes, cost_rows, link_effects, suggested_commands
from lab.report.panels import SUBJECTS, Panel, build_panels, legend_rows, split_off_zero_panels
from lab.report.run import chain, clusters, kube_log, machine, shippers
from lab.report.run import why as causes
from lab.report.run.board import link_rows, status_board_context
from lab.report.run.control import ControlRun
from lab.report.run.outcome import headline, plain_outcome
from lab.report.run.overview import Overview
from lab.report.run.pod_moves_figure import pod_moves_context
from lab.report.run.response import buttons_context, recovery_context
from lab.report.run.sentence import extra_sentences, reason_instead_of_summary, summary_below_headline
from lab.report.run.state import RunState
from lab.report.run.strips import vault_instance_strips
from lab.report.template import render_template

_FIELDS_NOT_IN_SETTINGS_TABLE = ("experiment", "fidelity", "cause")
LIVE_OVERVIEW_STEP_S = 60
"""The overview of a run in progress grows in steps of this length, so that the time that is still to come takes little room."""


def render_report(history: History, verdict: Verdict, control: ControlRun | None = None, fix: FixEffect | None = None) -> str:
    """Render the page deterministically. `control` is the run without its faults, and `fix` compares it with the run without its fixes.

    Raises:
        Refused: the history has no opening event.
    """
    times = RunTimes.from_history(history)
    time = chain.run_time_axis(history, times)
    neighbour = verdict.evidence.neighbour
    clock, focus = IncidentClock.from_history(history), chain.incident_axis(time, times)
    charts, zero_sentences = split_off_zero_panels(build_panels(history), time.begin_s, time.end_s)
    neighbour_charts = _neighbour_panels(history) if neighbour else []
    timeline = _timeline_context(history, verdict.links, clock, time, focus)
    log = kube_log.event_rows(history, time)
    first_reason = reason_instead_of_summary(history, verdict)
    other_reasons = [reason for reason in verdict.reasons if reason != first_reason and not _is_shown_elsewhere(reason)]
    return render_template(
        "page.html.j2",
        chain.chart_data(time, clock.axis_label, timeline["shades"], [*charts, *neighbour_charts]),
        live=None,
        run=history.header,
        experiment=history.header["experiment"],
        verdict=verdict,
        headline=headline(verdict),
        outcome=plain_outcome(verdict),
        sentence=summary_below_headline(history, verdict),
        first_reason=first_reason,
        stayed_down=verdict.metastable.verdict and verdict.metastable.recovered_at_s is None and not was_stopped_early(history),
        also=extra_sentences(verdict),
        overview=Overview(history, verdict.as_measured().links, verdict.requests, clock, focus, time.end_s, limits=verdict.limits),
        clock=clock,
        stopped_early=was_stopped_early(history),
        link_list=link_rows(verdict.links, clock),
        shippers=shippers.shipper_rows(verdict.shippers, time),
        deployment_notes=shippers.deployment_notes(history),
        clusters=clusters.cluster_columns(verdict.evidence.blast_radius, time) if verdict.evidence.blast_radius else [],
        control=control,
        fix=fix and _fix_context(fix, verdict, simulated=history.is_simulated),
        suggestions=suggested_commands(verdict, simulated=history.is_simulated),
        advice_page=ADVICE_PAGE,
        recovery=recovery_context(history, verdict),
        moves=pod_moves_context(history, focus),
        timeline=timeline,
        log=log[: kube_log.ROWS_MAX],
        log_total=len(log),
        event_marks=kube_log.event_marks_by_node(log, time),
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        subjects=SUBJECTS,
        zero_sentences=zero_sentences,
        neighbour=neighbour,
        neighbour_charts=[(panel, legend_rows(panel, times)) for panel in neighbour_charts],
        neighbour_links=[_link_table_row(result, neighbour.links, (), time) for result in neighbour.links] if neighbour else [],
        links=[
            _link_table_row(result, verdict.links, causes.explain_link(history, verdict, result.link).path, time)
            for result in verdict.links
        ],
        caveat=causes.CAUSE_CAVEAT,
        logs=log_accounting_shares(verdict),
        reasons=other_reasons,
        settings=settings_by_group(history),
        log_files=history.events_of("log_file"),
        machine=machine.describe_machine(history),
        fidelity=[verdict.fidelity] if isinstance(verdict.fidelity, str) else verdict.fidelity,
    )


@dataclass(frozen=True)
class PartialRun:
    """Holds what is known of a run in progress. `label` says on the page whether it is live or replayed."""

    history: History
    state: RunState
    links: Sequence[LinkResult]
    label: str

    @cached_property
    def axis(self) -> chain.TimeAxis | None:
        """Return the axis up to the planned end, so that the charts fill from left to right. There is none before the steady phase."""
        phases, end_s = self.state.phase_schedule()
        begin_s = self.state.origin_s
        return chain.TimeAxis(begin_s, begin_s + max(round(end_s - begin_s), 1), self.state.clock.zero_s) if phases else None

    @cached_property
    def overview(self) -> Overview | None:
        """Return the overview up to the present time. There is none before the steady phase."""
        if self.axis is None:
            return None
        return Overview(self.history, self.links, None, self.state.clock, self._focus(self.axis), self.state.at_s)

    def _focus(self, whole: chain.TimeAxis) -> chain.TimeAxis:
        now_s = self.state.at_s
        steady_end_s = next((begin_s for phase, begin_s in self.state.phase_schedule()[0] if phase != "steady"), now_s)
        begin_s = max(whole.begin_s, min(steady_end_s, now_s) - chain.STEADY_SHOWN_S)
        steps = 1 + max(now_s - whole.origin_s + LIVE_OVERVIEW_STEP_S / 4, 0) // LIVE_OVERVIEW_STEP_S
        return chain.TimeAxis(begin_s, max(min(whole.end_s, whole.origin_s + steps * LIVE_OVERVIEW_STEP_S), begin_s + 1), whole.origin_s)

    @cached_property
    def template_variables(self) -> dict[str, Any]:
        """Return the template variables of the parts that change every second."""
        clock, axis = self.state.clock, self.axis
        timeline = _timeline_context(self.history, self.links, clock, axis, self._focus(axis), self.state.at_s) if axis else None
        if timeline and self.axis:
            phases, end_s = self.state.phase_schedule()
            ends = [*(begin_s for _, begin_s in phases[1:]), end_s]
            timeline["phases"] = [
                {"name": name, **self.axis.period_geometry(at_s, to_s)} for (name, at_s), to_s in zip(phases, ends, strict=True)
            ]
        buttons = buttons_context(self.history, clock.zero_s) if self.label == "live" else None
        experiment = {"name": "", "title": "Waiting for the run", **self.state.experiment}
        board = status_board_context(self.history, self.state, self.links)
        return {
            "board": board,
            "timeline": timeline,
            "experiment": experiment,
            "buttons": buttons,
            "live_shippers": shippers.live_shipper_rows(self.state),
        }

    @property
    def shades(self) -> list[dict[str, Any]]:
        """Return the shaded periods of the charts."""
        return self.template_variables["timeline"]["shades"] if self.axis else []


def render_live_report(run: PartialRun, version: str) -> str:
    """Render the same page for a run in progress. The parts that need a verdict are left out."""
    charts = build_panels(run.history) if run.axis else []
    header: Event | dict[str, Any] = run.history.first_event("run") or {}
    times = RunTimes.from_history(run.history)
    # A browser can update its page in place for as long as the layout stays the same.
    layout = repr((header.get("started_utc"), run.axis, [(panel.id, [line.label for line in panel.lines]) for panel in charts]))
    return render_template(
        "page.html.j2",
        chain.chart_data(run.axis or chain.TimeAxis(0.0, 1.0), run.state.clock.axis_label, run.shades, charts),
        live={"label": run.label, "version": version, "layout": zlib.crc32(layout.encode())},
        run=header,
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        overview=run.overview,
        subjects=SUBJECTS,
        zero_sentences={},
        **dict.fromkeys(("fix", "recovery", "shippers", "clusters", "control", "moves", "log", "event_marks")),
        **run.template_variables,
    )


def render_live_parts(run: PartialRun) -> str:
    """Render only the parts of the live page that change every second."""
    return render_template("live_parts.html.j2", None, **run.template_variables)


def render_live_overview(run: PartialRun) -> str:
    """Render the overview of the live page, which costs more than the other parts."""
    return render_template("live_overview.html.j2", None, overview=run.overview)


def _fix_context(fix: FixEffect, verdict: Verdict, *, simulated: bool) -> dict[str, Any]:
    return {
        "name": fix.name,
        "conclusion": " ".join(conclusion_sentences(fix, [verdict])),
        "links": [(link, fix.unfixed[0].link(link.link), outcome) for link, outcome in link_effects(verdict, fix.unfixed)],
        "rows": cost_rows(fix, [verdict]),
        "notes": list(cost_notes(fix, [verdict], simulated=simulated)),
    }


def _timeline_context(
    history: History,
    links: Sequence[LinkResult],
    clock: IncidentClock,
    time: chain.TimeAxis,
    focus: chain.TimeAxis,
    until_s: float | None = None,
) -> dict[str, Any]:
    """Return the graphics that are drawn without a script. `focus` is the overview's axis, and `until_s` the time of a run in progress."""
    return {
        "clock": clock.axis_label,
        "ticks": time.ticks(),
        "phases": chain.phase_spans(history, time),
        "shades": chain.shaded_periods(history, RunTimes.from_history(history), time),
        "marks": chain.link_marks(links, focus, until_s),
        "focus_ruler": chain.zoomed_ruler(focus, time),
        "focus": None if focus == time or until_s is not None else time.period_geometry(focus.begin_s, focus.end_s),
        "row_px": chain.ROW_HEIGHT_PX,
        "strips": chain.node_strips(history, time, until_s),
        "vault_strips": vault_instance_strips(history, time, until_s or time.end_s),
    }


def _is_shown_elsewhere(reason: str) -> bool:
    """Return whether the tables of links and limits have this reason."""
    return ") fired: " in reason or reason.startswith("the limit ")


def _neighbour_panels(history: History) -> list[Panel]:
    """Return the charts of the second cluster."""
    return [replace(panel, id=f"neighbour-{panel.id}") for panel in build_panels(neighbour_history(history))]


def log_accounting_shares(verdict: Verdict) -> list[dict[str, Any]]:
    """Return where the log lines went, as shares of all written lines."""
    if verdict.logs is None:
        return []
    counts = (
        ("delivered", verdict.logs.delivered, "good"),
        ("in a backlog", verdict.logs.backlog, "wait"),
        *([("dropped by a shipper", verdict.logs.dropped, "n4")] if verdict.shippers else []),
        *([("filtered on purpose", verdict.logs.filtered, "grey")] if verdict.logs.filtered else []),
        ("gone with a pod", verdict.logs.gone_with_pod, "bad"),
        ("unaccounted", verdict.logs.unaccounted, "ink"),
    )
    total = max(1, sum(count for _, count, _ in counts))
    return [{"label": label, "count": count, "tone": tone, "width": round(100 * count / total, 3)} for label, count, tone in counts]


def settings_by_group(history: History) -> list[tuple[str, list[tuple[str, str]]]]:
    """Return all settings and facts of the first event, by group, with nested names joined by dots.

    The CPU caps are from the preparation phase, which overrides the first event.
    """
    header = history.header
    prepared = [event["settings"] for event in history.events_of("phase") if event.get("settings")]
    facts = {**header.fields, **({"settings": prepared[-1]} if prepared else {})}
    others = {name: value for name, value in sorted(facts.items()) if name not in _FIELDS_NOT_IN_SETTINGS_TABLE}
    groups = {"experiment": header["experiment"]} | {name: value for name, value in others.items() if isinstance(value, Mapping)}
    single = {name: value for name, value in others.items() if name not in groups}
    return [(name, _flatten_settings(group)) for name, group in (groups | ({"run": single} if single else {})).items()]


def _flatten_settings(value: Mapping[str, Any], prefix: str = "") -> list[tuple[str, str]]:
    rows: list[tuple[str, str]] = []
    for name, inner in value.items():
        if isinstance(inner, Mapping):
            rows += _flatten_settings(inner, f"{prefix}{name}.")
        elif isinstance(inner, Sequence) and not isinstance(inner, str) and any(isinstance(item, Mapping) for item in inner):
            rows += _flatten_settings({str(place): item for place, item in enumerate(inner)}, f"{prefix}{name}.")
        elif isinstance(inner, Sequence) and not isinstance(inner, str):
            rows.append((prefix + name, ", ".join(map(str, inner)) or "none"))
        else:
            rows.append((prefix + name, "-" if inner is None else str(inner)))
    return rows


def format_peak(result: LinkResult) -> str:
    """Format the peak of a link. A latency at the time-out stands for no answer."""
    return formatting.number(result.peak, "answer ms" if result.unit == "ms" else result.unit)


def _link_table_row(result: LinkResult, links: Sequence[LinkResult], path: Sequence[Event], time: chain.TimeAxis) -> dict[str, Any]:
    def when(at_s: float | None) -> str:
        return formatting.offset(None if at_s is None else at_s - time.origin_s, 1)

    unit = result.unit
    steady = result.steady
    lag, lag_from = "-", ""
    if result.lag_s is not None and result.link != metastable.LINK_NUMBER:
        lag = formatting.seconds(result.lag_s)
        lag_from = f"after {chain.name_preceding_link(result, links)}"
    back = "not seen" if result.status == "fired" and result.recovered_at_s is None else when(result.recovered_at_s)
    return {
        "link": str(result.link),
        "title": result.title,
        "status": result.status,
        "fired": when(result.fired_at_s),
        "lag": lag,
        "lag_from": lag_from,
        "measure": result.measure,
        "steady": formatting.format_range(steady.low, steady.high, unit) if steady else "-",
        "n": f"{steady.n:,} samples" if steady else "",
        "peak": format_peak(result),
        "back": back,
        "reason": result.reason.replace("cascade-lab-", ""),
        "path": [(event.seq, when(event.at_s), describe_event(event)) for event in path],
    }
