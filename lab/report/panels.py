"""Defines the charts of the report: series, unit and scale. To add a chart, add a line here."""

import itertools
import math
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal

from lab.checkers.consul_reads import found_no_agent, reads_at_servers
from lab.checkers.links.consul_slow import agent_reads, judged_p99
from lab.checkers.links.gossip_churn import churn_share
from lab.checkers.links.log_flood import total_backlog
from lab.checkers.machine import IDLE_SHARE_MIN
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    by_target,
    latencies_ms,
    peak_value,
    present_values,
    steady_range,
    with_timeouts_as_values,
)
from lab.checkers.system_cpu import system_cpu_shares
from lab.core.formatting import format_range, number, short_node
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample
from lab.report.thin import ChartPoints, downsample, round_for_chart

LineStyle = Literal["line", "dash", "area", "dots", "rings"]


@dataclass(frozen=True, slots=True)
class ChartLine:
    """A line is one series of a chart. `tone` names its colour in the style sheet; `own` has a stacked area's unstacked values."""

    label: str
    tone: str
    points: Series
    style: LineStyle = "line"
    own: Series | None = None
    windowed: bool = False
    """Each point of a windowed line depends on earlier samples, so it cannot be computed from a batch of new ones."""


@dataclass(frozen=True, slots=True)
class Panel:
    """A panel is one chart. `note` is a short explanation; `bound` is the value and the label of a dashed threshold line."""

    id: str
    title: str
    unit: str
    lines: Sequence[ChartLine]
    note: str = ""
    log: bool = False
    bound: tuple[float, str] | None = None
    tall: bool = False
    subject: str = ""
    extreme: Literal["peak", "low"] = "peak"
    """The legend gives this value of each line."""


NODE_COLOURS = ("n1", "n2", "n3", "n4", "n5", "n6")
"""App nodes get these colours in order of name. The control plane and the core node are grey."""


SUBJECTS = ("Kafka and logs", "Shippers", "Nodes", "Pods", "Gossip", "Consul", "Vault", "Load balancer and deploys")
"""The page folds its charts by these subjects."""
PLEG_AGE_S_MAX = 180.0
"""A kubelet reports NotReady once its last list of containers is this old."""
GRACE_PERIOD_S_ON_EXISTING_CLUSTER = 40.0
"""Kubernetes' default is 40 s, and 50 s since 1.32."""


LATENCY_NOTE = "Log scale. Requests without an answer are shown at their time-out."


def node_colour(node: str, nodes: Sequence[str]) -> str:
    """Return the colour of a node, which is the same in every chart."""
    app = sorted(name for name in nodes if not re.search(r"(-control-plane|(?<!neighbour)(?<!neighbour-\d)-worker)$", name))
    return NODE_COLOURS[app.index(node) % len(NODE_COLOURS)] if node in app else "grey"


def _node_line_style(node: str) -> LineStyle:
    """Return a dashed style for the control plane, because it has the same colour as the core node."""
    return "dash" if node.endswith("-control-plane") else "line"


def build_panels(history: History) -> list[Panel]:
    """Return all charts and lines with samples, from cause to effect."""
    by_subject: tuple[Iterable[Panel], ...] = (
        _log_panels(history),
        _shipper_panels(history),
        [*_node_panels(history), _machine_idle_panel(history)],
        _pod_panels(history),
        _gossip_panels(history),
        _consul_panels(history),
        [_latency_panel("logins", "Vault logins", _latency_lines(history, "vault_login_ms", "each login"))],
        _platform_panels(history),
    )
    sampled = [
        replace(panel, subject=subject, lines=[line for line in panel.lines if line.points])
        for subject, panels in zip(SUBJECTS, by_subject, strict=True)
        for panel in panels
    ]
    return [panel for panel in sampled if panel.lines]


def split_off_zero_panels(panels: Iterable[Panel], begin_s: float, end_s: float) -> tuple[list[Panel], dict[str, str]]:
    """Return the charts that show something in this period, and by subject a sentence on those that stay at zero."""
    charts, zero_titles = [], defaultdict(list)
    for panel in panels:
        points = [point for line in panel.lines for point in line.points if begin_s <= point.at_s <= end_s]
        values = present_values(points)
        if not values or any(values):
            charts.append(panel)
            continue
        missing = len(points) - len(values)
        zero_titles[panel.subject].append(panel.title + (f" ({missing:,} of {len(points):,} samples are missing)" if missing else ""))
    return charts, {subject: f"These stayed at zero: {'; '.join(titles)}." for subject, titles in zero_titles.items()}


