"""Loads images into the nodes of a running cluster when a run needs them.

Only some runs need these images, so they are not part of the node images. One archive is written and read by all nodes; shared layers are
not stored again.
"""

import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import LabError
from lab.core.nodes import Nodes
from lab.core.progress import Progress
from lab.experiments.runtime import NodeRuntime

LOADED_IMAGES_FOLDER = "/run/lab-images"
"""This folder in each node records the id of each loaded image, so that a rebuilt image is noticed. It is in memory, so a reboot empties
it."""
IMPORT_TIMEOUT_S = 180.0
"""Importing 200 MB takes 3 s on an idle machine, and a minute for six nodes on two busy cores."""
PARALLEL_IMPORTS = 2
"""This many nodes import at the same time, because hashing and unpacking use a core each."""
EXEC_TIMEOUT_S = 30.0
"""Listing takes 0.1 s on an idle node, and longer during imports."""


@dataclass(frozen=True, slots=True)
class EngineImage:
    """Holds the tag and id of an image in the container engine."""

    tag: str
    id: str


def load_into_nodes(progress: Progress, nodes: Nodes, runtimes: Mapping[str, NodeRuntime], image: EngineImage) -> list[str]:
    """Load the image into all nodes that do not have it; returns their names.

    Args:
        progress: shows a step if the image is missing on any node.
        nodes: the client of the node agent.
        runtimes: container runtime of each node by name.
        image: the image to load.

    Raises:
        LabError: the engine does not have the image, or a node cannot import it.
    """
    missing_on = [node for node in runtimes if not has_image(nodes, node, image)]
    if not missing_on:
        return []
    paths.STATE.mkdir(parents=True, exist_ok=True)
    with (
        progress.step(f"Loading {image.tag} into {len(missing_on)} nodes", IMPORT_TIMEOUT_S) as step,
        tempfile.TemporaryDirectory(dir=paths.STATE, prefix="image-") as folder,
        ThreadPoolExecutor(PARALLEL_IMPORTS) as pool,
    ):
        archive = Path(folder) / "image.tar"
        step.set_detail("writing the archive")
        shell.run(["docker", "save", "--output", str(archive), image.tag], timeout_s=IMPORT_TIMEOUT_S)
        step.set_detail(", ".join(missing_on))
        for done in [pool.submit(_import_image, nodes, (node, runtimes[node]), image, archive) for node in missing_on]:
            done.result()
    return missing_on


def has_image(nodes: Nodes, node: str, image: EngineImage) -> bool:
    """Return whether this build of the image has been loaded into the node."""
    return nodes.run(node, ["cat", _loaded_marker_path(image)], timeout_s=EXEC_TIMEOUT_S).output.strip() == image.id


def _import_image(nodes: Nodes, to: tuple[str, NodeRuntime], image: EngineImage, archive: Path) -> None:
    """Import and unpack the image. containerd stores it under its full name, `docker.io/library/NAME:VERSION`, as Kubernetes expects."""
    node, runtime = to
    shell.run(
        ["docker", "exec", "--interactive", node, *runtime.import_command],
        timeout_s=IMPORT_TIMEOUT_S,
        stdin=archive,
    )
    names = nodes.run(node, runtime.listing, timeout_s=EXEC_TIMEOUT_S).output.split()
    if not any(f"/{name}".endswith(f"/{image.tag}") for name in names):
        raise LabError(f"load {image.tag} into {node}", f"the node only has {', '.join(names)[:300]}", "lab down && lab up")
    note = f"mkdir -p {LOADED_IMAGES_FOLDER} && printf %s {image.id} > {_loaded_marker_path(image)}"
    nodes.shell(node, note, timeout_s=EXEC_TIMEOUT_S)


def _loaded_marker_path(image: EngineImage) -> str:
    return f"{LOADED_IMAGES_FOLDER}/{image.tag.replace('/', '_')}"
