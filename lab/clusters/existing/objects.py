"""Fits the lab's manifests to a cluster that the lab did not make. Pure.

There the lab has no fixed addresses and no ports on the nodes, its nodes have a taint, and its images come from a registry.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.scoped_kube import KINDS, ROLE
from lab.core.errors import Refused

RUN = "cascade-lab/run"
"""Label of all that the lab has put on the cluster, and by which it is removed."""
PULL_SECRET = "pull"  # noqa: S105  # its name
NO_SIDECARS = {"sidecar.istio.io/inject": "false", "linkerd.io/inject": "disabled"}
CONSUL_ADDRESS = re.compile(r"198[.]19[.]192[.]2(?=[012]:|[$][(]NUMBER)")
"""The servers' fixed addresses (manifests/core/consul-address-*.yaml) without their last digit, which is the server's number."""
SERVERS_JOIN = re.compile(r"(retry_join +=).*?]")
"""In the servers' settings. Each finds itself by its name at once and would stop looking, so all join the first."""


@dataclass(frozen=True, slots=True)
class Installation:
    """One stay of the lab on a cluster.

    Args:
        run: value of the label `RUN`.
        registry: where its images are.
        has_login: the namespace has `PULL_SECRET`.
        digests: of the images that were pushed from this machine, by tag. Others are pulled by their tag.
    """

    run: str
    registry: str
    has_login: bool = False
    digests: Mapping[str, str] = field(default_factory=dict)

    def image(self, tag: str) -> str:
        """What the nodes pull."""
        tag = tag if ":" in tag.rpartition("/")[2] else f"{tag}:latest"
        return in_registry(self.registry, tag) + (f"@{self.digests[tag]}" if tag in self.digests else "")


def in_registry(registry: str, tag: str) -> str:
    """The name of an image in the user's registry."""
    name, _, version = tag.rpartition(":")
    return f"{registry}/{name.replace(':', '-')}:{version}"


def fitted(objects: Iterable[Object], installation: Installation) -> list[Object]:
    """The objects as the cluster gets them.

    Raises:
        Refused: one lies outside the lab's namespace, or is of a kind that the lab would not remove.
    """
    named = (SERVERS_JOIN.sub(r'\1 [\\"consul-0:8301\\"]', CONSUL_ADDRESS.sub("consul-", json.dumps(item))) for item in objects)
    return [_fitted(json.loads(text), installation) for text in named]


def pod_of(item: Object) -> Object | None:
    """The pod or the template of pods in an object, or None."""
    return item if item["kind"] == "Pod" else item.get("spec", {}).get("template")


def containers(pod: Object) -> Iterator[dict[str, Any]]:
    """All containers of a pod or template."""
    yield from (*pod["spec"].get("initContainers", ()), *pod["spec"]["containers"])


def _fitted(item: Object, installation: Installation) -> Object:
    about = item["metadata"]
    if item["kind"] not in KINDS or about.setdefault("namespace", NAMESPACE) != NAMESPACE:
        raise Refused(
            f"put {item['kind']} {about['name']} on this cluster",
            f"there the lab only creates {', '.join(KINDS)}, and only in the namespace {NAMESPACE}",
            "take it out of your component",
        )
    about.setdefault("labels", {})[RUN] = installation.run
    if item["kind"] == "Service":
        _inside(item["spec"])
    elif pod := pod_of(item):
        _set_aside(pod, installation)
    return item


def _inside(service: dict[str, Any]) -> None:
    """No port on the nodes, and no address of our choice."""
    service["type"] = "ClusterIP"
    if service.get("clusterIP") != "None":
        service.pop("clusterIP", None)
    for port in service.get("ports", ()):
        port.pop("nodePort", None)


def _set_aside(pod: Object, installation: Installation) -> None:
    about, spec = pod.setdefault("metadata", {}), pod["spec"]
    about.setdefault("labels", {})[RUN] = installation.run
    about.setdefault("annotations", {}).update(NO_SIDECARS)
    spec.setdefault("tolerations", []).append({"key": ROLE, "operator": "Exists", "effect": "NoSchedule"})
    if ROLE not in json.dumps(spec.get("affinity", {}).get("nodeAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution")):
        spec.setdefault("nodeSelector", {}).setdefault(ROLE, "app")
    if installation.has_login:
        spec["imagePullSecrets"] = [{"name": PULL_SECRET}]
    for container in containers(pod):
        container |= {"image": installation.image(container["image"]), "imagePullPolicy": "IfNotPresent"}
