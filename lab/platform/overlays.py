"""The arm of a run: its changes to the manifests, applied as a kustomization before the run.

Annotations of the namespace record the applied arm and its manifests, so that the next run knows whether to apply its own. All objects are
applied by the same field manager, so fields that the next arm does not set are removed.
"""

import hashlib
import json
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Literal

from lab.adapters.kube import NAMESPACE, NAMESPACES, Kube
from lab.core import paths
from lab.experiments.consul import DEFAULT_VERSION, LIMITS_CONNECTIONS, Encryption
from lab.experiments.experiment import LINES_PER_REQUEST, Experiment, Workload
from lab.experiments.shipper import DEFAULT_SHIPPER, Shipper
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.platform.gossip_key import gossip_file, gossip_key

ANNOTATION = "cascade-lab/arm"
MADE_FROM = "cascade-lab/manifests"
NOT_OF_AN_ARM = ("coredns-patch.yaml", "existing", "neighbour")
"""Parts of manifests/ that are only applied by `lab up`, on a team's cluster, or by runs with a neighbour."""
UNFINISHED = "unfinished"
"""Annotation during a change. No arm has this name, so an interrupted change is repeated."""
SECRET, SECRET_FILE = "gossip", "gossip.json"
"""Secret and file with the gossip key of servers and agents (manifests/mitigations/gossip-encryption)."""
GOSSIP_MS = {"GOSSIP_INTERVAL": 200, "PROBE_INTERVAL": 1000, "PROBE_TIMEOUT": 500}
"""Defaults of the variables in manifests/factors/slow-gossip. Source: hashicorp/memberlist config.go, DefaultLANConfig."""
FOLDER = paths.STATE / "arm"


@dataclass(frozen=True, slots=True)
class Overlay:
    """The differences from the default manifests.

    Args:
        consul: version of servers and agents.
        encryption: gossip encryption at the start; "" if the run never uses a key, so that pods have no Secret.
        agents_per_pod: number of Consul agents in each workload pod.
        gossip_slowdown: factor for gossip intervals and time-outs.
        logging: run Kafka and the logging sidecars.
        lines_per_request: log lines that the app writes for each request.
        shipper: program that ships the logs.
        vault: storage of Vault.
        components: absolute paths of the user's own components.
    """

    consul: str = DEFAULT_VERSION
    encryption: Encryption | Literal[""] = ""
    agents_per_pod: int = 1
    gossip_slowdown: float = 1.0
    logging: bool = True
    lines_per_request: int = LINES_PER_REQUEST
    shipper: Shipper = DEFAULT_SHIPPER
    vault: Storage = DEFAULT_STORAGE
    components: tuple[str, ...] = ()

    @classmethod
    def of(cls, experiment: Experiment) -> "Overlay":
        """The arm for an experiment."""
        guarded = experiment.consul.encryption != "off" or experiment.remedies
        encryption = experiment.consul.encryption if guarded else ""
        return replace(
            cls.of_workload(experiment.workload),
            consul=experiment.consul.version,
            encryption=encryption,
            shipper=experiment.workload.shipper,
            vault=experiment.vault.storage,
            components=tuple(str(paths.in_project(component).resolve()) for component in experiment.components),
        )

    @classmethod
    def of_workload(cls, workload: Workload) -> "Overlay":
        """The arm for calibrating nodes: this workload with the default Consul, shipper and Vault, so that all compared arms get the same
        CPU caps.
        """
        return cls(
            agents_per_pod=workload.agents_per_pod,
            gossip_slowdown=workload.gossip_slowdown,
            logging=workload.logging,
            lines_per_request=workload.lines_per_request,
        )

    @property
    def collects(self) -> bool:
        """Does each app node have a log collector in a pod?"""
        return self.shipper == "rsyslog-daemonset"

    @property
    def annotation(self) -> str:
        """Text for the cluster's annotation: each difference, or "" for the default manifests."""
        usual = asdict(Overlay())
        changed = {name: value for name, value in asdict(self).items() if value != usual[name]}
        return json.dumps(changed, sort_keys=True) if changed else ""


def applied(kube: Kube) -> str:
    """The annotation of the applied arm."""
    return _annotations_in(kube).get(ANNOTATION, "")


def is_applied(kube: Kube, arm: Overlay) -> bool:
    """Is this arm applied, with the current manifests?"""
    return {ANNOTATION: "", MADE_FROM: "", **_annotations_in(kube)}.items() >= annotations(arm).items()


def annotations(arm: Overlay) -> dict[str, str]:
    """The annotations of the namespace for this arm."""
    return {ANNOTATION: arm.annotation, MADE_FROM: fingerprint(arm, paths.project() / "manifests")}


def fingerprint(arm: Overlay, manifests: Path) -> str:
    """Hash of all files of an arm."""
    digest = hashlib.sha256()
    for folder in (manifests, *map(Path, arm.components)):
        for path in sorted(path for path in folder.rglob("*") if path.is_file() and "__pycache__" not in path.parts):
            name = path.relative_to(folder)
            if folder != manifests or name.parts[0] not in NOT_OF_AN_ARM:
                content = path.read_bytes()
                digest.update(f"{name.as_posix()} {len(content)}\n".encode() + content)
    return digest.hexdigest()[:16]


