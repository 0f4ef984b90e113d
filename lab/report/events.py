"""Describes each event of a history in one short line, such as "node worker2 became NotReady".

To describe a new kind of event, add a line to `_DESCRIBERS_BY_KIND`.
"""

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
    "stand_in_members_total": "simulated members that the lab has sent into the gossip pool",
    "gossip_phantoms": "stale members that a Consul server lists as alive",
    "gossip_deaths_dropped": "dropped messages about a member's death",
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

_CHANGES_BY_READY_STATUS = {
    "True": "became Ready",
    "False": "became NotReady",
    "Unknown": "was lost: Ready became Unknown",
}


def describe_event(event: Event) -> str:
    """Describe the event without its time. An event of an unknown kind is named by its kind."""
    describe = _DESCRIBERS_BY_KIND.get(event.kind)
    return describe(event) if describe else event.kind


def _describe_run(event: Event) -> str:
    name = event.get("command") or event["experiment"]["name"]
    return f"the run: {name}"


def _describe_phase(event: Event) -> str:
    change = "begins" if event["state"] == "begin" else "ends"
    return f"phase {event['phase']} {change}"


def _describe_step(event: Event) -> str:
    change = "begins" if event["state"] == "begin" else "has been carried out"
    return f"timeline step {event['step']} {change}"


def _describe_action(event: Event) -> str:
    text = f"action {event['action']}: {event['change']}"
    detail = event.get("evidence") or event.get("reason")
    return f"{text} ({detail})" if detail else text


def _describe_sample(event: Event) -> str:
    target = short_node(str(event["target"]))
    series = event["series"]
    if series in _SUBJECTS_BY_SERIES:
        subject = _SUBJECTS_BY_SERIES[series].format(target)
    else:
        subject = f"{series} of {target}"

    if event["value"] is None:
        reason = event.get("reason") or "no reason given"
        return f"{subject}: no value ({reason})"
    return f"{subject}: {number(event['value'], find_series(series).unit)}"


def _describe_node(event: Event) -> str:
    change = _CHANGES_BY_READY_STATUS.get(event["ready"], event["ready"])
    return f"node {short_node(event['node'])} {change}"


def _describe_pod(event: Event) -> str:
    place = f" on {short_node(event['node'])}" if event.get("node") else ""
    reason = f" ({event['reason']})" if event.get("reason") else ""
    return f"pod {event['pod']}{place}: {event['change']}{reason}"


def _describe_cpu_weight(event: Event) -> str:
    return f"the CPU weight of {event['group']} on {short_node(event['node'])}: {event['change']}"


def _describe_log_file(event: Event) -> str:
    state = event.get("problem") or "saved"
    return f"log of {event['name']}: {state}"


def _describe_load(event: Event) -> str:
    change = "starts" if event["change"] == "start" else "stops"
    return f"load generator: {event.get('profile', 'load')} {change}"


def _describe_accounting(event: Event) -> str:
    delivered = event.get("delivered") or 0
    written = event.get("written") or 0
    return f"log lines counted: {delivered:,} of {written:,} delivered"


def _describe_lab_cost(event: Event) -> str:
    samples = event.get("samples") or 0
    return f"the lab's own cost: {samples:,} samples"


def _describe_end(event: Event) -> str:
    if event.get("reason"):
        return f"the run {event['status']}: {event['reason']}"
    return f"the run {event['status']}"


_DESCRIBERS_BY_KIND: dict[str, Callable[[Event], str]] = {
    "run": _describe_run,
    "phase": _describe_phase,
    "step": _describe_step,
    "fault": lambda event: f"fault {event['fault']} on {event['target']}: {event['change']}",
    "action": _describe_action,
    "recovery": lambda event: f"recovery: {event['state']}",
    "sample": _describe_sample,
    "node": _describe_node,
    "pod": _describe_pod,
    "cpu_weight": _describe_cpu_weight,
    "cpu_setting": lambda event: str(event["message"]),
    "kube_event": lambda event: (
        f"Kubernetes about {event['object']}: {event['reason']}, {event['message']}"
    ),
    "service_exit": lambda event: f"{event['service']} exited: {event['reason']}",
    "log_file": _describe_log_file,
    "member_change": lambda event: f"gossip member {event['member']}: {event['state']}",
    "locust": _describe_load,
    "answers": lambda event: f"pods that answered users: {len(event['pods'])}",
    "target_scrape": lambda event: (
        f"scrape of {short_node(event['target'].get('instance', 'a target'))}"
    ),
    "accounting": _describe_accounting,
    "probes": lambda event: f"{len(event.get('names', ()))} probes start",
    "lab": _describe_lab_cost,
    "end": _describe_end,
}
