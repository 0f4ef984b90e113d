"""Defines the charts of the report, and prepares them for the page.

A `Panel` is one chart, and each of its `ChartLine`s draws one series of the history. The first half
of this file turns panels into legends and into data for the page's script. The second half lists
the panels by subject. To add a chart, add it to the function of its subject, such as `_log_panels`.
"""

import itertools
import math
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal

from lab.checkers.consul_latency import p99_chart
from lab.checkers.consul_reads import agent_reads, found_no_agent, reads_at_servers
from lab.checkers.links.gossip_churn import churn_share
from lab.checkers.log_backlog import total_backlog
from lab.checkers.machine import IDLE_SHARE_MIN
from lab.checkers.poison import first_arrival_at_s
from lab.checkers.run_times import RunTimes
from lab.checkers.series import (
    Series,
    attempted_samples,
    by_target,
    latencies_ms,
    peak_value,
    present_values,
    steady_range,
    timed_values,
    with_timeouts_as_values,
)
from lab.checkers.system_cpu import system_cpu_shares
from lab.core.formatting import format_range, number, short_node
from lab.core.series import TIMED_OUT_MS
from lab.history.history import History, Sample
from lab.report.thin import ChartPoints, downsample, round_for_chart

LineStyle = Literal["line", "dash", "area", "dots", "rings"]

SUBJECTS = (
    "Kafka and logs",
    "Shippers",
    "Nodes",
    "Pods",
    "Gossip",
    "Consul",
    "Vault",
    "Load balancer and deploys",
)
"""The page folds its charts by these subjects."""

NODE_COLOURS = ("n1", "n2", "n3", "n4", "n5", "n6")
"""App nodes get these colours in order of name. The control plane and the core node are grey."""

PLEG_AGE_S_MAX = 180.0
"""A kubelet reports NotReady once its last list of containers is this old."""

GRACE_PERIOD_S_ON_EXISTING_CLUSTER = 40.0
"""Kubernetes' default is 40 s, and 50 s since 1.32."""

SYSTEM_SERVICES_PANEL = "services"

LATENCY_NOTE = "Log scale. Requests without an answer are shown at their time-out."

_CONTROL_PLANE_OR_CORE_NODE = r"(-control-plane|(?<!neighbour)(?<!neighbour-\d)-worker)$"
_TALL_HEIGHT_PX = 190
_NORMAL_HEIGHT_PX = 124
_FLAT_HEIGHT_PX = 56


@dataclass(frozen=True, slots=True)
class ChartLine:
    """Holds one series of a chart.

    Args:
        tone: the name of the line's colour in the style sheet.
        own: the values before stacking, if the line is a stacked area.
        windowed: whether each point depends on earlier samples. Such a line cannot be computed
            from a batch of new samples alone.
    """

    label: str
    tone: str
    points: Series
    style: LineStyle = "line"
    own: Series | None = None
    windowed: bool = False

    @property
    def unstacked_points(self) -> Series:
        """Return the points as they were measured, even if they are drawn on top of others."""
        return self.points if self.own is None else self.own


@dataclass(frozen=True, slots=True)
class Panel:
    """Holds one chart.

    Args:
        note: a short explanation for the reader.
        log: whether the scale is logarithmic.
        bound: the value and the label of a dashed threshold line.
        subject: one of `SUBJECTS`, which `build_panels` fills in.
        extreme: which value of each line the legend gives.
    """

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


def build_panels(history: History) -> list[Panel]:
    """Return the charts from cause to effect, without the charts and lines that have no samples."""
    panels_of_subjects: tuple[Iterable[Panel], ...] = (
        _log_panels(history),
        _shipper_panels(history),
        _node_panels(history),
        _pod_panels(history),
        _gossip_panels(history),
        _consul_panels(history),
        _vault_panels(history),
        _balancer_and_deploy_panels(history),
    )

    sampled_panels = []
    for subject, panels in zip(SUBJECTS, panels_of_subjects, strict=True):
        for panel in panels:
            lines = [line for line in panel.lines if line.points]
            if lines:
                sampled_panels.append(replace(panel, subject=subject, lines=lines))
    return sampled_panels