def legend_rows(panel: Panel, times: RunTimes | None) -> list[dict[str, str]]:
    """Return the steady range and the peak of each line as text, for readers who cannot see the chart."""
    return [legend_row(line, panel, times) for line in panel.lines]


def legend_row(line: ChartLine, panel: Panel, times: RunTimes | None) -> dict[str, str]:
    """Return one row of `legend_rows`. The peak is that of the judged time; the page's script narrows it to the time shown."""
    shown = [point for point in (line.points if line.own is None else line.own) if not times or times.begin_s <= point.at_s <= times.end_s]
    unit, extreme = panel.unit, min(present_values(shown), default=None) if panel.extreme == "low" else peak_value(shown)
    steady = format_range(usual.low, usual.high, unit) if times and (usual := steady_range(shown, times)) else "-"
    gaps = " or no answer" if unit == "ms" and any(point.value is None and point.target and point.asked for point in shown) else ""
    return {"label": line.label, "tone": line.tone, "style": line.style, "steady": steady, "peak": number(extreme, unit) + gaps}


def embedded_chart_data(panel: Panel, begin_s: float, end_s: float, origin_s: float = 0.0) -> dict[str, Any]:
    """Return the data that the page's script draws. A chart whose values never change is drawn small."""
    lines: list[dict[str, Any]] = []
    for line in panel.lines:
        at_s, heights = downsample(line.points, begin_s, end_s)
        at_s = [round(time_s - origin_s, 2) for time_s in at_s]
        sampled = sum(begin_s <= point.at_s <= end_s for point in line.points)
        lines.append({"label": line.label, "tone": line.tone, "style": line.style, "n": sampled, "x": at_s, "y": heights})
    flat = len({value for line in lines for value in line["y"]}) <= 1
    height = 190 if panel.tall else 56 if flat else 124
    return {
        "id": panel.id,
        "unit": panel.unit,
        "log": panel.log,
        "height": height,
        "bound": panel.bound and panel.bound[0],
        "title": panel.title,
        "lines": lines,
    }


def points_to_append(batch: History, origin_s: float) -> dict[str, dict[str, ChartPoints]]:
    """Return the points of a batch of new samples by chart and line. The live page appends them to its charts."""
    points: dict[str, dict[str, ChartPoints]] = {}
    for panel in build_panels(batch):
        for line in panel.lines:
            if not line.windowed:
                at_s, values = round_for_chart(line.points if line.own is None else line.own)
                points.setdefault(panel.id, {})[line.label] = ([round(time_s - origin_s, 2) for time_s in at_s], values)
    return points


def series_line(history: History, name: str, label: str, tone: str, style: LineStyle = "line") -> ChartLine:
    """Return one line with the samples of all targets of a series, in order of time."""
    return ChartLine(label, tone, history.samples(name), style)


def _lines_per_target(history: History, name: str, prefix: str = "") -> list[ChartLine]:
    targets = by_target(history.samples(name))
    return [ChartLine(prefix + target, tone, targets[target]) for target, tone in zip(targets, NODE_COLOURS, strict=False)]


def _never_falling(line: ChartLine) -> ChartLine:
    """Return a line of totals in the order in which they were counted. Measurements that overlap can be stored in another order."""
    counted = [point for point in line.points if point.value is not None]
    totals = sorted(present_values(counted))
    return replace(line, points=[replace(point, value=total) for point, total in zip(counted, totals, strict=True)])


