"""Finds the shippers' containers in pods, and explains why one does not work."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from urllib.parse import urlencode

from lab.adapters.kube import NAME_LABEL, NAMESPACE, NAMESPACES, Kube, Object
from lab.core.errors import LabError, Refused
from lab.core.screen import shorten_middle
from lab.logs.deployment import OWNER_LABEL, Deployment
from lab.logs.objects import COLLECTOR_NAME, SHIPPER_NAME_VARIABLE
from lab.logs.table import DEFAULT_SHIPPER

SHIPPER_POD_SELECTOR = f"{NAME_LABEL} in (app,{COLLECTOR_NAME})"
"""This label selector matches all pods that can have a shipper."""
LOG_TAIL_LINES = 12
_LINE_CHARS_MAX = 500
_IMAGE_IS_MISSING = re.compile(r"^InvalidImageName|^\w*ImagePull.*(not found|manifest unknown|denied|unauthorized)", re.IGNORECASE)
"""This matches the reason and message of a waiting container whose image will not arrive by itself, unlike after a time-out."""
_PERMANENT_WAITING_REASONS = ("CreateContainerConfigError", "ErrImageNeverPull", "ErrImagePull", "ImagePullBackOff", "InvalidImageName")
"""A deployment's Secrets exist before its pods, and its nodes cannot reach a registry, so waiting does not help with these."""
_SECRET_LINES_MAX = 100
"""An RSA key of 4096 bits has 52 lines in PEM."""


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
                    _last_exit(status),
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
            cause = f"it {_describe_exit(container.last_exit, container.last_exit.get('message', ''))}"
            raise Refused(f"start the shipper {container.shipper}", cause, "correct its config or command, and run again")


def deployed_pods(kube: Kube) -> list[Object]:
    """Return the pods of all installed deployments."""
    return kube.pods(OWNER_LABEL, namespace="")


def pods_of(kube: Kube, deployment: Deployment) -> list[Object]:
    """Return the pods that have the shipper of a deployment."""
    workload = deployment.workload
    return kube.pods(",".join(f"{key}={value}" for key, value in workload.selector.items()), namespace=workload.namespace)


def refuse_crashing_deployment(kube: Kube, deployment: Deployment) -> None:
    """Check that no container in the shipper's pods has crashed after a restart, or waits for something that will not come.

    Raises:
        Refused: a container does not start; the message has the end of its log, without secrets.
    """
    tried = f"start the shipper {deployment.name}"
    for pod in pods_of(kube, deployment):
        status = pod.get("status", {})
        for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
            name, state = container["name"], container["state"]
            waiting = state.get("waiting", {})
            if waiting.get("reason") in _PERMANENT_WAITING_REASONS:
                cause = f"the container {name} has {waiting['reason']}: {waiting.get('message', '')}"
                raise Refused(tried, deployment.redact(cause), "correct its image or its references, and run again")
            ended = _last_exit(container)
            is_finished_init = container.get("ready") and not ended.get("exitCode")
            if ended and container.get("restartCount") and "running" not in state and not is_finished_init:
                log = _request_log(kube, pod["metadata"]["namespace"], pod["metadata"]["name"], name) or ended.get("message", "")
                advice = "raise its memory limit" if ended.get("reason") == "OOMKilled" else "correct its config or command"
                raise Refused(tried, f"the container {name} {_describe_exit(ended, deployment.redact(log))}", f"{advice}, and run again")


def log_tail(kube: Kube, deployment: Deployment) -> str:
    """Return the last lines of the log of one of the deployment's shippers, indented and without secrets."""
    workload = deployment.workload
    logs = (_request_log(kube, workload.namespace, pod["metadata"]["name"], workload.container) for pod in pods_of(kube, deployment))
    return indented(deployment.redact(next(filter(None, logs), "")))


def pod_log_tail(kube: Kube, deployment: Deployment, pod: str) -> str:
    """Return the last lines of the shipper's log in one pod, shortened and without secrets, or "" if it cannot be read."""
    log = deployment.redact(_request_log(kube, deployment.workload.namespace, pod, deployment.workload.container) or "")
    return "\n".join(_last_lines(log))


def read_log(kube: Kube, container: ShipperContainer) -> str:
    """Return the last lines of the log of a shipper in the lab's namespace, or else the command that prints them."""
    command = f"kubectl --namespace {NAMESPACE} logs {container.pod} --container {container.name}"
    log = _request_log(kube, NAMESPACE, container.pod, container.name)
    return f"(not readable; see {command})" if log is None else log


def indented(log: str) -> str:
    """Return the last lines of a log, shortened and indented for an error message."""
    return "\n".join(f"           {line}" for line in _last_lines(log) or ["(nothing)"])


def _last_lines(log: str) -> list[str]:
    return [shorten_middle(line, _LINE_CHARS_MAX) for line in log.strip().splitlines()[-LOG_TAIL_LINES:]]


def _last_exit(status: Object) -> Object:
    return status["state"].get("terminated") or status.get("lastState", {}).get("terminated") or {}


def _describe_exit(ended: Object, log: str) -> str:
    return f"exited with code {ended.get('exitCode')} ({ended.get('reason')}); its log ends with:\n{indented(log)}"


def _request_log(kube: Kube, namespace: str, pod: str, container: str) -> str | None:
    # Read more lines than are shown, so that a secret of several lines is complete and can be redacted.
    query = urlencode({"container": container, "tailLines": LOG_TAIL_LINES + _SECRET_LINES_MAX})
    try:
        return kube.text(f"{NAMESPACES}/{namespace}/pods/{pod}/log?{query}")
    except LabError:  # The container has not started, or the lab's role on an existing cluster lacks pods/log.
        return None
