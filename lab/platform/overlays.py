"""Applies a run's overlay, which is the kustomization with its changes to the default manifests.

Annotations of the namespace record the applied overlay and a hash of its files, so that the next run knows whether to apply its own. All
objects have the same field manager, so fields that the next overlay does not set are removed.
"""

import hashlib
import json
import os
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, fields, replace
from pathlib import Path
from typing import Any, Literal

from lab.adapters.kube import NAMESPACE, NAMESPACES, Kube
from lab.core import paths
from lab.experiments.consul import CONNECTION_LIMIT_VERSIONS, DEFAULT_VERSION, Encryption
from lab.experiments.experiment import LINES_PER_REQUEST, Experiment, Workload
from lab.experiments.kubernetes import TOLERATION_S
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.logs import objects as shipper_objects
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS, Shipper
from lab.platform.gossip_key import gossip_file, gossip_key

OVERLAY_ANNOTATION = "cascade-lab/arm"
FINGERPRINT_ANNOTATION = "cascade-lab/manifests"
MANIFESTS_NOT_IN_OVERLAYS = ("coredns-patch.yaml", "existing", "neighbour")
"""These parts of manifests/ are only applied by `lab up`, on an existing cluster, or by runs with a neighbour."""
UNFINISHED_ANNOTATION_VALUE = "unfinished"
"""The annotation has this value during a change. No overlay has this name, so an interrupted change is repeated."""
GOSSIP_SECRET, GOSSIP_SECRET_FILE = "gossip", "gossip.json"
"""This Secret and file hold the gossip key of servers and agents (manifests/mitigations/gossip-encryption)."""
GOSSIP_TIMER_DEFAULTS_MS = {"GOSSIP_INTERVAL": 200, "PROBE_INTERVAL": 1000, "PROBE_TIMEOUT": 500}
"""These are the defaults of the variables in manifests/factors/slow-gossip. Source: hashicorp/memberlist config.go, DefaultLANConfig."""
FOLDER = paths.STATE / "arm"
_DEFAULT_SHIPPERS = (SHIPPERS[DEFAULT_SHIPPER],)


@dataclass(frozen=True, slots=True)
class Overlay:
    """Holds the differences from the default manifests. A field that has the name of one in `Workload` gets that value.

    Args:
        consul: gives the version of servers and agents.
        encryption: gives the gossip encryption at the start. It is "" if the run never uses a key, so that pods have no Secret.
        vault: gives Vault's storage.
        components: lists the absolute paths of the user's own components.
        own_services: gives the number of workloads that have their own service in Consul.
        stoppable_broker: says that the run has the fault stop-broker.
        cpu_request_share: gives the share of all app nodes' allocatable CPU that each pod requests, or 0 for the minimal requests.
        cpu_request_millicores: gives the same request for one cluster (`lab.platform.evictions.with_cpu_request`).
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
    cpu_request_share: float = 0.0
    cpu_request_millicores: int = 0
    own_services: int = 0

    @classmethod
    def from_experiment(cls, experiment: Experiment) -> "Overlay":
        """Return the overlay of an experiment."""
        uses_key = experiment.consul.encryption != "off" or experiment.remedies
        is_honest = experiment.kubernetes.cpu_requests == "honest"
        return replace(
            cls.from_workload(experiment.workload),
            consul=experiment.consul.version,
            encryption=experiment.consul.encryption if uses_key else "",
            vault=experiment.vault.storage,
            components=tuple(str(paths.resolve_in_project(component).resolve()) for component in experiment.components),
            stoppable_broker=any(fault.name == "stop-broker" for fault in experiment.faults),
            evict_pods=experiment.kubernetes.evict_pods,
            toleration_s=experiment.kubernetes.toleration_s,
            cpu_request_share=1 / (experiment.workload.pods * experiment.shape.cap_multiple) if is_honest else 0.0,
        )

    @classmethod
    def from_workload(cls, workload: Workload) -> "Overlay":
        """Return the overlay of this workload with the default Consul and Vault."""
        return cls(**{field.name: getattr(workload, field.name) for field in fields(cls) if hasattr(workload, field.name)})

    @property
    def shipper_pods(self) -> tuple[Shipper, ...]:
        """Return the shippers whose containers the overlay adds to the default manifests."""
        added = (shipper for shipper in self.shippers if not shipper.service and not shipper.deployed)
        return () if self.shippers == _DEFAULT_SHIPPERS else tuple(added)

    @property
    def has_own_shipper_pods(self) -> bool:
        """Return whether one of these containers runs the user's config, image or command."""
        return any(shipper.name == OWN_SHIPPER for shipper in self.shipper_pods)

    def without_users_objects(self) -> "Overlay":
        """Return the overlay for a new cluster. What the user adds is applied later, once it is recorded and the egress is blocked."""
        return replace(self, components=(), shippers=_DEFAULT_SHIPPERS if self.has_own_shipper_pods else self.shippers)

    @property
    def has_log_collectors(self) -> bool:
        """Return whether each app node has a pod that collects logs."""
        return any(shipper.per_node for shipper in self.shipper_pods)

    @property
    def annotation(self) -> str:
        """Return the differences from the default manifests as text, or "" if there are none."""
        default = asdict(Overlay())
        changed = {name: value for name, value in asdict(self).items() if value != default[name]}
        if "shippers" in changed:
            changed["shippers"] = [shipper.name for shipper in self.shippers]
        return json.dumps(changed, sort_keys=True) if changed else ""


