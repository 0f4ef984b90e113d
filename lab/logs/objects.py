"""Builds the kustomize component that runs the shippers of `lab.logs.table` in an experiment.

A *sidecar* is added to the workload's pods and reads the app's log file. The *collectors* read the
pods' stdout, and share one DaemonSet. A shipper learns what to read and where to send it from the
variables of its container. A shipper that is `deployed` brings its own objects, and gets none here.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab.core import paths
from lab.core.errors import Refused
from lab.core.text import decode_unicode
from lab.logs.pod_specs import DAEMON_SET_RESOURCES, Object, container_env, daemon_set_spec
from lab.logs.table import TOPIC, Shipper

OWNER_LABEL = "cascade-lab/shipper"
"""All objects and pods of a user's deployment have this label, with its name."""

SHIPPER_NAME_VARIABLE = "LAB_SHIPPER"
"""Every container of a shipper has this variable, with the shipper's name."""
COLLECTOR_NAME = "collector"
"""The collectors' DaemonSet has this name and label."""
CONFIG_MAP_NAME = "shippers"
STATE_FOLDER = "/var/lib/shipper"
CONFIG_BYTES_MAX = 500_000
"""A ConfigMap holds at most 1 MiB."""

_NAMESPACE = "lab"
_APP = "app"  # The workload's Deployment and its main container have this name.
_CONFIG_VOLUME = "shipper-configs"
_CONFIG_FOLDER = "/etc/lab-shipper"
_NODE_LOG_FOLDERS = {
    "pods": "/var/log/pods",
    "containers": "/var/log/containers",
    "docker": "/var/lib/docker/containers",
}
"""All are needed: symlinks lead from "containers" to "pods", and with Docker on to "docker"."""
_SIDECAR_FOLDERS = {"log": "/var/log/app", "tally": "/var/lib/cascade-lab/tally"}
_SIDECAR_LOG_VARIABLES = {
    "LOG_FILE": "/var/log/app/app.log",
    "LOG_DIR": "/var/log/app",
    "LOG_PATTERN": "app.log",
}
_STDOUT_LOG_VARIABLES = {
    "LOG_FILE": f"/var/log/pods/{_NAMESPACE}_{_APP}-*/{_APP}/*.log",
    "LOG_DIR": "/var/log/containers",
    "LOG_PATTERN": f"{_APP}-*_{_NAMESPACE}_{_APP}-*.log",
}
_SIDECAR_RESOURCES = {"requests": {"cpu": "5m", "memory": "32Mi"}, "limits": {"memory": "256Mi"}}
"""These are the resources of the lab's own logger (manifests/workload/app.yaml)."""


def read_shipper_config(path: str) -> str:
    """Return the text of a shipper's config file.

    Raises:
        Refused: the file cannot be read, is not text, or is too large.
    """
    file = paths.expand_user(path) if path.startswith(("/", "~")) else paths.project() / path
    tried = f"read the shipper's config {path}"

    try:
        with file.open("rb") as opened:
            raw = opened.read(CONFIG_BYTES_MAX + 1)
        if len(raw) > CONFIG_BYTES_MAX:
            cause = f"it has more than {CONFIG_BYTES_MAX:,} bytes"
            raise Refused(tried, cause, "give the config file itself")
        return decode_unicode(raw, tried, "save it as UTF-8")
    except OSError as error:
        cause = error.strerror or str(error)
        raise Refused(tried, cause, "correct workload.shipper_config") from error


def component_files(shippers: Sequence[Shipper]) -> dict[str, Any]:
    """Return the content of each file of the component, by name.

    If it has a DaemonSet, apply it after manifests/factors/stdout, which makes the app log there.
    """
    resources = {"configs.json": _config_map(shippers)}
    per_node = [shipper for shipper in shippers if shipper.per_node]
    collectors = [shipper for shipper in per_node if not shipper.deployed]
    if collectors:
        resources["collector.json"] = _collector_daemonset(collectors)

    kustomization = {
        "apiVersion": "kustomize.config.k8s.io/v1alpha1",
        "kind": "Component",
        "resources": list(resources),
        "patches": [{"patch": json.dumps(_workload_patch(shippers))}],
    }
    return {"kustomization.yaml": kustomization, **resources}


