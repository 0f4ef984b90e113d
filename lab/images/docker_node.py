"""Builds the app node with a Docker daemon on request, from the existing app node.

Docker has its own image store, which cannot be filled in an image build (see `lab.images.nodes`). So the node image has an archive, which
is imported while the node boots.
"""

from typing import Any

from lab.adapters import shell
from lab.experiments.runtime import DOCKERD
from lab.images import containers, golang, nodes
from lab.images.parts import BuildContext
from lab.images.table import image_of_part

IMAGE_ARCHIVE_PATH, PAUSE_IMAGE_NAME_PATH = "/kind/docker-images.tar", "/kind/pause-image"
"""images/node-dockerd/lab-cri-dockerd reads these files."""

APP_NODE_IMAGES = ("kube-proxy", "pause", "workload", "consul")
"""An app node needs these images in this order. Each is the last component of an image name."""


def build_dockerd_node(context: BuildContext) -> dict[str, Any]:
    """Add Docker to the app node, and move the images from containerd's store into an archive."""
    tag = image_of_part(DOCKERD.part).tag
    containers.build_image(context, DOCKERD.part, tag, {"cri-dockerd": golang.binary_path("cri-dockerd")})
    with containers.temporary_container(tag) as container:
        with nodes.running_containerd(container) as ctr:
            stored = select_app_node_images(shell.run([*ctr, "list", "--quiet"], timeout_s=60).split())
            context.step.set_detail(f"packing {len(stored)} images, log {context.log}")
            shell.run([*ctr, "export", IMAGE_ARCHIVE_PATH, *stored], timeout_s=nodes.IMPORT_TIMEOUT_S)
        pause = next(name for name in stored if "/pause:" in name)
        # A starting node would copy everything left in the store.
        containers.exec_in_container(container, ["sh", "-ec", f"printf %s {pause} >{PAUSE_IMAGE_NAME_PATH}; rm -rf /var/lib/containerd/*"])
        return nodes.commit_node_image(container, tag)


def select_app_node_images(stored: list[str]) -> list[str]:
    """Return the tagged names of the images in `APP_NODE_IMAGES`, in that order."""
    tagged = [name for name in stored if "@" not in name and not name.startswith("sha256:")]
    return [name for word in APP_NODE_IMAGES for name in tagged if name.rpartition(":")[0].rpartition("/")[2] == word]
