"""Reads what the lab puts on a team's cluster: the platform of an arm, and the lab's own helpers."""

import hashlib
import json
import tempfile
from pathlib import Path

from ruamel.yaml import YAML

from lab.adapters import shell
from lab.adapters.kube import Object
from lab.adapters.kubeconfig import READS_WITHIN_S, kubectl
from lab.clusters.existing.objects import pod_of
from lab.core import paths
from lab.platform import overlays
from lab.platform.overlays import Overlay

FOLDER = paths.project() / "manifests" / "existing"
PROGRAMS = {"agent": Path(__file__).parents[2] / "agent", "load": paths.project() / "loadtests"}
"""Folders whose Python files become a ConfigMap each, so that the pods always run this version of them."""


def platform(arm: Overlay, pods: int = 0) -> list[Object]:
    """The objects of an arm with this number of workload pods, without the namespace.

    Raises:
        LabError: kustomize failed; the message has its output.
    """
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        text = shell.run([kubectl(), "kustomize", str(overlays.write(arm, pods, Path(folder)))], timeout_s=READS_WITHIN_S)
    return [item for item in _objects(text) if (item["kind"], item["metadata"]["name"]) != ("Namespace", "lab")]


def helpers() -> list[Object]:
    """Agents, coordinator, the pods for Locust, their programs, and the network policy."""
    programs = [
        plain("ConfigMap", name, data={file.name: file.read_text(encoding="utf-8") for file in sorted(folder.glob("*.py"))})
        for name, folder in PROGRAMS.items()
    ]
    others = [item for name in ("agent", "coordinator", "load", "network") for item in read(name)]
    version = hashlib.sha256(json.dumps(programs).encode()).hexdigest()[:16]
    for pod in filter(None, map(pod_of, others)):
        pod["metadata"]["annotations"] = {"cascade-lab/programs": version}  # other programs replace the pods
    return [*programs, *others]


def read(name: str) -> list[Object]:
    """The objects of one file in manifests/existing."""
    return _objects((FOLDER / f"{name}.yaml").read_text(encoding="utf-8"))


def plain(kind: str, name: str, **fields: object) -> Object:
    """A ConfigMap or a Secret."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def _objects(text: str) -> list[Object]:
    return list(YAML(typ="safe").load_all(text))
