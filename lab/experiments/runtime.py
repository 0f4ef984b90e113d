"""Lists the container runtimes of app nodes, with everything that differs between them.

An experiment chooses containerd or dockerd with `shape.runtime`. Each runtime has its own node
image, so the code that builds nodes, loads images or probes a runtime reads its details from here.
"""

from dataclasses import dataclass, replace
from typing import Final, Literal

from lab.experiments.shipper import Shipper

Runtime = Literal["containerd", "dockerd"]
DEFAULT_RUNTIME: Runtime = "containerd"


@dataclass(frozen=True, slots=True)
class NodeRuntime:
    """Describes a container runtime on an app node.

    Args:
        name: the value of `shape.runtime`.
        display_name: the name in reports.
        image: the repository of the node image. The tag is in kind-config.yaml.
        part: the name under which `lab.images` builds that image.
        socket: the path of the CRI socket in the node, without a leading slash.
        programs: the runtime's processes, by their kernel names (at most 15 characters).
        import_command: imports an image archive from stdin.
        listing: the command that prints the names of all images on the node.
        tag_command: gives an image a second name. The caller appends both names.
        logs_to_files: whether the runtime stores the containers' logs below /var/log/pods.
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
    name="containerd",
    display_name="containerd",
    image="cascade-lab/node-app",
    part="node-app",
    socket="run/containerd/containerd.sock",
    programs=("containerd", "containerd-shim"),
    import_command=("ctr", "--namespace", "k8s.io", "images", "import", "--digests", "-"),
    listing=("ctr", "--namespace", "k8s.io", "images", "list", "--quiet"),
    tag_command=("ctr", "--namespace", "k8s.io", "images", "tag", "--force"),
)

DOCKERD: Final = NodeRuntime(
    name="dockerd",
    display_name="dockerd 20.10.24 and cri-dockerd",
    image="cascade-lab/node-dockerd",
    part="node-dockerd",
    socket="run/crio/crio.sock",  # cri-dockerd listens here: images/node-dockerd/lab-cri-dockerd.
    programs=("dockerd", "cri-dockerd", "containerd", "containerd-shim"),
    import_command=("docker", "load"),
    listing=("docker", "image", "list", "--format", "{{.Repository}}:{{.Tag}}"),
    tag_command=("docker", "tag"),
)
"""Docker's daemon on top of containerd, as in clusters of 2019.

cri-dockerd replaces the Docker client that the kubelet had at that time.
"""

DOCKERD_FLUENTD: Final = replace(
    DOCKERD,
    display_name=f"{DOCKERD.display_name}, logging driver fluentd",
    image="cascade-lab/node-dockerd-fluentd",
    part="node-dockerd-fluentd",
    logs_to_files=False,
)
"""Docker's daemon for the shipper `docker-fluentd`.

The logging driver is a setting of the daemon for all its containers, so it needs another image.
"""

RUNTIMES: Final = (CONTAINERD, DOCKERD, DOCKERD_FLUENTD)


def runtime_for(name: Runtime, shipper: Shipper) -> NodeRuntime:
    """Return the runtime for an experiment's `shape.runtime` and `workload.shipper`."""
    if name == "containerd":
        return CONTAINERD
    if shipper == "docker-fluentd":
        return DOCKERD_FLUENTD
    return DOCKERD


def runtime_of_image(image: str) -> NodeRuntime:
    """Return the runtime of a node image (`NAME:TAG`), or containerd if the image is unknown."""
    repository, _, _ = image.rpartition(":")
    for runtime in RUNTIMES:
        if runtime.image == repository:
            return runtime
    return CONTAINERD
