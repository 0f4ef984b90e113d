"""Describes each kind of event in one short line."""

from collections.abc import Callable

from lab.core.formatting import number, short_node
from lab.core.series import find_series
from lab.history.history import Event

_SUBJECTS_BY_SERIES = {
    "kafka_answer_ms": "Kafka's response time",
    "log_backlog_bytes": "backlog of logs on {}",
    "shipped_lines_per_s": "log lines that reach Kafka",
    "node_throttled_ratio": "throttled CPU periods of {}",
    "lease_gap_s": "time since {} renewed its lease",
    "cri_latency_ms": "response time of the runtime on {}",
    "members_left": "members that left the gossip pool",
    "members_failed": "failed members of the gossip pool",
    "agent_read_ms": "read through a Consul agent",
    "consul_read_ms": "read from Consul's servers",
    "consul_write_ms": "write to Consul's servers",
    "vault_login_ms": "login to {}",
    "vault_health_code": "HTTP status of {}",
    "lb_backends_live": "healthy backends of the load balancer",
    "lb_config_age_s": "time for which the load balancer is stale",
    "lb_answer_ms": "request through the load balancer",
    "deploy_ms": "canary deploy",
}
"""The series that make links fire are named in words. `{}` stands for the target."""

_READY_CHANGE_TEXTS = {"True": "became Ready", "False": "became NotReady", "Unknown": "was lost: Ready became Unknown"}


def describe_event(event: Event) -> str:
    """Describe the event without its time."""
    return _DESCRIBERS_BY_KIND[event.kind](event) if event.kind in _DESCRIBERS_BY_KIND else event.kind


def _describe_pod_event(event: Event) -> str:
    place = f" on {short_node(event['node'])}" if event.get("node") else ""
    reason = f" ({event['reason']})" if event.get("reason") else ""
    return f"pod {event['pod']}{place}: {event['change']}{reason}"


def _describe_action(event: Event) -> str:
    detail = event.get("evidence") or event.get("reason")
    return f"action {event['action']}: {event['change']}{f' ({detail})' if detail else ''}"


def _describe_sample(event: Event) -> str:
    target = short_node(str(event["target"]))
    series = event["series"]
    subject = _SUBJECTS_BY_SERIES[series].format(target) if series in _SUBJECTS_BY_SERIES else f"{series} of {target}"
    if event["value"] is None:
        return f"{subject}: no value ({event.get('reason') or 'no reason given'})"
    return f"{subject}: {number(event['value'], find_series(series).unit)}"


_DESCRIBERS_BY_KIND: dict[str, Callable[[Event], str]] = {
    "run": lambda event: f"the run: {event.get('command') or event['experiment']['name']}",
    "phase": lambda event: f"phase {event['phase']} {'begins' if event['state'] == 'begin' else 'ends'}",
    "step": lambda event: f"timeline step {event['step']} {'begins' if event['state'] == 'begin' else 'has been carried out'}",
    "fault": "fault {0[fault]} on {0[target]}: {0[change]}".format,
    "action": _describe_action,
    "recovery": "recovery: {0[state]}".format,
    "sample": _describe_sample,
    "node": lambda event: f"node {short_node(event['node'])} {_READY_CHANGE_TEXTS.get(event['ready'], event['ready'])}",
    "pod": _describe_pod_event,
    "cpu_weight": lambda event: f"the CPU weight of {event['group']} on {short_node(event['node'])}: {event['change']}",
    "cpu_setting": "{0[message]}".format,
    "kube_event": "Kubernetes about {0[object]}: {0[reason]}, {0[message]}".format,
    "service_exit": "{0[service]} exited: {0[reason]}".format,
    "log_file": lambda event: f"log of {event['name']}: {event.get('problem') or 'saved'}",
    "member_change": lambda event: f"gossip member {event['member']}: {event['state']}",
    "locust": lambda event: f"load generator: {event.get('profile', 'load')} {'starts' if event['change'] == 'start' else 'stops'}",
    "answers": lambda event: f"pods that answered users: {len(event['pods'])}",
    "accounting": lambda event: f"log lines counted: {event.get('delivered') or 0:,} of {event.get('written') or 0:,} delivered",
    "probes": lambda event: f"{len(event.get('names', ()))} probes start",
    "lab": lambda event: f"the lab's own cost: {event.get('samples') or 0:,} samples",
    "end": lambda event: f"the run {event['status']}{': ' if event.get('reason') else ''}{event.get('reason') or ''}",
}
