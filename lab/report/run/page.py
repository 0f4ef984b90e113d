"""Renders the report of a run as one HTML page. Styles, scripts and data are embedded, so it works offline."""

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from lab.checkers.claims import EVICTED_SHARE_MIN, GONE_MEMBERS_SHARE_MIN, LOST_NODES_MIN
from lab.checkers.links import metastable
from lab.checkers.neighbour import neighbour_history
from lab.checkers.recovery import was_stopped_early
from lab.checkers.result import LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core import formatting
from lab.history.history import Event, History
from lab.report.events import describe_event
from lab.report.fix_effect import FixEffect, cost_notes, cost_rows, describe_effect, growing_backlog_lines
from lab.report.panels import Panel, build_panels, legend_rows
from lab.report.run import chain, clusters, kube_log, machine, shippers
from lab.report.run import why as causes
from lab.report.run.board import status_board_context
from lab.report.run.control import ControlRun
from lab.report.run.outcome import headline, plain_outcome
from lab.report.run.pod_moves_figure import pod_moves_context
from lab.report.run.response import buttons_context, recovery_context
from lab.report.run.sentence import extra_sentences, is_simulated, summarize_run
from lab.report.run.state import RunState, RunTracker
from lab.report.template import render_template

_FIELDS_NOT_IN_SETTINGS_TABLE = ("experiment", "fidelity", "cause")
SHORT_KEY_FIGURE_LABELS = ("nodes NotReady", "of the pods evicted", "Consul read p99", "gossip churn")
"""The large screen has these labels for the figures of `key_figure_tiles`."""


def render_report(history: History, verdict: Verdict, control: ControlRun | None = None, fix: FixEffect | None = None) -> str:
    """Render the page deterministically. `control` is the run without its faults, and `fix` compares it with the run without its fixes.

    Raises:
        Refused: the history has no opening event.
    """
    times = RunTimes.from_history(history)
    time = chain.run_time_axis(history, times)
    neighbour = verdict.evidence.neighbour
    charts, neighbour_charts = build_panels(history), _neighbour_panels(history) if neighbour else []
    focus = chain.focus_axis(history, verdict.links, time)
    timeline = _timeline_context(history, verdict.links, time) | {
        "marks": chain.link_marks(verdict.links, focus),
        "focus_ruler": chain.zoomed_ruler(focus, time),
        "focus": None if focus == time else time.period_geometry(focus.begin_s, focus.end_s),
    }
    log = kube_log.event_rows(history, time)
    sentence, key_figures = summarize_run(history, verdict), key_figure_tiles(verdict)
    return render_template(
        "page.html.j2",
        chain.chart_data(time, chain.TIME_AXIS_LABEL, timeline["shades"], [*charts, *neighbour_charts]),
        live=None,
        run=history.header,
        experiment=history.header["experiment"],
        verdict=verdict,
        headline=headline(verdict),
        outcome=plain_outcome(verdict),
        sentence=sentence,
        stayed_down=verdict.metastable.verdict and verdict.metastable.recovered_at_s is None and not was_stopped_early(history),
        also=extra_sentences(verdict),
        tiles=key_figures,
        board=status_board_context(history, _final_state(history, time.end_s), verdict.links),
        result={
            "verdict": verdict,
            "sentence": sentence,
            "figures": list(zip((tile[0] for tile in key_figures), SHORT_KEY_FIGURE_LABELS, strict=False)),
        },
        shippers=shippers.shipper_rows(verdict.shippers, time),
        deployment_notes=shippers.deployment_notes(history),
        clusters=clusters.cluster_columns(verdict.evidence.blast_radius, time) if verdict.evidence.blast_radius else [],
        control=control,
        fix=fix and _fix_context(fix, verdict, simulated=is_simulated(history)),
        recovery=recovery_context(history, verdict),
        moves=pod_moves_context(history, focus),
        timeline=timeline,
        log=log[: kube_log.ROWS_MAX],
        log_total=len(log),
        event_marks=kube_log.event_marks_by_node(log, time),
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        neighbour=neighbour,
        neighbour_charts=[(panel, legend_rows(panel, times)) for panel in neighbour_charts],
        neighbour_links=[_link_table_row(result, neighbour.links, (), time) for result in neighbour.links] if neighbour else [],
        links=[
            _link_table_row(result, verdict.links, causes.explain_link(history, verdict, result.link).path, time)
            for result in verdict.links
        ],
        caveat=causes.CAUSE_CAVEAT,
        logs=log_accounting_shares(verdict),
        reasons=[reason for reason in verdict.reasons if ") fired: " not in reason and not reason.startswith("the limit ")],
        settings=settings_by_group(history),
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
        origin_s = self.state.origin_s
        return chain.TimeAxis(origin_s, origin_s + max(round(end_s - origin_s), 1), origin_s) if phases else None

    @cached_property
    def template_variables(self) -> dict[str, Any]:
        """Return the template variables of the parts that change every second."""
        timeline = _timeline_context(self.history, self.links, self.axis, self.state.at_s) if self.axis else None
        if timeline and self.axis:
            phases, end_s = self.state.phase_schedule()
            ends = [*(begin_s for _, begin_s in phases[1:]), end_s]
            timeline["phases"] = [
                {"name": name, **self.axis.period_geometry(at_s, to_s)} for (name, at_s), to_s in zip(phases, ends, strict=True)
            ]
        buttons = buttons_context(self.history) if self.label == "live" else None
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
        chain.chart_data(run.axis or chain.TimeAxis(0.0, 1.0), chain.TIME_AXIS_LABEL, run.shades, charts),
        live={"label": run.label, "version": version, "layout": zlib.crc32(layout.encode())},
        run=header,
        charts=[(panel, legend_rows(panel, times)) for panel in charts],
        **dict.fromkeys(("result", "tiles", "shippers", "clusters", "control", "moves", "log", "event_marks")),
        **run.template_variables,
    )


