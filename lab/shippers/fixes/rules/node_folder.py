"""Names a new folder on the node for the state of one release of a shipper.

Two releases must not share a folder, because a shipper sends any buffer that it finds. If the input
gives its names, they go into the path. Otherwise the same values may be installed several times, so
the kubelet fills the names in from variables:

    /var/lib/log-shipper/logging/agent
    /var/lib/log-shipper/fluent-bit/$(STATE_NAMESPACE)/$(STATE_RELEASE)
"""

from collections.abc import Mapping
from dataclasses import dataclass

from lab.deployments.formats.text import section
from lab.deployments.inputs.objects.draft import dns_label
from lab.logs.pod_specs import Object
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import AddVariable

STATE_ON_NODE = "/var/lib/log-shipper"
_RELEASE_LABEL = "app.kubernetes.io/instance"


@dataclass(frozen=True, slots=True)
class NodeFolder:
    """Holds a hostPath, and the variables whose values name a subfolder of it."""

    host_path: str
    pod_field_by_variable: Mapping[str, str]

    @property
    def subfolder(self) -> str:
        """Return the mount's `subPathExpr`, which is empty if there are no variables."""
        return "/".join(f"$({variable})" for variable in self.pod_field_by_variable)

    @property
    def full_path(self) -> str:
        return f"{self.host_path}/{self.subfolder}".rstrip("/")

    def variables(self) -> list[AddVariable]:
        return [
            AddVariable({"name": variable, "valueFrom": {"fieldRef": {"fieldPath": pod_field}}})
            for variable, pod_field in self.pod_field_by_variable.items()
        ]


def private_node_folder(config: ShipperConfig) -> NodeFolder:
    """Return a folder that no other release of the shipper gets."""
    container = config.container
    workload_name = container.workload["metadata"]["name"]
    if config.is_named:
        return NodeFolder(f"{STATE_ON_NODE}/{container.namespace}/{workload_name}", {})

    # A release name that the lab has guessed must not end up in the path. For Fluent Bit and the
    # release "guess", the DaemonSet "guess-agent" gets the folder "fluent-bit-agent".
    release = container.draft.release
    guessed_name = release.name if release and release.is_name_guessed else None
    folder_name = workload_name
    if guessed_name:
        without_release = workload_name.replace(guessed_name, "")
        folder_name = dns_label(f"{config.program}-{without_release}")

    pod_field_by_variable = {"STATE_NAMESPACE": "metadata.namespace"}
    if label := _release_label(container.workload, guessed_name):
        pod_field_by_variable["STATE_RELEASE"] = f"metadata.labels['{label}']"
    return NodeFolder(f"{STATE_ON_NODE}/{folder_name}", pod_field_by_variable)


def _release_label(workload: Object, guessed_name: str | None) -> str | None:
    """Return the key of a pod label that tells one release from another, if there is one."""
    if _RELEASE_LABEL in section(workload, "spec", "template", "metadata", "labels"):
        return _RELEASE_LABEL
    if not guessed_name:
        return None

    selector = section(workload, "spec", "selector", "matchLabels")
    labels = [label for label, value in selector.items() if guessed_name in str(value)]
    preferred = [label for label in labels if "release" in label]
    return next(iter(preferred or labels), None)
