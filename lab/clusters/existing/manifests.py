"""Reads the manifests that only an existing cluster needs: the node agents, the coordinator, the load generator and the RBAC roles."""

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
"""The Python files of each of these folders become a ConfigMap, so that the pods always run the same version as this machine."""


def support_objects() -> list[Object]:
    """Return the node agents, the coordinator, the pods for Locust, their programs, and the network policy."""
    programs = [
        v1_object("ConfigMap", name, data={file.name: file.read_text(encoding="utf-8") for file in sorted(folder.glob("*.py"))})
        for name, folder in CODE_FOLDERS.items()
    ]
    others = [item for name in ("agent", "coordinator", "load", "network") for item in read(name)]
    version = hashlib.sha256(json.dumps(programs).encode()).hexdigest()[:16]
    for pod in filter(None, map(pod_template, others)):
        pod["metadata"]["annotations"] = {"cascade-lab/programs": version}  # A changed program restarts the pods.
    return [*programs, *others]


def read(name: str) -> list[Object]:
    """Return the objects of one file in manifests/existing."""
    return copy.deepcopy(_parse((FOLDER / f"{name}.yaml").read_text(encoding="utf-8")))


@cache
def _parse(text: str) -> list[Object]:
    return list(YAML(typ="safe").load_all(text))


def v1_object(kind: str, name: str, **fields: object) -> Object:
    """Return an object of the core API group, such as a ConfigMap or a Secret."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
