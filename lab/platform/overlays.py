"""Defines a run's *overlay*: its changes to the default manifests, in the form of a kustomization.

Two annotations of the lab's namespace tell the next run whether it must apply its own overlay. One
describes the applied overlay, and the other is its *fingerprint*, a hash of its files. All objects
have the same field manager, so a field that the next overlay does not set is removed.
"""

import hashlib
import json
import os
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, fields, replace
from pathlib import Path
from typing import Any, Literal

from lab.adapters.kube import NAME_LABEL, NAMESPACE, NAMESPACES, Kube
from lab.core import paths
from lab.experiments.consul import CONNECTION_LIMIT_VERSIONS, DEFAULT_VERSION, Encryption
from lab.experiments.experiment import Experiment
from lab.experiments.kubernetes import TOLERATION_S
from lab.experiments.model import LINES_PER_REQUEST, Workload
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.faults.new_gossip_key import NewGossipKey
from lab.logs import objects as shipper_objects
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS, Shipper
from lab.platform.gossip_key import gossip_file, gossip_key
from lab.platform.kustomize import Patch, env_patch, pod_patch, relative_path, write_files

FOLDER = paths.STATE / "arm"
"""The kustomization of the current overlay is written to this folder."""

OVERLAY_ANNOTATION = "cascade-lab/arm"
FINGERPRINT_ANNOTATION = "cascade-lab/manifests"
UNFINISHED_ANNOTATION_VALUE = "unfinished"
"""This stands in for the overlay during a change, so that an interrupted change is repeated."""
MANIFESTS_NOT_IN_OVERLAYS = ("coredns-patch.yaml", "existing", "margin", "neighbour")
"""These parts of manifests/ are only for `lab up`, existing clusters, or a neighbour."""

# This Secret and its file hold the gossip key (manifests/mitigations/gossip-encryption).
GOSSIP_CONFIG_NAME = "gossip"
GOSSIP_CONFIG_FILE = "gossip.json"
GOSSIP_TIMER_DEFAULTS_MS = {"GOSSIP_INTERVAL": 200, "PROBE_INTERVAL": 1000, "PROBE_TIMEOUT": 500}
"""These are the defaults of the variables in manifests/factors/slow-gossip.
Source: DefaultLANConfig in hashicorp/memberlist."""

LOST_NODE_TAINTS = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")

_TOLERATION_ANNOTATION = "toleration-s"
_APP = {"kind": "Deployment", "name": "app", "namespace": NAMESPACE}
_NAMESPACE_PATH = f"{NAMESPACES}/{NAMESPACE}"
_DEFAULT_SHIPPERS = (SHIPPERS[DEFAULT_SHIPPER],)