def split_off_zero_panels(
    panels: Iterable[Panel], begin_s: float, end_s: float
) -> tuple[list[Panel], dict[str, str]]:
    """Return the charts that are not all zero in this period, and name the rest by subject.

    The second result looks like `{"Gossip": "These stayed at zero: Joins; Gossip churn."}`.
    """
    shown_panels = []
    zero_titles = defaultdict(list)
    for panel in panels:
        points = []
        for line in panel.lines:
            points += [point for point in line.points if begin_s <= point.at_s <= end_s]
        values = present_values(points)
        if not values or any(values):
            shown_panels.append(panel)
            continue

        title = panel.title
        missing = len(points) - len(values)
        if missing:
            title += f" ({missing:,} of {len(points):,} samples are missing)"
        zero_titles[panel.subject].append(title)

    sentences = {
        subject: f"These stayed at zero: {'; '.join(titles)}."
        for subject, titles in zero_titles.items()
    }
    return shown_panels, sentences


def legend_rows(panel: Panel, times: RunTimes | None) -> list[dict[str, str]]:
    """Return each line's steady range and peak as text, for readers who cannot see the chart."""
    return [legend_row(line, panel, times) for line in panel.lines]


def legend_row(line: ChartLine, panel: Panel, times: RunTimes | None) -> dict[str, str]:
    """Return one row of `legend_rows`.

    The peak is that of the judged time. The page's script narrows it to the time that is shown.
    """
    points = line.unstacked_points
    steady_text = "-"
    if times:
        points = [point for point in points if times.begin_s <= point.at_s <= times.end_s]
        steady = steady_range(points, times)
        if steady:
            steady_text = format_range(steady.low, steady.high, panel.unit)

    if panel.extreme == "low":
        peak_text = number(min(present_values(points), default=None), panel.unit)
    else:
        peak_text = number(peak_value(points), panel.unit)
    if panel.unit == "ms" and _has_unanswered_request(points):
        peak_text += " or no answer"

    appearance = {"label": line.label, "tone": line.tone, "style": line.style}
    return {**appearance, "steady": steady_text, "peak": peak_text}


def _has_unanswered_request(points: Series) -> bool:
    return any(point.value is None and point.target and point.asked for point in points)


def embedded_chart_data(
    panel: Panel, begin_s: float, end_s: float, origin_s: float = 0.0
) -> dict[str, Any]:
    """Return the data from which the page's script draws a chart. Times count from `origin_s`."""
    lines = []
    distinct_values = set()
    for line in panel.lines:
        times_s, values = downsample(line.points, begin_s, end_s)
        distinct_values.update(values)

        appearance = {"label": line.label, "tone": line.tone, "style": line.style}
        count = sum(begin_s <= point.at_s <= end_s for point in line.points)
        lines.append({**appearance, "n": count, "x": _shift_times(times_s, origin_s), "y": values})

    if panel.tall:
        height = _TALL_HEIGHT_PX
    elif len(distinct_values) <= 1:
        height = _FLAT_HEIGHT_PX
    else:
        height = _NORMAL_HEIGHT_PX

    return {
        "id": panel.id,
        "unit": panel.unit,
        "log": panel.log,
        "height": height,
        "bound": panel.bound[0] if panel.bound else None,
        "title": panel.title,
        "lines": lines,
    }


def points_to_append(batch: History, origin_s: float) -> dict[str, dict[str, ChartPoints]]:
    """Return the points of a batch of new samples by chart and line, for the live page."""
    points: dict[str, dict[str, ChartPoints]] = defaultdict(dict)
    for panel in build_panels(batch):
        for line in panel.lines:
            if not line.windowed:
                times_s, values = round_for_chart(line.unstacked_points)
                points[panel.id][line.label] = (_shift_times(times_s, origin_s), values)
    return dict(points)


def _shift_times(times_s: Iterable[float], origin_s: float) -> list[float]:
    return [round(at_s - origin_s, 2) for at_s in times_s]


def node_colour(node: str, nodes: Sequence[str]) -> str:
    """Return the colour of one of `nodes`, which is the same in every chart."""
    app_nodes = sorted(name for name in nodes if not re.search(_CONTROL_PLANE_OR_CORE_NODE, name))
    if node not in app_nodes:
        return "grey"
    return NODE_COLOURS[app_nodes.index(node) % len(NODE_COLOURS)]


def series_line(
    history: History, name: str, label: str, tone: str, style: LineStyle = "line"
) -> ChartLine:
    """Return one line with the samples of all targets of a series, in order of time."""
    return ChartLine(label, tone, history.samples(name), style)


