"""Words what happens in a run for a newcomer: one sentence for each event that matters, without the lab's internal states."""

from lab.core.formatting import NBSP, long_duration, number, short_node
from lab.faults.slow_network import PATH_WORDS
from lab.faults.table import ACTIONS
from lab.history.history import Event
from lab.live.frame import format_pod_counts
from lab.report.events import describe_event
from lab.report.run.state import RunState

FAULT_SENTENCES = {
    "pause-broker": {"injected": "Kafka is frozen", "healed": "Kafka is back"},
    "stop-broker": {"injected": "Kafka is stopped", "healed": "Kafka is back"},
    "kill-consul-leader": {"injected": "Consul's leader is killed"},
}
"""Any other fault is told by its name."""


def tell_event(event: Event, state: RunState) -> str | None:
    """Return the sentence for an event that `state` already includes, or None if only `--verbose` shows it."""
    sentence = None
    match event.kind:
        case "phase" if (event["phase"], event["state"]) == ("steady", "begin"):
            sentence = "The load is running, and the lab measures the steady state."
        case "fault" if event["change"] == "hit":
            sentence = f"{event['fault']} hits {', '.join(event.get('pods', ())) or 'no pod'}"
        case "fault" if event["change"] in ("injected", "healed"):
            sentence = _tell_fault(event, state)
        case "backlog" if event["state"] == "write":
            backlog_s = state.experiment.get("workload", {}).get("backlog_s", 0)
            sentence = f"the pods write the logs of an outage of {long_duration(backlog_s)}, as a time-lapse"
        case "locust" if event.get("profile") == "flood":
            sentence = f"the synthetic log burst {'starts' if event['change'] == 'start' else 'ends'}"
        case "node":
            sentence = _tell_node(event["node"], state)
        case "action":
            sentence = describe_event(event)
        case "recovery":
            sentence = f"the {'platform has' if event['state'] in ('recovered', 'relapsed') else 'run is'} {event['state']}"
        case "end" if state.ended != "completed":
            sentence = f"run {state.ended}"
    return sentence


def tell_state(state: RunState) -> str:
    """Return the sign of life of a run: what is known of its nodes, its pods and Consul."""
    ready = sum(changes[-1][1] == "True" for changes in state.nodes.values())
    pods = format_pod_counts(state, ("running", "pending"))
    counts = {"nodes": f"{ready} of {len(state.nodes)} Ready" if state.nodes else "?", "pods": pods}
    counts["Consul p99"] = "?" if state.p99_ms is None else number(state.p99_ms, "answer ms").replace(NBSP, " ")
    return "; ".join(f"{name}: {text}" for name, text in counts.items() if text != "?") or "the run continues"


def _tell_fault(event: Event, state: RunState) -> str | None:
    """Tell an injection or a heal. The heal of a kill is left out, because it repairs nothing."""
    name, change = event["fault"], event["change"]
    if change == "healed" and name in ACTIONS and ACTIONS[name].acts_once:
        return None
    if name == "slow-network":
        return _tell_network(event, state)
    return FAULT_SENTENCES.get(name, {}).get(change, f"{name} is {change}")


def _tell_network(event: Event, state: RunState) -> str:
    """Name the path, because several may be slow at once. Older histories do not say which fault an event belongs to."""
    faults = dict(enumerate(state.experiment.get("faults", ())))
    settings = faults.get(event.get("number"), {})
    path = PATH_WORDS.get(settings.get("path", ""))
    network = f"the network {path}" if path else "the network"
    if event["change"] == "healed":
        return f"{network} is normal again"
    if settings.get("loss_ratio") == 1:
        return f"{network} is partitioned"
    if settings.get("delay_ms") == 0:
        return f"{network} loses packets"
    return f"{network} is slow"


def _tell_node(node: str, state: RunState) -> str | None:
    """Like kubectl, call a node NotReady whether its condition is False or Unknown."""
    *earlier, is_ready = (ready == "True" for _, ready in state.nodes[node])
    if not earlier or earlier[-1] == is_ready:
        return None
    return f"node {short_node(node)} is {'Ready again' if is_ready else 'NotReady'}"