def render_live_parts(run: PartialRun) -> str:
    """Render only the parts of the live page that change every second."""
    return render_template("live_parts.html.j2", None, **run.template_variables)


def _fix_context(fix: FixEffect, verdict: Verdict, *, simulated: bool) -> dict[str, Any]:
    return {
        "name": fix.name,
        "conclusion": " ".join([describe_effect(fix.name, [verdict], fix.unfixed), *growing_backlog_lines([verdict])]),
        "rows": cost_rows([verdict], fix.unfixed),
        "notes": list(cost_notes(fix, [verdict], simulated=simulated)),
    }


def _timeline_context(history: History, links: Sequence[LinkResult], time: chain.TimeAxis, until_s: float | None = None) -> dict[str, Any]:
    """Return the graphics that are drawn without a script. `until_s` is the present time of a run in progress."""
    return {
        "clock": chain.TIME_AXIS_LABEL,
        "ticks": time.ticks(),
        "phases": chain.phase_spans(history, time),
        "shades": chain.shaded_periods(history, RunTimes.from_history(history), time),
        "marks": chain.link_marks(links, time, until_s),
        "focus_ruler": chain.zoomed_ruler(time, time),
        "focus": None,
        "row_px": chain.ROW_HEIGHT_PX,
        "strips": chain.node_strips(history, time, until_s),
    }


def _final_state(history: History, end_s: float) -> RunState:
    """Return the state at the end of the judged time, before the lab healed and cleaned up."""
    tracker = RunTracker()
    for event in (history.header, *history.events_of("phase"), *history.events_of("node")):
        if event.at_s <= end_s:
            tracker.observe(event)
    return tracker.snapshot(end_s)


def _neighbour_panels(history: History) -> list[Panel]:
    """Return the charts of the second cluster."""
    return [replace(panel, id=f"neighbour-{panel.id}") for panel in build_panels(neighbour_history(history))]


def key_figure_tiles(verdict: Verdict) -> list[tuple[str, str, str]]:
    """Return the key figures, each with its value, its meaning and its threshold. Consul's figure is the one that link 6 is judged by."""
    claims, consul = verdict.evidence.claims, verdict.link(6)
    if claims is None:
        return []
    steady_ms, threshold_ms = consul.steady.high if consul.steady else None, consul.evidence.get("threshold_ms")
    peak, before, threshold = (formatting.number(p99, "answer ms") for p99 in (consul.peak, steady_ms, threshold_ms))
    since = " after Kafka's return" if verdict.link(0).status == "fired" else ""
    least = "to match the incident: at least"
    return [
        (str(claims.nodes_not_ready_after_release), f"nodes NotReady{since}", f"{least} {LOST_NODES_MIN}"),
        (_share(claims.pods_evicted_share), "of the pods evicted", f"{least} {_share(EVICTED_SHARE_MIN)}"),
        (peak, f"highest p99 of Consul's reads within 20 s ({before} in the steady state)", f"Consul counts as slow from {threshold}"),
        (
            _share(claims.members_gone_share),
            "of the gossip pool's size failed or left, replacements included",
            f"{least} {_share(GONE_MEMBERS_SHARE_MIN)}",
        ),
    ]


def _share(value: float | None) -> str:
    return formatting.number(value, "share")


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


def _link_table_row(result: LinkResult, links: Sequence[LinkResult], path: Sequence[Event], time: chain.TimeAxis) -> dict[str, Any]:
    def when(at_s: float | None) -> str:
        return formatting.seconds(None if at_s is None else at_s - time.origin_s)

    unit = result.unit
    steady = result.steady
    lag = (
        f"{result.lag_s:+.1f} s after {chain.name_preceding_link(result, links)}"
        if result.lag_s is not None and result.link != metastable.LINK_NUMBER
        else "-"
    )
    back = "not seen" if result.status == "fired" and result.recovered_at_s is None else when(result.recovered_at_s)
    return {
        "link": str(result.link),
        "title": result.title,
        "status": result.status,
        "fired": when(result.fired_at_s),
        "lag": lag,
        "steady": formatting.format_range(steady.low, steady.high, unit) if steady else "-",
        "n": f"n {steady.n}" if steady else "",
        "peak": formatting.number(result.peak, unit),
        "back": back,
        "reason": result.reason.replace("cascade-lab-", ""),
        "path": [(event.seq, when(event.at_s), describe_event(event)) for event in path],
    }