def _lines_per_target(history: History, series: str, prefix: str = "") -> list[ChartLine]:
    """Return a line for each target of a series, but no more lines than there are colours."""
    samples = by_target(history.samples(series))
    tones = zip(samples, NODE_COLOURS, strict=False)
    return [ChartLine(prefix + target, tone, samples[target]) for target, tone in tones]


def _latency_lines(
    history: History, series: str, label: str, is_gone: Callable[[Sample], bool] = lambda _: False
) -> list[ChartLine]:
    """Return a dot for each answer, and a ring at the time-out for each request without one.

    `is_gone` tells that a failed request found nobody to ask. No percentile counts such a request.
    """
    requests = attempted_samples(history, series)
    answered = [request for request in requests if request.value is not None]
    unanswered = [request for request in requests if request.value is None]

    rings = [replace(request, value=TIMED_OUT_MS[series], target="") for request in unanswered]
    failed = [ring for ring in rings if not is_gone(ring)]
    gone = [ring for ring in rings if is_gone(ring)]
    return [
        ChartLine(label, "n1", answered, "dots"),
        ChartLine("failed", "bad", failed, "rings"),
        ChartLine("pod gone, not counted", "grey", gone, "rings"),
    ]


def _latency_panel(
    panel_id: str, title: str, lines: Sequence[ChartLine], *, tall: bool = False
) -> Panel:
    return Panel(panel_id, title, "ms", lines, LATENCY_NOTE, log=True, tall=tall)


def _per_node_panel(
    history: History, panel_id: str, title: str, unit: str, series: str, note: str = ""
) -> Panel:
    """Return a chart with a line for each node. Latencies are dots on a logarithmic scale."""
    samples = history.samples(series)
    is_latency = series in TIMED_OUT_MS
    if is_latency:
        samples = with_timeouts_as_values(samples, TIMED_OUT_MS[series])
        note = f"{note} Timed-out calls are shown at their time-out.".strip()
    samples_by_node: dict[str, list[Sample]] = by_target(samples)

    if series == "sidecar_cpu_cores":
        clipped = _clip_to_node_peak(history, samples_by_node)
        if clipped != samples_by_node:
            samples_by_node = clipped
            note += " Counted in bursts in this run, so peaks are cut at that of the node."

    nodes = sorted({event["node"] for event in history.events_of("node")} | set(samples_by_node))
    lines = []
    for node, points in samples_by_node.items():
        style = "dots" if is_latency else _node_line_style(node)
        lines.append(ChartLine(short_node(node), node_colour(node, nodes), points, style))
    lines.sort(key=lambda line: (line.tone != "grey", line.label))

    bounds = {
        "lease_gap_s": _grace_period_bound(history),
        "kubelet_list_age_s": (PLEG_AGE_S_MAX, "not Ready"),
    }
    return Panel(panel_id, title, unit, lines, note, log=is_latency, bound=bounds.get(series))


def _node_line_style(node: str) -> LineStyle:
    # The control plane has the same colour as the core node.
    return "dash" if node.endswith("-control-plane") else "line"


def _grace_period_bound(history: History) -> tuple[float, str] | None:
    """Return the lease gap after which Kubernetes marks a node NotReady, if the history has it."""
    host = history.header.get("host") or {}
    if "server" in host:
        return GRACE_PERIOD_S_ON_EXISTING_CLUSTER, "default grace period"

    grace_s = history.header["experiment"].get("shape", {}).get("node_grace_period_s")
    if not isinstance(grace_s, int | float):
        return None
    return grace_s, f"NotReady after {grace_s:g} s"


def _clip_to_node_peak(history: History, cores: dict[str, list[Sample]]) -> dict[str, list[Sample]]:
    """Clip the loggers' CPU use at their node's peak, as some histories count it in bursts."""
    clipped = {}
    for node, points in cores.items():
        peak = peak_value(history.samples("node_cpu_cores", node)) or math.inf
        clipped[node] = [_clip(point, peak) for point in points]
    return clipped


def _clip(point: Sample, ceiling: float) -> Sample:
    return replace(point, value=ceiling) if (point.value or 0) > ceiling else point