@dataclass(frozen=True, slots=True)
class Overlay:
    """Holds the settings that change the manifests. `Overlay()` changes nothing.

    A field that is not listed here means the same as the experiment's field of that name.

    Args:
        consul: the version of servers and agents.
        encryption: the gossip encryption at the start. It is "" if the run never uses a key, so
            that the pods mount no Secret.
        vault: Vault's storage.
        components: the absolute paths of the user's kustomize components.
        stoppable_broker: whether the run has the fault stop-broker.
        cpu_request_share: the share of all app nodes' allocatable CPU that each pod requests, or 0
            for the minimal requests.
        cpu_request_millicores: the same request for one cluster (`evictions.with_cpu_request`).
    """

    consul: str = DEFAULT_VERSION
    encryption: Encryption | Literal[""] = ""
    agents_per_pod: int = 1
    gossip_slowdown: float = 1.0
    logging: bool = True
    lines_per_request: int = LINES_PER_REQUEST
    shippers: tuple[Shipper, ...] = _DEFAULT_SHIPPERS
    vault: Storage = DEFAULT_STORAGE
    components: tuple[str, ...] = ()
    consul_and_vault: bool = True
    stoppable_broker: bool = False
    evict_pods: bool = True
    toleration_s: int = TOLERATION_S
    max_skew: int = 0
    cpu_request_share: float = 0.0
    cpu_request_millicores: int = 0
    own_services: int = 0

    @classmethod
    def from_experiment(cls, experiment: Experiment) -> "Overlay":
        """Return the overlay that an experiment needs."""
        uses_key = experiment.consul.encryption != "off" or _may_get_new_key(experiment)
        folders = [paths.resolve_in_project(path).resolve() for path in experiment.components]

        cpu_request_share = 0.0
        if experiment.kubernetes.cpu_requests == "honest":
            cpu_request_share = 1 / (experiment.workload.pods * experiment.shape.cap_multiple)

        return replace(
            cls.from_workload(experiment.workload),
            consul=experiment.consul.version,
            encryption=experiment.consul.encryption if uses_key else "",
            vault=experiment.vault.storage,
            components=tuple(map(str, folders)),
            stoppable_broker=any(fault.name == "stop-broker" for fault in experiment.faults),
            evict_pods=experiment.kubernetes.evict_pods,
            toleration_s=experiment.kubernetes.toleration_s,
            max_skew=experiment.kubernetes.max_skew,
            cpu_request_share=cpu_request_share,
        )

    @classmethod
    def from_workload(cls, workload: Workload) -> "Overlay":
        """Return an overlay with each field that the workload has too, and defaults otherwise."""
        shared_names = [field.name for field in fields(cls) if hasattr(workload, field.name)]
        return cls(**{name: getattr(workload, name) for name in shared_names})

    @property
    def shipper_pods(self) -> tuple[Shipper, ...]:
        """Return the shippers whose containers the overlay adds to the default manifests."""
        if self.shippers == _DEFAULT_SHIPPERS:
            return ()
        in_pods = [shipper for shipper in self.shippers if not shipper.service]
        return tuple(shipper for shipper in in_pods if not shipper.deployed)

    @property
    def has_own_shipper_pods(self) -> bool:
        """Return whether one of `shipper_pods` runs the user's config, image or command."""
        return any(shipper.name == OWN_SHIPPER for shipper in self.shipper_pods)

    @property
    def has_log_collectors(self) -> bool:
        """Return whether each app node has a pod that collects logs."""
        return any(shipper.per_node for shipper in self.shipper_pods)

    @property
    def has_longer_toleration(self) -> bool:
        """Return whether the pods are evicted from a lost node, but later than by default."""
        return self.evict_pods and self.toleration_s != TOLERATION_S

    @property
    def annotation(self) -> str:
        """Return the fields that are not at their default, as in `{"vault": "raft"}`, or ""."""
        defaults = asdict(Overlay())
        changed = {name: value for name, value in asdict(self).items() if value != defaults[name]}
        if "shippers" in changed:
            changed["shippers"] = [shipper.name for shipper in self.shippers]
        return json.dumps(changed, sort_keys=True) if changed else ""

    def without_users_objects(self) -> "Overlay":
        """Return the overlay for a new cluster, without the user's components and shipper.

        Those are applied later, once they are recorded and the egress is blocked.
        """
        shippers = _DEFAULT_SHIPPERS if self.has_own_shipper_pods else self.shippers
        return replace(self, components=(), shippers=shippers)


def _may_get_new_key(experiment: Experiment) -> bool:
    may_act_by_hand = experiment.hold and experiment.workload.consul_and_vault
    has_step = any(isinstance(step, NewGossipKey) for step in experiment.runbook)
    return has_step or may_act_by_hand