def _per_node_panel(history: History, panel_id: str, title: str, unit: str, series: str, note: str = "") -> Panel:
    """Return a chart with a line for each node. Latencies are drawn as dots on a logarithmic scale."""
    is_latency = series in TIMED_OUT_MS
    sampled: dict[str, list[Sample]] = by_target(
        with_timeouts_as_values(history.samples(series), TIMED_OUT_MS[series]) if is_latency else history.samples(series)
    )
    if series == "sidecar_cpu_cores" and (cut := _clip_to_node_peak(history, sampled)) != sampled:
        sampled, note = cut, f"{note} Counted in bursts in this run, so peaks are cut at that of the node."
    nodes = sorted({event["node"] for event in history.events_of("node")} | set(sampled))
    lines = [
        ChartLine(short_node(node), node_colour(node, nodes), points, "dots" if is_latency else _node_line_style(node))
        for node, points in sampled.items()
    ]
    note = f"{note} Timed-out calls are shown at their time-out.".strip() if is_latency else note
    lines.sort(key=lambda line: (line.tone != "grey", line.label))
    bounds = {"lease_gap_s": _grace_period_line(history), "kubelet_list_age_s": (PLEG_AGE_S_MAX, "not Ready")}
    return Panel(panel_id, title, unit, lines, note, log=is_latency, bound=bounds.get(series))


def _grace_period_line(history: History) -> tuple[float, str] | None:
    """Return the lease gap after which Kubernetes marks a node NotReady, if the history has it."""
    if "server" in (history.header.get("host") or {}):
        return GRACE_PERIOD_S_ON_EXISTING_CLUSTER, "default grace period"
    grace_s = history.header["experiment"].get("shape", {}).get("node_grace_period_s")
    return (grace_s, f"NotReady after {grace_s:g} s") if isinstance(grace_s, int | float) else None


def _clip_to_node_peak(history: History, cores: dict[str, list[Sample]]) -> dict[str, list[Sample]]:
    """Clip the loggers' CPU use at the peak of their node. Some histories count it in bursts, which exceed that peak."""
    most = {node: peak_value(history.samples("node_cpu_cores", node)) or math.inf for node in cores}
    return {node: [replace(p, value=most[node]) if (p.value or 0) > most[node] else p for p in points] for node, points in cores.items()}


def _latency_lines(history: History, name: str, label: str, is_gone: Callable[[Sample], bool] = lambda _: False) -> list[ChartLine]:
    """Return a dot for each answer, and a ring at the time-out for each request without one.

    `is_gone` tells that a failed request found nobody to ask. No percentile counts such a request.
    """
    requests = attempted_samples(history, name)
    failed = [replace(point, value=TIMED_OUT_MS[name], target="") for point in requests if point.value is None]
    return [
        ChartLine(label, "n1", [point for point in requests if point.value is not None], "dots"),
        ChartLine("failed", "bad", [point for point in failed if not is_gone(point)], "rings"),
        ChartLine("pod gone, not counted", "grey", [point for point in failed if is_gone(point)], "rings"),
    ]


def _latency_panel(panel_id: str, title: str, lines: Sequence[ChartLine], *, tall: bool = False) -> Panel:
    return Panel(panel_id, title, "ms", lines, LATENCY_NOTE, log=True, tall=tall)


def _log_panels(history: History) -> list[Panel]:
    line_for = partial(series_line, history)
    backlog = [ChartLine("all nodes", "flood", total_backlog(history)), line_for("log_backlog_bytes_max", "largest in a pod", "grey")]
    return [
        Panel("kafka", "Kafka's answer", "ms", [line_for("kafka_answer_ms", "metadata request", "ink")], "Gaps: no answer.", log=True),
        Panel("shipped", "Log lines to Kafka", "lines/s", [line_for("shipped_lines_per_s", "per second", "flood")]),
        Panel("backlog", "Log backlog", "B", backlog, "Written, but not at Kafka yet."),
        Panel("throttle", "Delay by Kafka's quota", "s", [line_for("kafka_throttle_s", "one client id at a time", "ink")]),
    ]


def _shipper_panels(history: History) -> Iterator[Panel]:
    """Yield the charts with a line for each shipper. A DaemonSet has the colour of its sidecar, and is dashed."""
    sidecars = list(dict.fromkeys(name.removesuffix("-daemonset") for name in sorted(history.targets("shipper_cpu_cores"))))
    tones = dict(zip(sidecars, itertools.cycle((*NODE_COLOURS, "ink", "grey"))))
    for series, title, unit, note in (
        ("shipper_undelivered_lines", "Undelivered lines", "lines", "What remains at the end is lost."),
        ("shipper_memory_bytes", "Memory of the shippers", "B", "The largest container."),
        ("shipper_disk_bytes", "Disk of the shippers", "B", "The largest state folder."),
        ("shipper_cpu_cores", "CPU of the shippers", "cores", "All containers together."),
    ):
        lines = [
            ChartLine(name, tones.get(name.removesuffix("-daemonset"), "ink"), points, "dash" if name.endswith("-daemonset") else "line")
            for name, points in by_target(history.samples(series)).items()
        ]
        yield Panel(series.replace("_", "-"), title, unit, lines, note, tall=True)