def _log_panels(history: History) -> Iterator[Panel]:
    line = partial(series_line, history)

    answers = line("kafka_answer_ms", "metadata request", "ink")
    yield Panel("kafka", "Kafka's answer", "ms", [answers], "Gaps: no answer.", log=True)

    shipped = line("shipped_lines_per_s", "per second", "flood")
    yield Panel("shipped", "Log lines to Kafka", "lines/s", [shipped])

    total = ChartLine("all nodes", "flood", total_backlog(history))
    largest = line("log_backlog_bytes_max", "largest in a pod", "grey")
    yield Panel("backlog", "Log backlog", "B", [total, largest], "Written, but not at Kafka yet.")

    delay = line("kafka_throttle_s", "one client id at a time", "ink")
    yield Panel("throttle", "Delay by Kafka's quota", "s", [delay])


def _shipper_panels(history: History) -> Iterator[Panel]:
    """Yield charts with a line per shipper. A DaemonSet is dashed, in its sidecar's colour."""
    shippers = sorted(history.targets("shipper_cpu_cores"))
    sidecars = dict.fromkeys(name.removesuffix("-daemonset") for name in shippers)
    tones = dict(zip(sidecars, itertools.cycle((*NODE_COLOURS, "ink", "grey"))))

    def panel(series: str, title: str, unit: str, note: str) -> Panel:
        lines = []
        for name, points in by_target(history.samples(series)).items():
            tone = tones.get(name.removesuffix("-daemonset"), "ink")
            style: LineStyle = "dash" if name.endswith("-daemonset") else "line"
            lines.append(ChartLine(name, tone, points, style))
        return Panel(series.replace("_", "-"), title, unit, lines, note, tall=True)

    note = "What remains at the end is lost."
    yield panel("shipper_undelivered_lines", "Undelivered lines", "lines", note)
    yield panel("shipper_memory_bytes", "Memory of the shippers", "B", "The largest container.")
    yield panel("shipper_disk_bytes", "Disk of the shippers", "B", "The largest state folder.")
    yield panel("shipper_cpu_cores", "CPU of the shippers", "cores", "All containers together.")


def _node_panels(history: History) -> Iterator[Panel]:
    panel = partial(_per_node_panel, history)

    note = "The core node (on kind: worker) runs Kafka, Consul and Vault."
    yield panel("cpu", "CPU of the nodes", "cores", "node_cpu_cores", note)

    title = "CPU of kubelet, runtime and system services"
    note = _system_services_note(history)
    yield panel(SYSTEM_SERVICES_PANEL, title, "cores", "system_services_cpu_cores", note)

    note = "Sum of all pods on a node."
    yield panel("loggers", "CPU of the loggers", "cores", "sidecar_cpu_cores", note)
    yield panel("agents-cpu", "CPU of the Consul agents", "cores", "consul_agent_cpu_cores", note)

    note = "Share of scheduler periods in which the node was CPU-throttled."
    yield panel("throttled", "Throttled", "share", "node_throttled_ratio", note)

    note = "Time since the kubelet last renewed its lease."
    yield panel("lease", "Lease gap", "s", "lease_gap_s", note)

    yield panel("cri", "Container runtime's answer", "ms", "cri_latency_ms")

    note = "Time until the runtime reported it."
    yield panel("status", "State of a stopping container", "ms", "container_status_ms", note)

    note = "Time since it started; normally 1 s."
    yield panel("listed", "Kubelet's last list of containers", "s", "kubelet_list_age_s", note)

    yield panel("runtime", "CPU of the container runtime", "cores", "runtime_cpu_cores")
    yield _machine_idle_panel(history)


def _system_services_note(history: History) -> str:
    note = "What a node uses less what its pods use."
    times = RunTimes.from_history(history)
    shares = system_cpu_shares(history, times) if times else {}
    if not shares:
        return note

    texts = [f"{short_node(node)} {number(shares[node], 'share')}" for node in sorted(shares)]
    return (
        f"{note} The least that they got in the flood, or before the node was lost, "
        f"of what they use at rest: {', '.join(texts)}."
    )


def _machine_idle_panel(history: History) -> Panel:
    idle_by_core = by_target(history.samples("host_idle_ratio"))
    lines = [ChartLine("all cores", "ink", idle_by_core.pop("host", []))]
    for core, tone in zip(idle_by_core, itertools.cycle(NODE_COLOURS)):
        lines.append(ChartLine(core, tone, idle_by_core[core], "dash"))

    title = "Idle CPU of the machine"
    note = "Dashed: the cores that nodes are pinned to." if idle_by_core else ""
    bound = (IDLE_SHARE_MIN, "saturated")
    return Panel("idle", title, "share", lines, note, bound=bound, extreme="low")


