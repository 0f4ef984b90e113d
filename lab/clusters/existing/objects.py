"""Adapts the lab's manifests, which are written for kind, to an existing cluster.

There the lab has no fixed addresses and no node ports, its nodes are tainted, and its images come
from a registry. Every object also gets `RUN_LABEL`, by which the lab finds and deletes it later.
Nothing in this module talks to the cluster.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.scoped_kube import PATH_BY_KIND, ROLE_LABEL
from lab.core.errors import Refused
from lab.core.image_names import name_in_registry, with_default_tag
from lab.logs.pod_specs import pod_template
from lab.platform.components import all_containers

RUN_LABEL = "cascade-lab/run"
"""Every object that the lab creates has this label, and the lab deletes no object without it."""

PULL_SECRET = "pull"  # noqa: S105  # This is the name of the Secret, not its content.

NO_MESH_ANNOTATIONS = {"sidecar.istio.io/inject": "false", "linkerd.io/inject": "disabled"}
"""These annotations keep a service mesh from adding its proxy to the lab's pods."""

CONSUL_ADDRESS_PATTERN = re.compile(r"198[.]19[.]192[.]2(?=[012]:|[$][(]NUMBER)")
"""This matches the fixed address of a Consul server (manifests/core/consul-address-*.yaml) up to
its last digit, which is the server's number."""

RETRY_JOIN_PATTERN = re.compile(r"(retry_join +=).*?]")
"""This matches the list of servers that a Consul server joins: `retry_join = [...]`."""


@dataclass(frozen=True, slots=True)
class Installation:
    """Holds the settings of one installation of the lab on an existing cluster.

    Args:
        run: the value of `RUN_LABEL`.
        registry: the registry that has the images.
        has_pull_secret: whether the namespace has the Secret `PULL_SECRET`.
        digests: the digest of each image that this machine has pushed, by tag. Other images are
            pulled by their tag.
        tolerated_taints: the keys of the node taints that the user lets the lab's pods tolerate.
        selinux: whether the nodes have Red Hat's SELinux policy, which keeps unprivileged pods from
            writing to host paths.
    """

    run: str
    registry: str
    has_pull_secret: bool = False
    digests: Mapping[str, str] = field(default_factory=dict)
    tolerated_taints: tuple[str, ...] = ()
    selinux: bool = False

    def is_copied(self, image: str) -> bool:
        """Return whether the nodes pull a copy from the registry, and not the image as named."""
        was_pushed = with_default_tag(image) in self.digests
        if was_pushed:
            return True

        is_named_by_digest = "@" in image
        is_in_registry = image.startswith(f"{self.registry}/")
        return not is_named_by_digest and not is_in_registry

    def image(self, image: str) -> str:
        """Return the reference that the nodes pull for an image of the manifests."""
        if not self.is_copied(image):
            return image

        tag = with_default_tag(image)
        reference = name_in_registry(self.registry, tag)
        if tag in self.digests:
            reference += f"@{self.digests[tag]}"
        return reference


def adapt_objects(objects: Iterable[Object], installation: Installation) -> list[Object]:
    """Return copies of the objects that are ready to be applied to the cluster.

    Raises:
        Refused: an object is outside the lab's namespace, or of a kind that the lab never deletes.
    """
    adapted = []
    for original in objects:
        item = _copy_with_consul_names(original)
        _adapt_object(item, installation)
        adapted.append(item)
    return adapted


def _copy_with_consul_names(item: Object) -> Object:
    """Return a deep copy that names Consul's servers: `198.19.192.21:` becomes `consul-1:`."""
    text = CONSUL_ADDRESS_PATTERN.sub("consul-", json.dumps(item))

    # A server would resolve its own name first and stop looking, so all join the first server.
    # The quotes are escaped because the list is part of a JSON string.
    text = RETRY_JOIN_PATTERN.sub(r'\1 [\\"consul-0:8301\\"]', text)

    copied: Object = json.loads(text)
    return copied


def _adapt_object(item: Object, installation: Installation) -> None:
    kind = item["kind"]
    metadata = item["metadata"]
    metadata.setdefault("namespace", NAMESPACE)
    if kind not in PATH_BY_KIND or metadata["namespace"] != NAMESPACE:
        raise Refused(
            f"create {kind} {metadata['name']} on this cluster",
            f"on an existing cluster the lab only creates {', '.join(PATH_BY_KIND)}, "
            f"and only in the namespace {NAMESPACE}",
            "remove it from your component",
        )

    metadata.setdefault("labels", {})[RUN_LABEL] = installation.run
    if kind == "Service":
        _make_service_internal(item["spec"])
    elif pod := pod_template(item):
        _adapt_pod(pod, installation)
        for container in all_containers([item]):
            container["image"] = installation.image(container["image"])
            container["imagePullPolicy"] = "IfNotPresent"


def _make_service_internal(spec: Object) -> None:
    """Remove the node ports and the fixed cluster IP from the spec of a Service."""
    spec["type"] = "ClusterIP"

    is_headless = spec.get("clusterIP") == "None"
    if not is_headless:
        spec.pop("clusterIP", None)

    for port in spec.get("ports", ()):
        port.pop("nodePort", None)


def _adapt_pod(pod: Object, installation: Installation) -> None:
    """Confine a pod to the lab's nodes, and add what it needs to start there."""
    metadata = pod.setdefault("metadata", {})
    metadata.setdefault("labels", {})[RUN_LABEL] = installation.run
    metadata.setdefault("annotations", {}).update(NO_MESH_ANNOTATIONS)

    spec = pod["spec"]
    tolerations = spec.setdefault("tolerations", [])
    tolerations.append({"key": ROLE_LABEL, "operator": "Exists", "effect": "NoSchedule"})
    tolerations.extend({"key": key, "operator": "Exists"} for key in installation.tolerated_taints)

    if not _has_role_affinity(spec):
        spec.setdefault("nodeSelector", {}).setdefault(ROLE_LABEL, "app")

    if installation.has_pull_secret:
        pull_secrets = spec.setdefault("imagePullSecrets", [])
        if {"name": PULL_SECRET} not in pull_secrets:
            pull_secrets.append({"name": PULL_SECRET})

    if installation.selinux and any("hostPath" in volume for volume in spec.get("volumes", ())):
        # spc_t is SELinux's type for privileged containers, which may write to host paths.
        spec.setdefault("securityContext", {}).setdefault("seLinuxOptions", {"type": "spc_t"})


def _has_role_affinity(spec: Object) -> bool:
    """Return whether a pod's required node affinity mentions the lab's role label."""
    node_affinity = spec.get("affinity", {}).get("nodeAffinity", {})
    required = node_affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return ROLE_LABEL in json.dumps(required)