def apply_overlay(overlay: Overlay, kube: Kube, apply_objects: Callable[[Overlay], None]) -> None:
    """Apply an overlay through `apply_objects`, and record it in the cluster.

    The workload then has 0 pods. The caller must restart the pods of the stateful sets.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    record_applied(kube, UNFINISHED_ANNOTATION_VALUE)

    # The key comes before the servers, so that all of them start with the same key.
    if overlay.encryption:
        key = None if overlay.encryption == "off" else gossip_key(1)
        content = gossip_file(key, verify=overlay.encryption != "on-without-verify")
        kube.apply_secret(GOSSIP_CONFIG_NAME, {GOSSIP_CONFIG_FILE: content})

    apply_objects(overlay)
    record_applied(kube, overlay.annotation)


def is_applied(kube: Kube, overlay: Overlay) -> bool:
    """Return whether the cluster has this overlay, with the current content of its files."""
    applied = _read_annotations(kube)
    wanted = namespace_annotations(overlay)
    return all(applied.get(name, "") == value for name, value in wanted.items())


def namespace_annotations(overlay: Overlay) -> dict[str, str]:
    """Return the annotations that the namespace has once this overlay is applied."""
    fingerprint = hash_overlay_files(overlay, paths.project() / "manifests")
    return {OVERLAY_ANNOTATION: overlay.annotation, FINGERPRINT_ANNOTATION: fingerprint}


def read_applied_annotation(kube: Kube) -> str:
    """Return `Overlay.annotation` of the overlay that the cluster has."""
    return _read_annotations(kube).get(OVERLAY_ANNOTATION, "")


def record_applied(kube: Kube, annotation: str) -> None:
    """Record in the cluster which overlay it has. "" stands for the default manifests."""
    _annotate(kube, OVERLAY_ANNOTATION, annotation or None)


def forget_fingerprint(kube: Kube) -> None:
    """Remove the fingerprint from the cluster, so that the next run applies its overlay again."""
    _annotate(kube, FINGERPRINT_ANNOTATION, None)


def vault_storage_of(annotation: str) -> Storage:
    """Return Vault's storage in the overlay with this annotation."""
    changed_fields = json.loads(annotation) if annotation else {}
    storage: Storage = changed_fields.get("vault", DEFAULT_STORAGE)
    return storage


def _read_annotations(kube: Kube) -> dict[str, str]:
    return dict(kube.get(_NAMESPACE_PATH)["metadata"].get("annotations") or {})


def _annotate(kube: Kube, name: str, value: str | None) -> None:
    kube.merge(_NAMESPACE_PATH, {"metadata": {"annotations": {name: value}}})


def hash_overlay_files(overlay: Overlay, manifests: Path) -> str:
    """Return an overlay's fingerprint: a hash of its manifests, components and shipper configs."""
    digest = hashlib.sha256()
    for folder in (manifests, *map(Path, overlay.components)):
        for file in _files_below(folder):
            name = file.relative_to(folder)
            if folder == manifests and name.parts[0] in MANIFESTS_NOT_IN_OVERLAYS:
                continue
            content = file.read_bytes()
            digest.update(f"{name.as_posix()} {len(content)}\n".encode() + content)

    if overlay.shipper_pods:
        digest.update(json.dumps(shipper_objects.component_files(overlay.shippers)).encode())
    return digest.hexdigest()[:16]


def _files_below(folder: Path) -> list[Path]:
    files = [path for path in folder.rglob("*") if path.is_file()]
    return sorted(file for file in files if "__pycache__" not in file.parts)


def write_kustomization(overlay: Overlay, pods: int, folder: Path | None = None) -> Path:
    """Write an overlay with `pods` workload pods for `kubectl apply -k`, and return its folder."""
    folder = folder or FOLDER
    manifests = paths.project() / "manifests"

    documents = {"kustomization.yaml": kustomization(overlay, manifests, folder, pods)}
    if overlay.shipper_pods:
        for name, document in shipper_objects.component_files(overlay.shippers).items():
            documents[f"shippers/{name}"] = document

    write_files(folder, documents, ensure_ascii=False)
    return folder


def kustomization(overlay: Overlay, manifests: Path, folder: Path, pods: int = 0) -> dict[str, Any]:
    """Return the kustomization of an overlay. Its paths are relative to `folder`."""
    base = relative_path(manifests, folder)

    components = [str(base / name) for name in _lab_components(overlay)]
    if overlay.shipper_pods:
        components.append("shippers")
    components += [os.path.relpath(path, folder.resolve()) for path in overlay.components]

    document = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [str(base)],
        "components": components,
        "images": [{"name": "cascade-lab/consul", "newTag": overlay.consul}],
        "replicas": [{"name": "app", "count": pods}],
        "patches": [_fingerprint_patch(overlay, manifests), *_setting_patches(overlay)],
    }
    if overlay.has_longer_toleration:
        document["replacements"] = [_toleration_replacement()]
    return document