def shipper_variables(shipper: Shipper) -> dict[str, str]:
    """Return the variables of the shipper's container that are the same in all pods."""
    variables = {
        SHIPPER_NAME_VARIABLE: shipper.name,
        "KAFKA": "kafka:9092",
        "KAFKA_TOPIC": shipper.topic,
        "STATE_DIR": STATE_FOLDER,
    }
    if shipper.per_node:
        variables |= _STDOUT_LOG_VARIABLES
    else:
        variables |= _SIDECAR_LOG_VARIABLES
    if shipper.config:
        variables["CONFIG_FILE"] = f"{_CONFIG_FOLDER}/{_config_name(shipper)}"
    return variables


def _config_map(shippers: Sequence[Shipper]) -> Object:
    configs = {
        _config_name(shipper): read_shipper_config(shipper.config)
        for shipper in shippers
        if shipper.config
    }
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": _metadata(CONFIG_MAP_NAME),
        "data": configs,
    }


def _config_name(shipper: Shipper) -> str:
    """Return the config's file name. It keeps its extension, by which shippers choose a format."""
    extension = Path(shipper.config).suffix.lower()
    if extension.isascii() and extension[1:].isalnum():
        return shipper.name + extension
    return shipper.name


def _workload_patch(shippers: Sequence[Shipper]) -> Object:
    """Return the patch that adds the sidecars to the workload's pods."""
    sidecars = [shipper for shipper in shippers if not shipper.per_node]
    containers = [_shipper_container(shipper) for shipper in sidecars]
    if any(shipper.per_node for shipper in shippers):
        containers.append(_app_container_patch(has_sidecars=bool(sidecars)))

    pod = {"containers": containers, "volumes": _shipper_volumes(sidecars)}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": _metadata(_APP),
        "spec": {"template": {"spec": pod}},
    }


def _app_container_patch(*, has_sidecars: bool) -> Object:
    """Keep the log file for sidecars while the app logs to stdout. Kustomize merges it by name."""
    return {"name": _APP, "env": [{"name": "ALSO_TO_FILE", "value": "1" if has_sidecars else ""}]}


def _collector_daemonset(collectors: Sequence[Shipper]) -> Object:
    logs = [
        {"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}}
        for name, path in _NODE_LOG_FOLDERS.items()
    ]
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


def _container_name(shipper: Shipper) -> str:
    is_first_sidecar = not shipper.per_node and shipper.topic == TOPIC  # Others have other topics.
    if is_first_sidecar:
        return "logger"  # Components such as manifests/mitigations/sidecar-limit patch it by name.
    return shipper.name.removesuffix("-daemonset")


def _shipper_container(shipper: Shipper) -> Object:
    return {
        "name": _container_name(shipper),
        "image": shipper.image,
        "imagePullPolicy": "Never",
        "command": list(shipper.command) or None,
        "env": container_env(shipper_variables(shipper)),
        "resources": DAEMON_SET_RESOURCES if shipper.per_node else _SIDECAR_RESOURCES,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": _volume_mounts(shipper),
    }


def _volume_mounts(shipper: Shipper) -> list[Object]:
    mounts: list[Object]
    if shipper.per_node:
        mounts = [
            {"name": name, "mountPath": path, "readOnly": True}
            for name, path in _NODE_LOG_FOLDERS.items()
        ]
    else:
        mounts = [{"name": name, "mountPath": path} for name, path in _SIDECAR_FOLDERS.items()]

    mounts.append({"name": _CONFIG_VOLUME, "mountPath": _CONFIG_FOLDER})
    mounts.append({"name": f"state-{shipper.name}", "mountPath": STATE_FOLDER})
    return mounts


def _shipper_volumes(shippers: Sequence[Shipper]) -> list[Object]:
    """Return the configs' volume, and for each shipper a state folder that survives a restart."""
    states = [{"name": f"state-{shipper.name}", "emptyDir": {}} for shipper in shippers]
    return [{"name": _CONFIG_VOLUME, "configMap": {"name": CONFIG_MAP_NAME}}, *states]


def _metadata(name: str) -> Object:
    labels = {"app.kubernetes.io/name": name, "app.kubernetes.io/part-of": "cascade-lab"}
    return {"name": name, "namespace": _NAMESPACE, "labels": labels}