def read_applied_annotation(kube: Kube) -> str:
    """Return the annotation of the applied overlay."""
    return _read_namespace_annotations(kube).get(OVERLAY_ANNOTATION, "")


def is_applied(kube: Kube, overlay: Overlay) -> bool:
    """Return whether this overlay is applied, with the current content of its files."""
    return {OVERLAY_ANNOTATION: "", FINGERPRINT_ANNOTATION: "", **_read_namespace_annotations(kube)}.items() >= namespace_annotations(
        overlay
    ).items()


def namespace_annotations(overlay: Overlay) -> dict[str, str]:
    """Return the annotations of the namespace for this overlay."""
    return {OVERLAY_ANNOTATION: overlay.annotation, FINGERPRINT_ANNOTATION: hash_overlay_files(overlay, paths.project() / "manifests")}


def hash_overlay_files(overlay: Overlay, manifests: Path) -> str:
    """Return a hash of all files of an overlay, including the shippers' configs."""
    digest = hashlib.sha256()
    for folder in (manifests, *map(Path, overlay.components)):
        for path in sorted(path for path in folder.rglob("*") if path.is_file() and "__pycache__" not in path.parts):
            name = path.relative_to(folder)
            if folder != manifests or name.parts[0] not in MANIFESTS_NOT_IN_OVERLAYS:
                content = path.read_bytes()
                digest.update(f"{name.as_posix()} {len(content)}\n".encode() + content)
    if overlay.shipper_pods:
        digest.update(json.dumps(shipper_objects.component_files(overlay.shippers)).encode())
    return digest.hexdigest()[:16]


def _read_namespace_annotations(kube: Kube) -> dict[str, str]:
    return dict(kube.get(f"{NAMESPACES}/{NAMESPACE}")["metadata"].get("annotations") or {})


def vault_storage_of(annotation: str) -> Storage:
    """Return Vault's storage in the overlay with this annotation."""
    chosen: Storage = json.loads(annotation).get("vault", DEFAULT_STORAGE) if annotation else DEFAULT_STORAGE
    return chosen


def record_applied(kube: Kube, annotation: str) -> None:
    """Record the applied overlay in the cluster; "" stands for the default manifests."""
    kube.merge(f"{NAMESPACES}/{NAMESPACE}", {"metadata": {"annotations": {OVERLAY_ANNOTATION: annotation or None}}})


def apply_overlay(overlay: Overlay, kube: Kube, apply_objects: Callable[[Overlay], None]) -> None:
    """Apply this overlay with 0 workload pods, through `apply_objects`. The caller restarts the pods of stateful sets.

    Raises:
        LabError: kubectl failed; the message has its output.
    """
    record_applied(kube, UNFINISHED_ANNOTATION_VALUE)
    if overlay.encryption:  # The key comes before the servers, so that all of them start with the same key
        key = None if overlay.encryption == "off" else gossip_key(1)
        kube.apply_secret(GOSSIP_SECRET, {GOSSIP_SECRET_FILE: gossip_file(key, verify=overlay.encryption != "on-without-verify")})
    apply_objects(overlay)
    record_applied(kube, overlay.annotation)


def write_kustomization(overlay: Overlay, pods: int, folder: Path | None = None) -> Path:
    """Write the overlay for `kubectl apply -k` with this number of workload pods, and return its folder."""
    folder = folder or FOLDER
    folder.mkdir(parents=True, exist_ok=True)
    files = {"kustomization.yaml": kustomization(overlay, paths.project() / "manifests", folder, pods)}
    if overlay.shipper_pods:
        files |= {f"shippers/{name}": content for name, content in shipper_objects.component_files(overlay.shippers).items()}
    for name, content in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(json.dumps(content, indent=1, ensure_ascii=False), encoding="utf-8")  # JSON is YAML.
    return folder