def _lab_components(overlay: Overlay) -> Iterator[str]:
    """Yield the folders of manifests/ that an overlay adds to the default manifests."""
    # The agent's components come first, because they address its container by an index that later
    # components change.
    yield from _agent_components(overlay)

    if not overlay.logging:
        yield "factors/no-kafka"
    if any(shipper.per_node for shipper in overlay.shippers):
        yield "factors/stdout"
    if overlay.stoppable_broker:
        yield "factors/stoppable-kafka"
    if not overlay.evict_pods:
        yield "factors/no-eviction"
    if overlay.vault == "raft":
        yield "mitigations/vault-raft"
    if overlay.consul in CONNECTION_LIMIT_VERSIONS:
        yield "factors/unlimited-connections"
    if not overlay.consul_and_vault:
        yield "factors/no-consul"


def _agent_components(overlay: Overlay) -> Iterator[str]:
    if overlay.encryption:
        yield "mitigations/gossip-encryption"
    if overlay.agents_per_pod > 1:
        yield "factors/many-agents"
    if overlay.gossip_slowdown > 1:
        yield "factors/slow-gossip"


def _fingerprint_patch(overlay: Overlay, manifests: Path) -> Patch:
    annotations = {FINGERPRINT_ANNOTATION: hash_overlay_files(overlay, manifests)}
    metadata = {"name": NAMESPACE, "annotations": annotations}
    return {"patch": json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})}


def _setting_patches(overlay: Overlay) -> Iterator[Patch]:
    """Yield the patches that pass the overlay's numbers to the pods."""
    if overlay.has_longer_toleration:
        yield _toleration_annotation_patch(overlay.toleration_s)

    if overlay.max_skew:
        yield _spread_patch(overlay.max_skew)

    if overlay.cpu_request_millicores:
        # A request of the whole pod leaves its containers' weights as they are. It only moves
        # weight within the cgroup of all pods, so their weight against the kubelet stays too.
        resources = {"requests": {"cpu": f"{overlay.cpu_request_millicores}m"}}
        yield pod_patch("Deployment", "app", {"resources": resources})

    if overlay.lines_per_request != LINES_PER_REQUEST:
        lines = str(overlay.lines_per_request)
        yield env_patch("Deployment", "app", "app", {"LINES_PER_REQUEST": lines})
    if overlay.own_services:
        yield env_patch("Deployment", "app", "app", {"WORKLOADS": str(overlay.own_services)})
    if overlay.agents_per_pod > 1:
        yield env_patch("Deployment", "app", "consul", {"AGENTS": str(overlay.agents_per_pod)})

    if overlay.gossip_slowdown > 1:
        timers = {
            variable: f"{default_ms * overlay.gossip_slowdown:.0f}ms"
            for variable, default_ms in GOSSIP_TIMER_DEFAULTS_MS.items()
        }
        yield env_patch("Deployment", "app", "consul", timers)
        yield env_patch("StatefulSet", "consul", "consul", timers)


def _toleration_annotation_patch(toleration_s: int) -> Patch:
    """Return the patch that stores the value for `_toleration_replacement`, which needs a field."""
    annotations = {_TOLERATION_ANNOTATION: str(toleration_s)}
    metadata = {"name": "app", "namespace": NAMESPACE, "annotations": annotations}
    patch = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata}
    return {"patch": json.dumps(patch)}


def _toleration_replacement() -> dict[str, Any]:
    """Return the replacement that sets how long the workload's pods tolerate a lost node."""
    # Components may add or reorder tolerations, and a patch cannot select one by its key.
    field_paths = [
        f"spec.template.spec.tolerations.[key={taint}].tolerationSeconds"
        for taint in LOST_NODE_TAINTS
    ]
    return {
        "source": {**_APP, "fieldPath": f"metadata.annotations.{_TOLERATION_ANNOTATION}"},
        "targets": [{"select": _APP, "fieldPaths": field_paths}],
    }


def _spread_patch(max_skew: int) -> Patch:
    """Return the patch that keeps the first node that returns from getting all replacements."""
    # The manifest's own constraint stays, because only that one makes the scheduler prefer the
    # emptiest node. A merge patch would replace it, since both have the same topology key.
    constraint = {
        "maxSkew": max_skew,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {NAME_LABEL: "app"}},
    }
    path = "/spec/template/spec/topologySpreadConstraints/-"
    return {
        "patch": json.dumps([{"op": "add", "path": path, "value": constraint}]),
        "target": _APP,
    }