def _pod_panels(history: History) -> Iterator[Panel]:
    panel = partial(_per_node_panel, history)
    yield _pod_state_panel(history)

    note = "Still running half a minute after they should have ended."
    yield panel("late", "Pods that cannot stop", "pods", "pods_not_stopped", note)

    note = "Not running half a minute after they were created."
    yield panel("unborn", "Pods that cannot start", "pods", "pods_not_started", note)


def _pod_state_panel(history: History) -> Panel:
    areas = []
    stacked: list[Sample] = []
    for state, tone in (("running", "good"), ("pending", "wait"), ("terminating", "bad")):
        counts = history.samples(f"pods_{state}")
        stacked = _stack_samples(counts, stacked)
        areas.append(ChartLine(state, tone, stacked, "area", own=counts))

    evictions = series_line(history, "evictions_total", "evicted so far", "ink")
    serving = series_line(history, "lb_backends_live", "serving", "flood", "dash")
    lines = [*reversed(areas), evictions, serving]
    note = (
        "The areas are stacked, and are Kubernetes' view: it counts no pod of a NotReady node as "
        "running, although such a pod may still serve as a healthy backend of the balancer."
    )
    return Panel("pods", "Pods by state", "pods", lines, note, tall=True)


def _stack_samples(points: Series, below: Series) -> list[Sample]:
    """Add to each point the value below it at the same time. A gap in either series stays a gap."""
    base_by_time = {round(point.at_s, 2): point.value for point in below}

    stacked = []
    for point in points:
        base = base_by_time.get(round(point.at_s, 2), 0.0)
        total = None if point.value is None or base is None else point.value + base
        stacked.append(Sample(point.at_s, total, point.reason))
    return stacked


def _poison_panels(history: History) -> Iterator[Panel]:
    line = partial(series_line, history)

    phantoms = [
        line("gossip_phantoms", "at a server", "bad"),
        line("gossip_agent_phantoms", "at a random agent", "n4", "dots"),
        line("stand_in_members_alive", "simulated members that really live", "good"),
    ]
    note = "Members that are gone, but listed as alive. In a gap, Consul was too slow to answer."
    yield Panel("poison", "Poison in the gossip pool", "members", phantoms, note, tall=True)

    note = "Since the start of the run. A busy agent drops messages when its queue is full."
    series = "gossip_deaths_dropped"
    yield _per_node_panel(history, "deaths", "Dropped deaths", "messages", series, note)


def _simulated_joins_line(history: History) -> ChartLine:
    totals = timed_values(history.samples("stand_in_members_total"))
    rates = [
        Sample(at_s, (total - earlier_total) / (at_s - earlier_s))
        for (earlier_s, earlier_total), (at_s, total) in itertools.pairwise(totals)
        if at_s > earlier_s
    ]
    return ChartLine("simulated members", "n4", rates, windowed=True)


def _gossip_panels(history: History) -> Iterator[Panel]:
    line = partial(series_line, history)

    members = [
        line("members_alive", "alive", "good"),
        line("members_failed", "failed", "bad"),
        line("members_left", "left", "wait"),
        line("gossip_false_positives", "marked as failed, but running", "ink", "dash"),
        line("gossip_missing", "running, but not known as alive", "n2", "dash"),
        line("gossip_phantoms", "stale: gone, but listed as alive", "n4", "dash"),
    ]
    yield Panel("members", "Gossip pool", "members", members, tall=True)
    if first_arrival_at_s(history) is not None:
        yield from _poison_panels(history)

    times = RunTimes.from_history(history)
    churn = ChartLine("of the steady pool", "bad", churn_share(history, times) if times else [])
    note = "Members that failed, left or joined within 20 s."
    joins = [line("joins_per_s", "members joining", "good")]
    if first_arrival_at_s(history) is None:
        yield Panel("churn", "Gossip churn", "share", [churn], note)
        yield Panel("joins", "Joins", "per s", joins)
    else:
        # Among thousands of simulated members, the probe no longer follows the real ones.
        yield Panel("churn", "Gossip churn before simulated members came", "share", [churn], note)
        note = "Joins of real members are only counted until the simulated ones come."
        yield Panel("joins", "Joins", "per s", [*joins, _simulated_joins_line(history)], note)

    views = [
        line("gossip_fp", "at a random agent", "bad", "dots"),
        line("gossip_fp_minus", "at a healthy agent", "good", "dots"),
    ]
    note = "Running members that one agent sees as failed."
    yield Panel("views", "Wrongly marked as failed", "members", views, note)

    title = "Dropped gossip messages"
    note = (
        "Since the start of a node's pods. An agent's queue has 1,024 messages; more are dropped."
    )
    yield _per_node_panel(history, "handoff", title, "messages", "gossip_handoff_dropped", note)

    returns = line("members_returned", "times since the start", "ink")
    yield Panel("returns", "Returned members", "", [returns])

    scores = _lines_per_target(history, "memberlist_health_score", "health score, ")[:2]
    health = [*scores, line("serf_queue_intent", "queued intents", "ink")]
    yield Panel("gossip", "Gossip's own health", "", health, "Score 0 is healthy, 7 is worst.")