def kustomization(overlay: Overlay, manifests: Path, folder: Path, pods: int = 0) -> dict[str, Any]:
    """Return the kustomization of an overlay that will be written to `folder`, which matters because kustomize needs relative paths."""
    # Resolve the paths, because `..` after a symbolic link is ambiguous.
    here = folder.resolve()
    base = Path(os.path.relpath(manifests.resolve(), here))
    # Order matters: the first three address the agent's container by its index, which later ones change.
    wanted = {
        "mitigations/gossip-encryption": bool(overlay.encryption),
        "factors/many-agents": overlay.agents_per_pod > 1,
        "factors/slow-gossip": overlay.gossip_slowdown > 1,
        "factors/no-kafka": not overlay.logging,
        "factors/stdout": any(shipper.per_node for shipper in overlay.shippers),
        "factors/stoppable-kafka": overlay.stoppable_broker,
        "factors/no-eviction": not overlay.evict_pods,
        "mitigations/vault-raft": overlay.vault == "raft",
        "factors/unlimited-connections": overlay.consul in CONNECTION_LIMIT_VERSIONS,
        "factors/no-consul": not overlay.consul_and_vault,
    }
    return {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": [str(base)],
        "components": [
            *(str(base / component) for component, needed in wanted.items() if needed),
            *(["shippers"] if overlay.shipper_pods else []),
            *(os.path.relpath(component, here) for component in overlay.components),
        ],
        "images": [{"name": "cascade-lab/consul", "newTag": overlay.consul}],
        "replicas": [{"name": "app", "count": pods}],
        "patches": [_fingerprint_patch(overlay, manifests), *_workload_setting_patches(overlay)],
    }


def _fingerprint_patch(overlay: Overlay, manifests: Path) -> dict[str, str]:
    """Return the patch that annotates the namespace with the overlay's hash."""
    metadata = {"name": NAMESPACE, "annotations": {FINGERPRINT_ANNOTATION: hash_overlay_files(overlay, manifests)}}
    return {"patch": json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})}


def _workload_setting_patches(overlay: Overlay) -> Iterator[Mapping[str, Any]]:
    """Yield the patches that pass the workload's numbers to its pods."""
    if overlay.evict_pods and overlay.toleration_s != TOLERATION_S:
        yield _toleration_patch(overlay.toleration_s)
    if overlay.cpu_request_millicores:
        # A request of the whole pod leaves its containers' weights as they are. It only moves weight within the cgroup of all pods, so
        # their weight against the kubelet stays too.
        resources = {"requests": {"cpu": f"{overlay.cpu_request_millicores}m"}}
        yield spec_patch("apps/v1", "Deployment", "app", {"template": {"spec": {"resources": resources}}})
    if overlay.lines_per_request != LINES_PER_REQUEST:
        yield env_patch("Deployment", "app", "app", {"LINES_PER_REQUEST": f"{overlay.lines_per_request}"})
    if overlay.own_services:
        yield env_patch("Deployment", "app", "app", {"WORKLOADS": f"{overlay.own_services}"})
    if overlay.agents_per_pod > 1:
        yield env_patch("Deployment", "app", "consul", {"AGENTS": f"{overlay.agents_per_pod}"})
    if overlay.gossip_slowdown > 1:
        times = {name: f"{usual_ms * overlay.gossip_slowdown:.0f}ms" for name, usual_ms in GOSSIP_TIMER_DEFAULTS_MS.items()}
        yield from (env_patch(kind, name, "consul", times) for kind, name in (("Deployment", "app"), ("StatefulSet", "consul")))


def _toleration_patch(toleration_s: int) -> dict[str, Any]:
    """Return the patch that sets how long the workload's pods tolerate a lost node."""
    # A merge patch would replace the whole list, and drop the tolerations that components add.
    # The first two are those for the taints not-ready and unreachable.
    operations = []
    for index in (0, 1):
        path = f"/spec/template/spec/tolerations/{index}/tolerationSeconds"
        operations.append({"op": "replace", "path": path, "value": toleration_s})

    target = {"kind": "Deployment", "name": "app", "namespace": NAMESPACE}
    return {"patch": json.dumps(operations), "target": target}


def env_patch(kind: str, name: str, container: str, variables: Mapping[str, str]) -> dict[str, str]:
    """Return a patch that sets environment variables of one container."""
    env = [{"name": variable, "value": value} for variable, value in variables.items()]
    return spec_patch("apps/v1", kind, name, {"template": {"spec": {"containers": [{"name": container, "env": env}]}}})


def spec_patch(version: str, kind: str, name: str, spec: Mapping[str, Any]) -> dict[str, str]:
    """Return a patch of one object's `spec`."""
    return {"patch": json.dumps({"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec})}
