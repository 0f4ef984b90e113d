"""Finds a deployment's pods, reads their logs without secrets, and explains why one crashes."""

from lab.adapters.kube import Kube, Object
from lab.core.errors import Refused
from lab.deployments.deployment import Deployment
from lab.logs.containers import describe_exit, last_exit_of, last_lines, quoted_log, request_log

_PERMANENT_WAITING_REASONS = (
    "CreateContainerConfigError",
    "ErrImageNeverPull",
    "ErrImagePull",
    "ImagePullBackOff",
    "InvalidImageName",
)
"""Waiting does not help with these reasons: a deployment's Secrets exist before its pods, and its
nodes cannot reach a registry."""


def pods_of(kube: Kube, deployment: Deployment) -> list[Object]:
    """Return the pods that have the shipper of a deployment."""
    workload = deployment.workload
    selector = ",".join(f"{key}={value}" for key, value in workload.selector.items())
    return kube.pods(selector, namespace=workload.namespace)


def refuse_crashing_deployment(kube: Kube, deployment: Deployment) -> None:
    """Check that no container in the shipper's pods keeps crashing or can never be created.

    Raises:
        Refused: a container does not start; the message has the end of its log, without secrets.
    """
    for pod in pods_of(kube, deployment):
        for key in ("initContainerStatuses", "containerStatuses"):
            for status in pod.get("status", {}).get(key, ()):
                _refuse_crashing_container(kube, deployment, pod, status)


def _refuse_crashing_container(
    kube: Kube, deployment: Deployment, pod: Object, status: Object
) -> None:
    tried = f"start the shipper {deployment.name}"
    name = status["name"]

    waiting = status["state"].get("waiting", {})
    if waiting.get("reason") in _PERMANENT_WAITING_REASONS:
        message = deployment.redact_log(waiting.get("message", ""))
        cause = f"the container {name} has {waiting['reason']}: {message}"
        advice = "correct its image or its references, and run again"
        raise Refused(tried, cause, advice)

    if not _has_crashed_after_restart(status):
        return

    last_exit = last_exit_of(status)
    log = request_log(kube, pod["metadata"]["namespace"], pod["metadata"]["name"], name)
    log = deployment.redact_log(log or last_exit.get("message", ""))
    cause = f"the container {name} {describe_exit(last_exit, log)}"
    if last_exit.get("reason") == "OOMKilled":
        raise Refused(tried, cause, "raise its memory limit, and run again")
    raise Refused(tried, cause, "correct its config or command, and run again")


def _has_crashed_after_restart(status: Object) -> bool:
    last_exit = last_exit_of(status)
    was_restarted = bool(status.get("restartCount"))
    has_exited = bool(last_exit) and "running" not in status["state"]
    is_finished_init_container = status.get("ready") and not last_exit.get("exitCode")
    return was_restarted and has_exited and not is_finished_init_container


def quoted_deployment_log(kube: Kube, deployment: Deployment) -> str:
    """Return the end of the first readable log of a deployment, indented and without secrets."""
    workload = deployment.workload
    for pod in pods_of(kube, deployment):
        log = request_log(kube, workload.namespace, pod["metadata"]["name"], workload.container)
        if log:
            return quoted_log(deployment.redact_log(log))
    return quoted_log("")


def pod_log_tail(kube: Kube, deployment: Deployment, pod: str) -> str:
    """Return the end of the shipper's log in one pod without secrets, or "" if it is unreadable."""
    workload = deployment.workload
    log = request_log(kube, workload.namespace, pod, workload.container) or ""
    return "\n".join(last_lines(deployment.redact_log(log)))