def _annotations_in(kube: Kube) -> dict[str, str]:
    return dict(kube.get(f"{NAMESPACES}/{NAMESPACE}")["metadata"].get("annotations") or {})


def storage(words: str) -> Storage:
    """The storage of Vault in the arm with this annotation."""
    chosen: Storage = json.loads(words).get("vault", DEFAULT_STORAGE) if words else DEFAULT_STORAGE
    return chosen


def note(kube: Kube, words: str) -> None:
    """Record the applied arm in the cluster; "" for the default manifests."""
    kube.merge(f"{NAMESPACES}/{NAMESPACE}", {"metadata": {"annotations": {ANNOTATION: words or None}}})


def apply(arm: Overlay, kube: Kube, objects: Callable[[Overlay], None]) -> None:
    """Apply this arm with 0 workload pods; `objects` gives its manifests to the cluster. The caller restarts the pods of stateful sets.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    note(kube, UNFINISHED)
    if arm.encryption:  # before the servers, so that all of them start with the same key
        key = None if arm.encryption == "off" else gossip_key(1)
        kube.apply_secret(SECRET, {SECRET_FILE: gossip_file(key, verify=arm.encryption != "on-without-verify")})
    objects(arm)
    note(kube, arm.annotation)


def write(arm: Overlay, pods: int, folder: Path | None = None) -> Path:
    """Write the arm for `kubectl apply -k`, with this number of workload pods; by default into `FOLDER`."""
    folder = folder or FOLDER
    folder.mkdir(parents=True, exist_ok=True)
    text = json.dumps(kustomization(arm, paths.project() / "manifests", folder, pods), indent=1)
    (folder / "kustomization.yaml").write_text(text, encoding="utf-8")  # JSON is YAML
    return folder


def kustomization(arm: Overlay, manifests: Path, folder: Path, pods: int = 0) -> dict[str, Any]:
    """The kustomization of an arm.

    Args:
        arm: the arm.
        manifests: folder of the lab's manifests.
        folder: where it will be written; kustomize allows only relative paths.
        pods: number of workload pods.
    """
    # Resolve the paths, because `..` after a symbolic link is ambiguous.
    here = folder.resolve()
    base = Path(os.path.relpath(manifests.resolve(), here))
    # Order matters: the first three address the agent's container by its index, which later ones change.
    wanted = {
        "mitigations/gossip-encryption": bool(arm.encryption),
        "factors/many-agents": arm.agents_per_pod > 1,
        "factors/slow-gossip": arm.gossip_slowdown > 1,
        "factors/no-kafka": not arm.logging,
        "factors/rsyslog": arm.shipper == "rsyslog",
        "factors/rsyslog-daemonset": arm.collects,
        "factors/stdout": arm.shipper == "docker-fluentd",
        "mitigations/vault-raft": arm.vault == "raft",
        "factors/unlimited-connections": arm.consul in LIMITS_CONNECTIONS,
    }
    return {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [str(base)],
        "components": [
            *(str(base / component) for component, there in wanted.items() if there),
            *(os.path.relpath(component, here) for component in arm.components),
        ],
        "images": [{"name": "cascade-lab/consul", "newTag": arm.consul}],
        "replicas": [{"name": "app", "count": pods}],
        "patches": [_made_from(arm, manifests), *_numbers(arm)],
    }


def _made_from(arm: Overlay, manifests: Path) -> dict[str, str]:
    """Patch with the annotations of the namespace."""
    said = {"name": NAMESPACE, "annotations": {MADE_FROM: fingerprint(arm, manifests)}}
    return {"patch": json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": said})}


def _numbers(arm: Overlay) -> Iterator[dict[str, str]]:
    """Patches that set the lines for each request, and the number of agents per pod and the gossip intervals (manifests/factors)."""
    if arm.lines_per_request != LINES_PER_REQUEST:
        yield env_patch("Deployment", "app", "app", {"LINES_PER_REQUEST": f"{arm.lines_per_request}"})
    if arm.agents_per_pod > 1:
        yield env_patch("Deployment", "app", "consul", {"AGENTS": f"{arm.agents_per_pod}"})
    if arm.gossip_slowdown > 1:
        times = {name: f"{usual_ms * arm.gossip_slowdown:.0f}ms" for name, usual_ms in GOSSIP_MS.items()}
        yield from (env_patch(kind, name, "consul", times) for kind, name in (("Deployment", "app"), ("StatefulSet", "consul")))


def env_patch(kind: str, name: str, container: str, variables: Mapping[str, str]) -> dict[str, str]:
    """A patch that sets environment variables of one container."""
    env = [{"name": variable, "value": value} for variable, value in variables.items()]
    return spec_patch("apps/v1", kind, name, {"template": {"spec": {"containers": [{"name": container, "env": env}]}}})


def spec_patch(version: str, kind: str, name: str, spec: Mapping[str, Any]) -> dict[str, str]:
    """A patch of one object's `spec`."""
    return {"patch": json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec})}