def _node_panels(history: History) -> list[Panel]:
    charts = (
        ("cpu", "CPU of the nodes", "cores", "node_cpu_cores", "The core node (on kind: worker) runs Kafka, Consul and Vault."),
        ("services", "CPU of kubelet, runtime and system services", "cores", "system_services_cpu_cores", _system_services_note(history)),
        ("loggers", "CPU of the loggers", "cores", "sidecar_cpu_cores", "Sum of all pods on a node."),
        ("throttled", "Throttled", "share", "node_throttled_ratio", "Share of scheduler periods in which the node was CPU-throttled."),
        (
            "lease",
            "Lease gap",
            "s",
            "lease_gap_s",
            "Time since the kubelet last renewed its lease.",
        ),
        ("cri", "Container runtime's answer", "ms", "cri_latency_ms"),
        ("status", "State of a stopping container", "ms", "container_status_ms", "Time until the runtime reported it."),
        ("listed", "Kubelet's last list of containers", "s", "kubelet_list_age_s", "Time since it started; normally 1 s."),
        ("runtime", "CPU of the container runtime", "cores", "runtime_cpu_cores"),
    )
    return [_per_node_panel(history, *chart) for chart in charts]


def _machine_idle_panel(history: History) -> Panel:
    cores = by_target(history.samples("host_idle_ratio"))
    whole = ChartLine("all cores", "ink", cores.pop("host", []))
    lines = [ChartLine(core, tone, cores[core], "dash") for core, tone in zip(cores, itertools.cycle(NODE_COLOURS))]
    note = "Dashed: the cores that nodes are pinned to."
    return Panel(
        "idle",
        "Idle CPU of the machine",
        "share",
        [whole, *lines],
        note if lines else "",
        bound=(IDLE_SHARE_MIN, "saturated"),
        extreme="low",
    )


def _system_services_note(history: History) -> str:
    times = RunTimes.from_history(history)
    shares = system_cpu_shares(history, times) if times else {}
    got = ", ".join(f"{short_node(node)} {number(share, 'share')}" for node, share in sorted(shares.items()))
    least = f" The least that they got in the flood, or before the node was lost, of what they use at rest: {got}." if got else ""
    return f"What a node uses less what its pods use.{least}"


def _pod_panels(history: History) -> list[Panel]:
    stuck = (
        ("late", "Pods that cannot stop", "pods", "pods_not_stopped", "Still running half a minute after they should have ended."),
        ("unborn", "Pods that cannot start", "pods", "pods_not_started", "Not running half a minute after they were created."),
    )
    return [_pod_state_panel(history), *(_per_node_panel(history, *chart) for chart in stuck)]


def _pod_state_panel(history: History) -> Panel:
    names = (("pods_running", "running", "good"), ("pods_pending", "pending", "wait"), ("pods_terminating", "terminating", "bad"))
    below: list[Sample] = []
    lines = []
    for name, label, tone in names:
        own = history.samples(name)
        below = _stack_samples(own, below)
        lines.append(ChartLine(label, tone, below, "area", own))
    evictions = series_line(history, "evictions_total", "evicted so far", "ink")
    return Panel("pods", "Pods by state", "pods", [*reversed(lines), evictions], "Stacked.", tall=True)


def _stack_samples(points: Series, below: Series) -> list[Sample]:
    floor = {round(point.at_s, 2): point.value for point in below}
    return [
        Sample(p.at_s, None if p.value is None or (base := floor.get(round(p.at_s, 2), 0.0)) is None else p.value + base, p.reason)
        for p in points
    ]


