"""Builds the kustomize component that runs shippers: sidecars in the workload's pods, and one DaemonSet for those that read stdout."""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.core.errors import Refused
from lab.logs.pod_specs import DAEMON_SET_RESOURCES, container_env, daemon_set_spec
from lab.logs.table import TOPIC, Shipper

SHIPPER_NAME_VARIABLE = "LAB_SHIPPER"
"""Every container of a shipper has this variable, with the shipper's name."""
COLLECTOR_NAME = "collector"
"""This is the name and label of the DaemonSet."""
CONFIG_MAP_NAME = "shippers"
STATE_FOLDER = "/var/lib/shipper"
CONFIG_BYTES_MAX = 500_000
"""A ConfigMap holds at most 1 MiB."""

_CONFIG_FOLDER = "/etc/lab-shipper"
_NODE_LOG_FOLDERS = {"pods": "/var/log/pods", "containers": "/var/log/containers", "docker": "/var/lib/docker/containers"}
"""The files in /var/log/containers are links to /var/log/pods, and with Docker those are links to its own folder."""
_SIDECAR_LOG_VARIABLES = {"LOG_FILE": "/var/log/app/app.log", "LOG_DIR": "/var/log/app", "LOG_PATTERN": "app.log"}
_STDOUT_LOG_VARIABLES = {
    "LOG_FILE": "/var/log/pods/lab_app-*/app/*.log",
    "LOG_DIR": "/var/log/containers",
    "LOG_PATTERN": "app-*_lab_app-*.log",
}
_SIDECAR_RESOURCES = {"requests": {"cpu": "5m", "memory": "32Mi"}, "limits": {"memory": "256Mi"}}
"""These are the resources of the lab's own logger (manifests/workload/app.yaml)."""


def read_shipper_config(path: str) -> str:
    """Return the text of a shipper's config file.

    Raises:
        Refused: the file cannot be read, is not UTF-8, or is too large.
    """
    file = paths.expand_user(path) if path.startswith(("/", "~")) else paths.project() / path
    tried = f"read the shipper's config {path}"
    try:
        with file.open("rb") as opened:
            raw = opened.read(CONFIG_BYTES_MAX + 1)
        if len(raw) > CONFIG_BYTES_MAX:
            raise Refused(tried, f"it has more than {CONFIG_BYTES_MAX:,} bytes", "give the config file itself")
        return raw.decode("utf-8-sig")
    except OSError as error:
        raise Refused(tried, error.strerror or str(error), "correct workload.shipper_config") from error
    except UnicodeDecodeError as error:
        raise Refused(tried, "it is not UTF-8 text", "save it as UTF-8") from error


def component_files(shippers: Sequence[Shipper]) -> dict[str, Any]:
    """Return the content of each file of the component, by name. With a DaemonSet, it must follow manifests/factors/stdout."""
    sidecars = [shipper for shipper in shippers if not shipper.per_node]
    collectors = [shipper for shipper in shippers if shipper.per_node and not shipper.deployed]
    configs = {_config_name(shipper): read_shipper_config(shipper.config) for shipper in shippers if shipper.config}
    resources = {"configs.json": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": _metadata(CONFIG_MAP_NAME), "data": configs}}
    if collectors:
        resources["collector.json"] = _collector_daemonset(collectors)
    containers = [_shipper_container(shipper) for shipper in sidecars]
    if len(sidecars) < len(shippers):
        containers.append({"name": "app", "env": [{"name": "ALSO_TO_FILE", "value": "1" if sidecars else ""}]})
    pod = {"containers": containers, "volumes": _shipper_volumes(sidecars)}
    patch = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": _metadata("app"), "spec": {"template": {"spec": pod}}}
    kustomization = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "resources": list(resources)}
    return {"kustomization.yaml": {**kustomization, "patches": [{"patch": json.dumps(patch)}]}, **resources}


def _metadata(name: str) -> dict[str, Any]:
    return {"name": name, "namespace": "lab", "labels": {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "cascade-lab"}}


def _config_name(shipper: Shipper) -> str:
    """Keep the file's extension, because shippers choose the format by it."""
    extension = Path(shipper.config).suffix.lower()
    return shipper.name + (extension if extension.isascii() and extension[1:].isalnum() else "")


def shipper_variables(shipper: Shipper) -> dict[str, str]:
    """Return the variables of the shipper's container that are the same in all pods."""
    variables = {SHIPPER_NAME_VARIABLE: shipper.name, "KAFKA": "kafka:9092", "KAFKA_TOPIC": shipper.topic, "STATE_DIR": STATE_FOLDER}
    variables |= _STDOUT_LOG_VARIABLES if shipper.per_node else _SIDECAR_LOG_VARIABLES
    if shipper.config:
        variables["CONFIG_FILE"] = f"{_CONFIG_FOLDER}/{_config_name(shipper)}"
    return variables


def _shipper_container(shipper: Shipper) -> dict[str, Any]:
    logs = _NODE_LOG_FOLDERS if shipper.per_node else {"log": "/var/log/app", "tally": "/var/lib/cascade-lab/tally"}
    return {
        # Components such as manifests/mitigations/sidecar-limit address the first sidecar as `logger`.
        "name": "logger" if shipper.topic == TOPIC and not shipper.per_node else shipper.name.removesuffix("-daemonset"),
        "image": shipper.image,
        "imagePullPolicy": "Never",
        "command": list(shipper.command) or None,
        "env": container_env(shipper_variables(shipper)),
        "resources": DAEMON_SET_RESOURCES if shipper.per_node else _SIDECAR_RESOURCES,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [
            *({"name": name, "mountPath": path, **({"readOnly": True} if shipper.per_node else {})} for name, path in logs.items()),
            {"name": "shipper-configs", "mountPath": _CONFIG_FOLDER},
            {"name": f"state-{shipper.name}", "mountPath": STATE_FOLDER},
        ],
    }


def _shipper_volumes(shippers: Sequence[Shipper]) -> list[dict[str, Any]]:
    """Give each shipper a state folder, which survives a restart of its container."""
    states = [{"name": f"state-{shipper.name}", "emptyDir": {}} for shipper in shippers]
    return [{"name": "shipper-configs", "configMap": {"name": CONFIG_MAP_NAME}}, *states]


def _collector_daemonset(collectors: Sequence[Shipper]) -> dict[str, Any]:
    logs = [{"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}} for name, path in _NODE_LOG_FOLDERS.items()]
    pod = {
        "nodeSelector": {"lab.role": "app"},
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 5,
        "containers": [_shipper_container(shipper) for shipper in collectors],
        "volumes": [*logs, *_shipper_volumes(collectors)],
    }
    metadata = _metadata(COLLECTOR_NAME)
    spec = {"revisionHistoryLimit": 1, **daemon_set_spec(COLLECTOR_NAME, metadata["labels"], pod)}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata, "spec": spec}
