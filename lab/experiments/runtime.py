"""Defines the container runtimes of app nodes, with everything that differs between them."""

from dataclasses import dataclass, replace
from typing import Final, Literal

from lab.experiments.shipper import Shipper

Runtime = Literal["containerd", "dockerd"]
DEFAULT_RUNTIME: Runtime = "containerd"


@dataclass(frozen=True, slots=True)
class NodeRuntime:
    """Describes a container runtime on an app node.

    Args:
        name: name in experiments.
        display_name: name in reports.
        image: repository of the node image; the tag is in kind-config.yaml.
        part: the part that builds this image.
        socket: path of its CRI socket in the node, without a leading slash.
        programs: its processes on a node, by their kernel names (at most 15 characters).
        import_command: command that imports an image archive from stdin.
        listing: command that prints the names of all images on the node.
        tag_command: command that gives an image a second name, without the two names.
        logs_to_files: does it store container logs below /var/log/pods?
    """

    name: Runtime
    display_name: str
    image: str
    part: str
    socket: str
    programs: tuple[str, ...]
    import_command: tuple[str, ...]
    listing: tuple[str, ...]
    tag_command: tuple[str, ...]
    logs_to_files: bool = True


CONTAINERD: Final = NodeRuntime(
    "containerd",
    "containerd",
    "cascade-lab/node-app",
    "node-app",
    "run/containerd/containerd.sock",
    ("containerd", "containerd-shim"),
    ("ctr", "--namespace", "k8s.io", "images", "import", "--digests", "-"),
    ("ctr", "--namespace", "k8s.io", "images", "list", "--quiet"),
    ("ctr", "--namespace", "k8s.io", "images", "tag", "--force"),
)
DOCKERD: Final = NodeRuntime(
    "dockerd",
    "dockerd 20.10.24 and cri-dockerd",
    "cascade-lab/node-dockerd",
    "node-dockerd",
    "run/crio/crio.sock",
    ("dockerd", "cri-dockerd", "containerd", "containerd-shim"),
    ("docker", "load"),
    ("docker", "image", "list", "--format", "{{.Repository}}:{{.Tag}}"),
    ("docker", "tag"),
)
"""This is Docker's daemon with containerd, as in clusters of 2019. cri-dockerd replaces the Docker client that the kubelet had at that
time."""

DOCKERD_FLUENTD: Final = replace(
    DOCKERD,
    display_name=f"{DOCKERD.display_name}, logging driver fluentd",
    image="cascade-lab/node-dockerd-fluentd",
    part="node-dockerd-fluentd",
    logs_to_files=False,
)
"""The logging driver is a setting of the daemon for all containers of a node, so these nodes have their own image."""

RUNTIMES: Final = (CONTAINERD, DOCKERD, DOCKERD_FLUENTD)


def runtime_for(name: Runtime, shipper: Shipper) -> NodeRuntime:
    """Return the runtime for the settings of an experiment."""
    if name == "containerd":
        return CONTAINERD
    return DOCKERD_FLUENTD if shipper == "docker-fluentd" else DOCKERD


def runtime_of_image(image: str) -> NodeRuntime:
    """Return the runtime of a node with this image (`NAME:TAG`), or containerd for an unknown image."""
    name = image.rpartition(":")[0]
    return next((runtime for runtime in RUNTIMES if runtime.image == name), CONTAINERD)
