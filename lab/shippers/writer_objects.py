"""Builds the Kubernetes objects of the *writers*: the pods that write a shipper test's log lines.

A ConfigMap has the writers' program and owns their pods. The lab talks to a writer through files on
its node: the pod reads what to write from one folder, and counts its lines in another.
"""

from importlib import resources

from lab.adapters.kube import Object
from lab.deployments.writer_pods import CONTAINER_NAME, OWNER_KIND, WORKLOAD_NAME, WriterPods
from lab.faults.line_writers import ORDERS_FOLDER, WRITER_LABEL, WRITER_NAME
from lab.logs.table import DEFAULT_SHIPPER, SHIPPERS

_TALLY_FOLDER = "/var/lib/cascade-lab/tally"
_SCRIPT_FOLDER = "/etc/line-writer"
_WRITER_IMAGE = SHIPPERS[DEFAULT_SHIPPER].image
"""The lab's own workload image has Python, and is already on every node."""


def script_config_map() -> Object:
    """Return the ConfigMap with the writers' program."""
    script = resources.files("lab.shippers.scenarios").joinpath("writer.py")
    return {
        "apiVersion": "v1",
        "kind": OWNER_KIND,
        "metadata": {"name": WORKLOAD_NAME, "labels": {WRITER_LABEL: WRITER_NAME}},
        "data": {"writer.py": script.read_text(encoding="utf-8")},
    }


def writer_manifest(node: str, pod_name: str, writers: WriterPods, owner_uid: str) -> Object:
    """Return a writer's pod. Its container and its owner are named like those of a workload pod."""
    owner = {
        "apiVersion": "v1",
        "kind": OWNER_KIND,
        "name": WORKLOAD_NAME,
        "uid": owner_uid,
        "controller": True,
    }
    metadata = {
        "name": pod_name,
        "labels": {**writers.all_labels, WRITER_LABEL: WRITER_NAME},
        "annotations": dict(writers.annotations),
        "ownerReferences": [owner],
    }

    host_folders = {"orders": ORDERS_FOLDER, "tally": _TALLY_FOLDER}
    volumes = [
        {"name": name, "hostPath": {"path": path, "type": "DirectoryOrCreate"}}
        for name, path in host_folders.items()
    ]
    mounts = {**host_folders, "script": _SCRIPT_FOLDER}
    script = f"{_SCRIPT_FOLDER}/writer.py"
    container = {
        "name": CONTAINER_NAME,
        "image": _WRITER_IMAGE,
        "imagePullPolicy": "Never",
        "command": ["python3", "-S", script, pod_name, ORDERS_FOLDER, _TALLY_FOLDER],
        "resources": {"requests": {"cpu": "20m", "memory": "16Mi"}},
        "volumeMounts": [{"name": name, "mountPath": path} for name, path in mounts.items()],
    }

    spec = {
        "nodeName": node,
        "restartPolicy": "OnFailure",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 5,
        "containers": [container],
        "volumes": [*volumes, {"name": "script", "configMap": {"name": WORKLOAD_NAME}}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
