"""Adapts the lab's manifests to an existing cluster. The functions have no side effects.

On an existing cluster the lab has no fixed addresses and no node ports, its nodes are tainted, and its images come from a registry.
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
"""Every object that the lab creates has this label, and the lab deletes only objects that have it."""
PULL_SECRET = "pull"  # noqa: S105  # This is the name of the Secret, not its content.
NO_MESH_ANNOTATIONS = {"sidecar.istio.io/inject": "false", "linkerd.io/inject": "disabled"}
CONSUL_ADDRESS_PATTERN = re.compile(r"198[.]19[.]192[.]2(?=[012]:|[$][(]NUMBER)")
"""This matches the fixed address of a Consul server (manifests/core/consul-address-*.yaml) up to its last digit, the server's number."""
RETRY_JOIN_PATTERN = re.compile(r"(retry_join +=).*?]")
"""This matches the servers' join list. A server would resolve its own name first and stop looking, so all of them join the first server."""


@dataclass(frozen=True, slots=True)
class Installation:
    """Holds the settings of one installation of the lab on an existing cluster.

    Args:
        run: the value of `RUN_LABEL`.
        registry: the registry that has the images.
        has_pull_secret: whether the namespace has the Secret `PULL_SECRET`.
        digests: the digest of each image that this machine has pushed, by tag. Other images are pulled by their tag.
        tolerated_taints: the keys of the node taints that the user lets the lab's pods tolerate.
        selinux: whether the nodes have Red Hat's SELinux policy, which keeps unprivileged pods from writing to host paths.
    """

    run: str
    registry: str
    has_pull_secret: bool = False
    digests: Mapping[str, str] = field(default_factory=dict)
    tolerated_taints: tuple[str, ...] = ()
    selinux: bool = False

    def is_copied(self, image: str) -> bool:
        """Return whether the nodes pull a copy of this image from the registry.

        An image that is named by digest, or that is in the registry already, is pulled as it is named, unless a copy was pushed before.
        """
        return with_default_tag(image) in self.digests or not ("@" in image or image.startswith(f"{self.registry}/"))

    def image(self, image: str) -> str:
        """Return the reference that the nodes pull for an image of the manifests."""
        if not self.is_copied(image):
            return image
        tag = with_default_tag(image)
        return name_in_registry(self.registry, tag) + (f"@{self.digests[tag]}" if tag in self.digests else "")


def adapt_objects(objects: Iterable[Object], installation: Installation) -> list[Object]:
    """Return copies of the objects that are ready to be applied to the cluster.

    Raises:
        Refused: an object is outside the lab's namespace, or of a kind that the lab would not delete.
    """
    texts = (
        RETRY_JOIN_PATTERN.sub(r'\1 [\\"consul-0:8301\\"]', CONSUL_ADDRESS_PATTERN.sub("consul-", json.dumps(item))) for item in objects
    )
    return [_adapt_object(json.loads(text), installation) for text in texts]


def _adapt_object(item: Object, installation: Installation) -> Object:
    metadata = item["metadata"]
    if item["kind"] not in PATH_BY_KIND or metadata.setdefault("namespace", NAMESPACE) != NAMESPACE:
        raise Refused(
            f"create {item['kind']} {metadata['name']} on this cluster",
            f"on an existing cluster the lab only creates {', '.join(PATH_BY_KIND)}, and only in the namespace {NAMESPACE}",
            "remove it from your component",
        )
    metadata.setdefault("labels", {})[RUN_LABEL] = installation.run
    if item["kind"] == "Service":
        _make_service_internal(item["spec"])
    elif pod := pod_template(item):
        _adapt_pod(pod, installation)
        for container in all_containers([item]):
            container |= {"image": installation.image(container["image"]), "imagePullPolicy": "IfNotPresent"}
    return item


def _make_service_internal(service: Object) -> None:
    """Remove the node ports and the fixed cluster IP from the spec of a Service."""
    service["type"] = "ClusterIP"
    if service.get("clusterIP") != "None":
        service.pop("clusterIP", None)
    for port in service.get("ports", ()):
        port.pop("nodePort", None)


def _adapt_pod(pod: Object, installation: Installation) -> None:
    """Confine a pod to the lab's nodes, and add what it needs to start there."""
    metadata, spec = pod.setdefault("metadata", {}), pod["spec"]
    metadata.setdefault("labels", {})[RUN_LABEL] = installation.run
    metadata.setdefault("annotations", {}).update(NO_MESH_ANNOTATIONS)
    tolerations = spec.setdefault("tolerations", [])
    tolerations.append({"key": ROLE_LABEL, "operator": "Exists", "effect": "NoSchedule"})
    tolerations.extend({"key": key, "operator": "Exists"} for key in installation.tolerated_taints)
    if ROLE_LABEL not in json.dumps(spec.get("affinity", {}).get("nodeAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution")):
        spec.setdefault("nodeSelector", {}).setdefault(ROLE_LABEL, "app")
    if installation.has_pull_secret and {"name": PULL_SECRET} not in spec.setdefault("imagePullSecrets", []):
        spec["imagePullSecrets"].append({"name": PULL_SECRET})
    if installation.selinux and any("hostPath" in volume for volume in spec.get("volumes", ())):
        spec.setdefault("securityContext", {}).setdefault("seLinuxOptions", {"type": "spc_t"})
