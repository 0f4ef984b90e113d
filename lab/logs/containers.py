"""Finds the shippers' containers in pods, reads their logs, and explains why one does not start."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from urllib.parse import urlencode

from lab.adapters.kube import NAME_LABEL, NAMESPACE, NAMESPACES, Kube, Object
from lab.core.errors import LabError, Refused
from lab.core.screen import shorten_middle
from lab.logs.objects import COLLECTOR_NAME, SHIPPER_NAME_VARIABLE
from lab.logs.table import DEFAULT_SHIPPER

SHIPPER_POD_SELECTOR = f"{NAME_LABEL} in (app,{COLLECTOR_NAME})"
"""This label selector matches all pods that can have a shipper."""
LOG_TAIL_LINES = 12
_LOG_INDENT = " " * 11  # This sets a log off from the error message that quotes it.
_LINE_CHARS_MAX = 500
_SECRET_LINES_MAX = 100
"""No secret is expected to have more lines. An RSA key of 4096 bits has 52 in PEM."""

_IMAGE_IS_MISSING = re.compile(
    r"^InvalidImageName|^\w*ImagePull.*(not found|manifest unknown|denied|unauthorized)",
    re.IGNORECASE,
)
"""A retry cannot cure these errors, such as "ErrImagePull: ... manifest unknown"."""


@dataclass(frozen=True, slots=True)
class ShipperContainer:
    """Describes one container of a shipper."""

    shipper: str
    pod: str
    name: str
    node: str
    id: str | None  # None unless the container runs.
    restarts: int
    last_exit: Object  # Kubernetes' state `terminated`, or {}.
    waiting: Object  # Kubernetes' state `waiting`, or {}.

    @property
    def is_down_after_restart(self) -> bool:
        return self.restarts > 0 and self.id is None


def shipper_containers(pods: Iterable[Object]) -> Iterator[ShipperContainer]:
    """Yield the shippers' containers in these pods, as far as they have a status."""
    for pod in pods:
        statuses = pod.get("status", {}).get("containerStatuses", ())
        status_by_name = {status.get("name"): status for status in statuses}

        for spec in pod.get("spec", {}).get("containers", ()):
            shipper = _shipper_name(spec)
            status = status_by_name.get(spec.get("name"))
            if not shipper or not status:
                continue

            is_running = "running" in status["state"]
            yield ShipperContainer(
                shipper=shipper,
                pod=pod["metadata"]["name"],
                name=spec["name"],
                node=pod["spec"].get("nodeName", ""),
                id=status["containerID"].rpartition("//")[2] if is_running else None,
                restarts=status.get("restartCount", 0),
                last_exit=last_exit_of(status),
                waiting=status["state"].get("waiting") or {},
            )


def _shipper_name(container_spec: Object) -> str | None:
    for variable in container_spec.get("env", ()):
        if variable["name"] == SHIPPER_NAME_VARIABLE:
            name: str | None = variable.get("value")
            return name
    return None


def refuse_crashing_shipper(pods: Iterable[Object]) -> None:
    """Check that no shipper in these starting pods lacks its image or keeps exiting.

    Raises:
        Refused: a shipper does not start; the message has the end of its log.
    """
    for container in shipper_containers(pods):
        # The lab's own logger fails only on an overloaded machine.
        if container.shipper == DEFAULT_SHIPPER:
            continue
        tried = f"start the shipper {container.shipper}"

        if container.waiting:
            cause = f"{container.waiting.get('reason')}: {container.waiting.get('message')}"
            if _IMAGE_IS_MISSING.search(cause):
                advice = (
                    "docker pull or docker build the image, so that the lab can copy it, "
                    "and run again"
                )
                raise Refused(tried, cause, advice)

        if container.is_down_after_restart:
            ending = describe_exit(container.last_exit, container.last_exit.get("message", ""))
            raise Refused(tried, f"it {ending}", "correct its config or command, and run again")


def stock_shipper_log(kube: Kube, container: ShipperContainer) -> str:
    """Return the end of a stock shipper's log, or else the command that prints it."""
    log = request_log(kube, NAMESPACE, container.pod, container.name)
    if log is not None:
        return log

    command = f"kubectl --namespace {NAMESPACE} logs {container.pod} --container {container.name}"
    return f"(not readable; see {command})"


def quoted_log(log: str) -> str:
    """Return the last lines of a log, shortened and indented for an error message."""
    lines = last_lines(log) or ["(nothing)"]
    return "\n".join(_LOG_INDENT + line for line in lines)


def last_lines(log: str) -> list[str]:
    """Return the last lines of a log, each shortened."""
    lines = log.strip().splitlines()[-LOG_TAIL_LINES:]
    return [shorten_middle(line, _LINE_CHARS_MAX) for line in lines]


def last_exit_of(status: Object) -> Object:
    """Return the state `terminated` of a container's latest exit, or {}."""
    return status["state"].get("terminated") or status.get("lastState", {}).get("terminated") or {}


def describe_exit(last_exit: Object, log: str) -> str:
    """Return a clause with the exit code and the end of the log."""
    return (
        f"exited with code {last_exit.get('exitCode')} ({last_exit.get('reason')}); "
        f"its log ends with:\n{quoted_log(log)}"
    )


def request_log(kube: Kube, namespace: str, pod: str, container: str) -> str | None:
    """Return the end of a container's log, or None if it cannot be read."""
    # Read more lines than are shown, so that a secret of several lines is whole and is redacted.
    query = urlencode({"container": container, "tailLines": LOG_TAIL_LINES + _SECRET_LINES_MAX})
    try:
        return kube.text(f"{NAMESPACES}/{namespace}/pods/{pod}/log?{query}")
    except LabError:
        # The container has not started, or the lab's role on an existing cluster lacks pods/log.
        return None
