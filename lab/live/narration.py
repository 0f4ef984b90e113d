"""Describes the events of a run for a newcomer, with one sentence for each event that matters.

`lab.live.plain_lines` prints these sentences. The lab's internal states, such as the steps of an
injection, get no sentence here, and only `--verbose` shows them.

Most sentences follow a time, as in "-40 s  Kafka is frozen", so they have no full stop.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.core.formatting import long_duration, short_node
from lab.faults.slow_network import PATH_WORDS
from lab.faults.table import FAULTS
from lab.history.history import Event
from lab.report.events import describe_event
from lab.report.run.state import RunState

FAULT_SENTENCES = {
    ("pause-broker", "injected"): "Kafka is frozen",
    ("pause-broker", "healed"): "Kafka is back",
    ("stop-broker", "injected"): "Kafka is stopped",
    ("stop-broker", "healed"): "Kafka is back",
    ("kill-consul-leader", "injected"): "Consul's leader is killed",
}
"""Any other fault is called by its name: "kill-pod is injected"."""


def narrate_event(event: Event, run: RunState) -> str | None:
    """Return the sentence for an event, or None. `run` must already include the event."""
    sentence: str | None = None
    match event.kind:
        case "phase" if event["phase"] == "steady" and event["state"] == "begin":
            # This line has no time in front of it, so it is a full sentence.
            sentence = "The load is running, and the lab measures the steady state."
        case "fault":
            sentence = _narrate_fault(event, run)
        case "backlog" if event["state"] == "write":
            sentence = _narrate_time_lapse(run)
        case "locust" if event.get("profile") == "flood":  # The load generator floods the logs.
            verb = "starts" if event["change"] == "start" else "ends"
            sentence = f"the synthetic log burst {verb}"
        case "node":
            sentence = _narrate_node(event["node"], run)
        case "action":  # An operator responds, for example by shedding load.
            sentence = describe_event(event)
        case "recovery":
            sentence = _narrate_recovery(event)
        case "end" if run.ended != "completed":
            sentence = f"run {run.ended}"  # such as "run aborted: the disk is full"
    return sentence


def _narrate_fault(event: Event, run: RunState) -> str | None:
    """Describe an event such as `{"fault": "pause-broker", "change": "injected"}`."""
    match event["change"]:
        case "hit":  # A fault such as kill-pod has acted on some pods.
            pods = ", ".join(event.get("pods", ())) or "no pod"
            return f"{event['fault']} hits {pods}"
        case "healed" if _leaves_nothing_to_heal(event["fault"]):
            return None
        case "injected" | "healed" if event["fault"] == "slow-network":
            return _narrate_slow_network(event["change"], _fault_settings(event, run))
        case "injected" | "healed" as change:
            name = event["fault"]
            return FAULT_SENTENCES.get((name, change), f"{name} is {change}")
        case _:  # Changes such as "open", "witnessed" and "closed" are internal.
            return None


def _leaves_nothing_to_heal(name: str) -> bool:
    fault_class = FAULTS.get(name)
    return fault_class is not None and fault_class.acts_once


def _fault_settings(event: Event, run: RunState) -> Mapping[str, Any]:
    """Return the experiment's entry for the event's fault, or an empty one if it is unknown."""
    faults: Sequence[Mapping[str, Any]] = run.experiment.get("faults", ())
    index = event.get("number")
    if isinstance(index, int) and 0 <= index < len(faults):
        return faults[index]
    return {}


def _narrate_slow_network(change: str, settings: Mapping[str, Any]) -> str:
    """Return a sentence such as "the network between Kafka and its clients is slow"."""
    # The path is named, because several paths may be slow at once.
    between_whom = PATH_WORDS.get(settings.get("path", ""))
    network = f"the network {between_whom}" if between_whom else "the network"

    if change == "healed":
        return f"{network} is normal again"
    if settings.get("loss_ratio") == 1:
        return f"{network} is partitioned"
    if settings.get("delay_ms") == 0:
        return f"{network} loses packets"
    return f"{network} is slow"


def _narrate_time_lapse(run: RunState) -> str:
    """Say that the pods write the logs of a long outage during a short one, to save time."""
    outage = long_duration(run.experiment.get("workload", {}).get("backlog_s", 0))
    return f"the pods write the logs of an outage of {outage}, as a time-lapse"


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
    if event["state"] == "recovered":
        return "the platform has recovered"
    if event["state"] == "relapsed":
        return "the platform has relapsed"
    # The other states are "ended early", "ended by the user" and "stopped early, because ...".
    return f"the run is {event['state']}"
