"""Reads the manifests that only an existing cluster needs, from manifests/existing.

With kind, the node agent and the load generator run outside the cluster. On an existing cluster
they are pods, so they need objects of their own, as well as RBAC roles and a NetworkPolicy.
"""

import copy
import hashlib
import json
from functools import cache
from pathlib import Path

from ruamel.yaml import YAML

from lab.adapters.kube import Object
from lab.core import paths
from lab.logs.pod_specs import pod_template

FOLDER = paths.project() / "manifests" / "existing"

CODE_FOLDERS = {"agent": Path(__file__).parents[2] / "agent", "load": paths.project() / "loadtests"}
"""The Python files of each folder become a ConfigMap with the folder's key as its name, so that
the pods always run the same version as this machine."""


def support_objects() -> list[Object]:
    """Return the node agents, the coordinator, Locust's pods, their code, and the NetworkPolicy."""
    configmaps = [_code_configmap(name, folder) for name, folder in CODE_FOLDERS.items()]
    code_hash = hashlib.sha256(json.dumps(configmaps).encode()).hexdigest()[:16]

    objects = []
    for name in ("agent", "coordinator", "load", "network"):
        objects += read(name)

    # With the hash in its template, a pod restarts when the code changes.
    for item in objects:
        if pod := pod_template(item):
            pod["metadata"]["annotations"] = {"cascade-lab/programs": code_hash}

    return [*configmaps, *objects]


def read(name: str) -> list[Object]:
    """Return the objects of manifests/existing/NAME.yaml, as copies that the caller may change."""
    text = (FOLDER / f"{name}.yaml").read_text(encoding="utf-8")
    return copy.deepcopy(_parse(text))


def v1_object(kind: str, name: str, **fields: object) -> Object:
    """Return an object of the core API group, such as a ConfigMap or a Secret."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def _code_configmap(name: str, folder: Path) -> Object:
    files = sorted(folder.glob("*.py"))
    code_by_file_name = {file.name: file.read_text(encoding="utf-8") for file in files}
    return v1_object("ConfigMap", name, data=code_by_file_name)


@cache
def _parse(text: str) -> list[Object]:
    return list(YAML(typ="safe").load_all(text))