def _consul_panels(history: History) -> Iterator[Panel]:
    agent_p99 = p99_chart(agent_reads(history)) if history.first_event("run") else []
    at_agents = _latency_lines(history, "agent_read_ms", "each read", found_no_agent)
    at_agents.append(ChartLine("p99 over 20 s", "ink", agent_p99, windowed=True))
    yield _latency_panel("agents", "Consul at the pods' agents", at_agents, tall=True)

    server_p99 = p99_chart(reads_at_servers(history))
    at_servers = [
        ChartLine("consistent read", "n1", latencies_ms(history, "consul_read_ms")),
        ChartLine("p99 of the reads over 20 s", "ink", server_p99, windowed=True),
        ChartLine("write", "n2", latencies_ms(history, "consul_write_ms")),
    ]
    yield _latency_panel("servers", "Consul at the servers", at_servers)

    sizings = list(history.events_of("sizing"))
    cap_cores = sizings[-1].get("consul_cap_cores") if sizings else None
    cap = (cap_cores, "cap") if cap_cores else None
    cpu = _lines_per_target(history, "consul_cpu_cores")
    yield Panel("consul-cpu", "CPU of Consul's servers", "cores", cpu, bound=cap)

    throttled = _lines_per_target(history, "consul_throttled_ratio")
    note = "Share of scheduler periods in which a server's own cap throttled it."
    yield Panel("consul-throttled", "Consul's servers throttled", "share", throttled, note)

    applied = _lines_per_target(history, "consul_applied_index")
    yield Panel("applied", "Applied Raft index", "", applied, "A lagging server stays flat.")

    changes = series_line(history, "leader_changes", "since the start", "ink")
    yield Panel("leader", "Changes of Consul's leader", "", [changes])


def _vault_panels(history: History) -> Iterator[Panel]:
    logins = _latency_lines(history, "vault_login_ms", "each login")
    yield _latency_panel("logins", "Vault logins", logins)


def _balancer_and_deploy_panels(history: History) -> Iterator[Panel]:
    line = partial(series_line, history)

    age = line("lb_config_age_s", "since they last matched the catalog", "ink")
    yield Panel("config", "Age of the balancer's backends", "s", [age])

    healthy = line("lb_backends_live", "healthy", "good")
    different = line("lb_config_differs", "different from the catalog", "bad")
    yield Panel("backends", "Backends of the load balancer", "backends", [healthy, different])

    answers = ChartLine("a page", "n1", latencies_ms(history, "lb_answer_ms"), "dots")
    yield _latency_panel("answers", "Requests through the load balancer", [answers])

    renderings = line("lb_rerenders", "since the start", "ink")
    yield Panel("renders", "Renderings of the balancer's configuration", "", [renderings])

    deploys = line("deploy_ms", "until the first answer", "n1", "dots")
    yield Panel("deploys", "Canary deploys", "ms", [deploys], "Gaps: failed.")

    totals_by_step = _lines_per_target(history, "deploys_failed", "at ")
    failures = [_in_rising_order(totals) for totals in totals_by_step]
    yield Panel("failed", "Failed deploys", "", failures, "Since the start, by step.")


def _in_rising_order(line: ChartLine) -> ChartLine:
    """Sort a line's running totals, since measurements that overlap can be stored out of order."""
    counted = [point for point in line.points if point.value is not None]
    totals = sorted(present_values(counted))
    points = [replace(point, value=total) for point, total in zip(counted, totals, strict=True)]
    return replace(line, points=points)