def _gossip_panels(history: History) -> list[Panel]:
    line_for = partial(series_line, history)
    members = [
        line_for("members_alive", "alive", "good"),
        line_for("members_failed", "failed", "bad"),
        line_for("members_left", "left", "wait"),
        line_for("gossip_false_positives", "marked as failed, but running", "ink", "dash"),
        line_for("gossip_missing", "running, but not known as alive", "n2", "dash"),
        line_for("gossip_phantoms", "returned, but dead", "n4", "dash"),
    ]
    views = [
        line_for("gossip_fp", "at a random agent", "bad", "dots"),
        line_for("gossip_fp_minus", "at a healthy agent", "good", "dots"),
    ]
    scores = _lines_per_target(history, "memberlist_health_score", "health score, ")[:2]
    times = RunTimes.from_history(history)
    dropped = "Since the start of a node's pods. An agent's queue has 1,024 messages; more are dropped."
    health = [*scores, line_for("serf_queue_intent", "queued intents", "ink")]
    churn = ChartLine("of the steady pool", "bad", churn_share(history, times) if times else [])
    return [
        Panel("members", "Gossip pool", "members", members, tall=True),
        Panel("churn", "Gossip churn", "share", [churn], "Members that failed, left or joined within 20 s."),
        Panel("joins", "Joins", "per s", [line_for("joins_per_s", "members joining", "good")]),
        Panel("views", "Wrongly marked as failed", "members", views, "Running members that one agent sees as failed."),
        _per_node_panel(history, "handoff", "Dropped gossip messages", "messages", "gossip_handoff_dropped", dropped),
        Panel("returns", "Returned members", "", [line_for("members_returned", "times since the start", "ink")]),
        Panel("gossip", "Gossip's own health", "", health, "Score 0 is healthy, 7 is worst."),
    ]


def _consul_panels(history: History) -> list[Panel]:
    lines = [
        *_latency_lines(history, "agent_read_ms", "each read", found_no_agent),
        ChartLine("p99 over 20 s", "ink", judged_p99(agent_reads(history)) if history.first_event("run") else [], windowed=True),
    ]
    servers = [
        ChartLine("consistent read", "n1", latencies_ms(history, "consul_read_ms")),
        ChartLine("p99 of the reads over 20 s", "ink", judged_p99(reads_at_servers(history)), windowed=True),
        ChartLine("write", "n2", latencies_ms(history, "consul_write_ms")),
    ]
    cap_cores = [None, *(event.get("consul_cap_cores") for event in history.events_of("sizing"))][-1]
    cap = (cap_cores, "cap") if cap_cores else None
    throttled = "Share of scheduler periods in which a server's own cap throttled it."
    return [
        _latency_panel("agents", "Consul at the pods' agents", lines, tall=True),
        _latency_panel("servers", "Consul at the servers", servers),
        Panel("consul-cpu", "CPU of Consul's servers", "cores", _lines_per_target(history, "consul_cpu_cores"), bound=cap),
        Panel("consul-throttled", "Consul's servers throttled", "share", _lines_per_target(history, "consul_throttled_ratio"), throttled),
        Panel("applied", "Applied Raft index", "", _lines_per_target(history, "consul_applied_index"), "A lagging server stays flat."),
        Panel("leader", "Changes of Consul's leader", "", [series_line(history, "leader_changes", "since the start", "ink")]),
    ]


def _platform_panels(history: History) -> list[Panel]:
    """Return the charts of the load balancer and the deploys."""
    line_for = partial(series_line, history)
    answers = latencies_ms(history, "lb_answer_ms")
    backends = [
        line_for("lb_backends_live", "healthy", "good"),
        line_for("lb_config_differs", "different from the catalog", "bad"),
    ]
    failed_deploys = [_never_falling(line) for line in _lines_per_target(history, "deploys_failed", "at ")]
    return [
        Panel("config", "Age of the balancer's backends", "s", [line_for("lb_config_age_s", "since they last matched the catalog", "ink")]),
        Panel("backends", "Backends of the load balancer", "backends", backends),
        _latency_panel("answers", "Requests through the load balancer", [ChartLine("a page", "n1", answers, "dots")]),
        Panel("renders", "Renderings of the balancer's configuration", "", [line_for("lb_rerenders", "since the start", "ink")]),
        Panel("deploys", "Canary deploys", "ms", [line_for("deploy_ms", "until the first answer", "n1", "dots")], "Gaps: failed."),
        Panel("failed", "Failed deploys", "", failed_deploys, "Since the start, by step."),
    ]
