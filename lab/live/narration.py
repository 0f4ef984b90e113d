"""Describes the events of a run for a newcomer, with one sentence for each event that matters.

`lab.live.plain_lines` prints these sentences. The lab's internal states, such as the steps of an
injection, get no sentence here, and only `--verbose` shows them.

The sentences are clauses without a full stop, because each is printed after its time. Only the one
for the steady phase comes before there are times, so it stands alone.
"""

from lab.core.formatting import long_duration, short_node
from lab.faults.slow_network import PATH_WORDS
from lab.faults.table import ACTIONS
from lab.history.history import Event
from lab.report.events import describe_event
from lab.report.run.state import RunState

FAULT_SENTENCES = {
    "pause-broker": {"injected": "Kafka is frozen", "healed": "Kafka is back"},
    "stop-broker": {"injected": "Kafka is stopped", "healed": "Kafka is back"},
    "kill-consul-leader": {"injected": "Consul's leader is killed"},
}
"""Any other fault is called by its name: "kill-pod is injected"."""


def narrate_event(event: Event, run: RunState) -> str | None:
    """Return the sentence for an event, or None. `run` must already include the event."""
    sentence = None
    match event.kind:
        case "phase" if event["phase"] == "steady" and event["state"] == "begin":
            sentence = "The load is running, and the lab measures the steady state."
        case "fault":
            sentence = _narrate_fault(event, run)
        case "backlog" if event["state"] == "write":
            # To save time, the pods write the logs of a long outage during a short one.
            outage = long_duration(run.experiment.get("workload", {}).get("backlog_s", 0))
            sentence = f"the pods write the logs of an outage of {outage}, as a time-lapse"
        case "locust" if event.get("profile") == "flood":
            verb = "starts" if event["change"] == "start" else "ends"
            sentence = f"the synthetic log burst {verb}"
        case "node":
            sentence = _narrate_node(event["node"], run)
        case "action":
            sentence = describe_event(event)
        case "recovery":
            sentence = _narrate_recovery(event)
        case "end" if run.ended != "completed":
            sentence = f"run {run.ended}"
    return sentence


def _narrate_fault(event: Event, run: RunState) -> str | None:
    change = event["change"]
    if change == "hit":  # A fault such as kill-pod has acted on some pods.
        pods = ", ".join(event.get("pods", ())) or "no pod"
        return f"{event['fault']} hits {pods}"
    if change not in ("injected", "healed"):
        return None

    name = event["fault"]
    if change == "healed" and name in ACTIONS and ACTIONS[name].acts_once:
        return None  # A fault such as a kill leaves nothing to heal.
    if name == "slow-network":
        return _narrate_slow_network(event, run)
    return FAULT_SENTENCES.get(name, {}).get(change, f"{name} is {change}")


def _narrate_slow_network(event: Event, run: RunState) -> str:
    # `number` is the fault's position in the experiment. Older histories do not have it.
    number = event.get("number")
    faults = run.experiment.get("faults", ())
    settings = faults[number] if number in range(len(faults)) else {}

    # The path is named, because several paths may be slow at once.
    path = PATH_WORDS.get(settings.get("path", ""))
    network = f"the network {path}" if path else "the network"

    if event["change"] == "healed":
        return f"{network} is normal again"
    if settings.get("loss_ratio") == 1:
        return f"{network} is partitioned"

    only_loses_packets = settings.get("delay_ms") == 0
    return f"{network} loses packets" if only_loses_packets else f"{network} is slow"


def _narrate_node(node: str, run: RunState) -> str | None:
    """Report a node that has changed between Ready and NotReady. Its first state is no change."""
    changes = run.nodes[node]
    if len(changes) < 2:
        return None

    # As in kubectl, a node is NotReady whether its condition is False or Unknown.
    was_ready, is_ready = (condition == "True" for _at_s, condition in changes[-2:])
    if is_ready and not was_ready:
        return f"node {short_node(node)} is Ready again"
    if was_ready and not is_ready:
        return f"node {short_node(node)} is NotReady"
    return None


def _narrate_recovery(event: Event) -> str:
    if event["state"] in ("recovered", "relapsed"):
        return f"the platform has {event['state']}"
    # The other states are "ended early", "ended by the user" and "stopped early, because ...".
    return f"the run is {event['state']}"
