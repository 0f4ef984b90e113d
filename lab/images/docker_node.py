"""Builds the app node with a Docker daemon on request, from the existing app node.

Docker has its own image store, which cannot be filled in an image build (see `lab.images.nodes`). So the node image has an archive, which
is imported while the node boots.
"""

from typing import Any

from lab.adapters import shell
from lab.experiments.runtime import DOCKERD
from lab.images import containers, golang, nodes
from lab.images.parts import Bench
from lab.images.table import by_part

ARCHIVE, PAUSE = "/kind/docker-images.tar", "/kind/pause-image"
"""images/node-dockerd/lab-cri-dockerd reads these files."""

WANTED = ("kube-proxy", "pause", "workload", "consul")
"""An app node needs these images in this order. Each is the last component of an image name."""


def node_dockerd(bench: Bench) -> dict[str, Any]:
    """Add Docker to the app node, and move the images from containerd's store into an archive."""
    tag = by_part(DOCKERD.part).tag
    containers.build(bench, DOCKERD.part, tag, {"cri-dockerd": golang.binary("cri-dockerd")})
    with containers.container(tag) as box:
        with nodes.store(box) as ctr:
            held = wanted(shell.run([*ctr, "list", "--quiet"], timeout_s=60).split())
            bench.step.say(f"packing {len(held)} images, log {bench.log}")
            shell.run([*ctr, "export", ARCHIVE, *held], timeout_s=nodes.IMPORT_S_MAX)
        pause = next(name for name in held if "/pause:" in name)
        # A starting node would copy everything left in the store.
        containers.inside(box, ["sh", "-ec", f"printf %s {pause} >{PAUSE}; rm -rf /var/lib/containerd/*"])
        return nodes.commit(box, tag)


def wanted(held: list[str]) -> list[str]:
    """Return the tagged names of the images in `WANTED`, in that order."""
    tagged = [name for name in held if "@" not in name and not name.startswith("sha256:")]
    return [name for word in WANTED for name in tagged if name.rpartition(":")[0].rpartition("/")[2] == word]
