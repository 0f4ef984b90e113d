"""Finds the shippers' containers in pods, explains why one does not work, and keeps a user's config inside the lab's network."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from lab.adapters.kube import NAME_LABEL, PODS, Kube, Object
from lab.core.errors import Aborted, LabError, Refused
from lab.core.nodes import Nodes, in_parallel
from lab.shippers.arrivals import LineArrivals
from lab.shippers.objects import COLLECTOR_NAME, SHIPPER_NAME_VARIABLE
from lab.shippers.table import DEFAULT_SHIPPER, Shipper

SHIPPER_POD_SELECTOR = f"{NAME_LABEL} in (app,{COLLECTOR_NAME})"
"""This label selector matches all pods that can have a shipper."""
LOG_TAIL_LINES = 12
_IMAGE_IS_MISSING = re.compile(r"^InvalidImageName|^\w*ImagePull.*(not found|manifest unknown|denied|unauthorized)", re.IGNORECASE)
"""This matches the reason and message of a waiting container whose image will not arrive by itself, unlike after a time-out."""
_EGRESS_RULES = [
    f"FORWARD -s 198.19.0.0/17 {destination} -m conntrack --ctstate NEW -j REJECT"
    for destination in ("! -d 198.19.0.0/16", "-d 198.19.176.1", "-d 198.19.177.0/24")
]
"""These stop the pods from reaching anything outside the lab's range (kind-config.yaml), or the host's own addresses within it."""


@dataclass(frozen=True, slots=True)
class ShipperContainer:
    """Describes one container of a shipper. `id` is None unless it runs, and `last_exit` and `waiting` are Kubernetes' container states."""

    shipper: str
    pod: str
    name: str
    node: str
    id: str | None
    restarts: int
    last_exit: Object
    waiting: Object


def shipper_containers(pods: Iterable[Object]) -> Iterator[ShipperContainer]:
    """Yield the shippers' containers in these pods."""
    for pod in pods:
        statuses = {status.get("name"): status for status in pod.get("status", {}).get("containerStatuses", ())}
        for spec in pod.get("spec", {}).get("containers", ()):
            shipper = next((variable.get("value") for variable in spec.get("env", ()) if variable["name"] == SHIPPER_NAME_VARIABLE), None)
            if shipper and (status := statuses.get(spec["name"])):
                yield ShipperContainer(
                    shipper,
                    pod["metadata"]["name"],
                    spec["name"],
                    pod["spec"].get("nodeName", ""),
                    status["containerID"].rpartition("//")[2] if "running" in status["state"] else None,
                    status.get("restartCount", 0),
                    status["state"].get("terminated") or status.get("lastState", {}).get("terminated") or {},
                    status["state"].get("waiting") or {},
                )


def refuse_crashing_shipper(pods: Iterable[Object]) -> None:
    """Check that no shipper in these starting pods lacks its image or has exited twice. The lab's own logger is not checked.

    Raises:
        Refused: a shipper does not start; the message has the end of its log.
    """
    for container in shipper_containers(pods):
        if container.shipper == DEFAULT_SHIPPER:  # It only fails on an overloaded machine.
            continue
        if _IMAGE_IS_MISSING.search(waiting := f"{container.waiting.get('reason')}: {container.waiting.get('message')}"):
            advice = "docker pull or docker build the image, so that the lab can copy it, and run again"
            raise Refused(f"start the shipper {container.shipper}", waiting, advice)
        if container.id is None and container.restarts:
            exited = f"it exited with code {container.last_exit.get('exitCode')} ({container.last_exit.get('reason')})"
            cause = f"{exited}; its log ends with:\n{_indented(container.last_exit.get('message', ''))}"
            raise Refused(f"start the shipper {container.shipper}", cause, "correct its config or command, and run again")


def nothing_shipped_error(kube: Kube, shipper: Shipper, arrivals: LineArrivals, waited_s: float) -> Aborted:
    """Return the error for a shipper from which no line has arrived, with a sample of its records or the end of its log."""
    if arrivals.unreadable:
        return Aborted(
            f"count the lines of the shipper {shipper.name}",
            f"the records in the topic {shipper.topic} do not have the text line:POD:NUMBER: of the app's lines; one starts with\n"
            + _indented(repr(arrivals.unreadable)[2:-1]),
            "keep the field `message` of each line, and do not encode, encrypt or compress it inside the record",
        )
    log = ""
    for container in shipper_containers(kube.pods(SHIPPER_POD_SELECTOR)):
        if container.shipper == shipper.name:
            log = container.last_exit.get("message") or _log_tail(kube, container)
            break
    return Aborted(
        f"get log lines from the shipper {shipper.name}",
        f"none arrived in the topic {shipper.topic} within {waited_s:.0f} s; its log ends with:\n{_indented(log)}",
        "let its config read $LOG_FILE and write to the topic $KAFKA_TOPIC of the broker $KAFKA; other brokers cannot be reached",
    )


def _log_tail(kube: Kube, container: ShipperContainer) -> str:
    try:
        return kube.text(f"{PODS}/{container.pod}/log?{urlencode({'container': container.name, 'tailLines': LOG_TAIL_LINES})}")
    except LabError:  # The lab's role on an existing cluster does not include pods/log.
        return f"(not readable; see kubectl --namespace lab logs {container.pod} --container {container.name})"


def _indented(log: str) -> str:
    return "\n".join(f"           {line[:500]}" for line in log.strip().splitlines()[-LOG_TAIL_LINES:] or ["(nothing)"])


def block_egress(nodes: Nodes, names: Sequence[str]) -> None:
    """Reject the pods' connections to addresses outside the lab, on these nodes of kind. This is idempotent."""
    script = "\n".join(f"iptables -w -C {rule} 2>/dev/null || iptables -w -I {rule}" for rule in _EGRESS_RULES)
    in_parallel(names, lambda node: nodes.shell(node, script))
