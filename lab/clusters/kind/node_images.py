"""Loads images from the engine into the nodes of a running cluster.

Only some runs need these images, so they are not part of the node images. `docker save` writes them
to an archive, which the container runtime of each node imports. A node then keeps a *marker* for
each image, a file that holds the image's id, so that an image is loaded again only after a rebuild.
"""

import os
import shlex
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from itertools import chain
from pathlib import Path

from lab.adapters import shell
from lab.adapters.image_import import explain_missing_layer
from lab.core import paths
from lab.core.errors import START_OVER, LabError
from lab.core.image_names import split_image_name
from lab.core.nodes import Nodes
from lab.core.progress import Progress
from lab.experiments.runtime import NodeRuntime

LOADED_IMAGES_FOLDER = "/run/lab-images"
"""This folder in each node holds the markers. It is in memory, so a reboot empties it."""

IMPORT_TIMEOUT_S = 180.0
"""This limit is per image. Importing 200 MB takes 3 s on an idle machine, and a minute for six
nodes on two busy cores."""

PARALLEL_IMPORTS = max(6, os.cpu_count() or 1)
"""Chosen: an import also waits for the disk, so the default cluster's nodes import at the same time
even on two cores."""

EXEC_TIMEOUT_S = 30.0
"""Listing images takes 0.1 s on an idle node, and longer during imports."""

_Markers = Mapping[str, str]
"""The image ids of one node by the marker's file name: `{"cascade-lab_app:1": "sha256:..."}`."""


@dataclass(frozen=True, slots=True)
class EngineImage:
    """Identifies an image in the container engine.

    Args:
        tag: the image's name in the engine.
        id: tells one build of the image from another, as "sha256:...".
        alias: the name by which pods call the image, if that differs.
    """

    tag: str
    id: str
    alias: str = ""

    @property
    def names(self) -> list[str]:
        """Return the tag, and the alias if there is one."""
        return [name for name in (self.tag, self.alias) if name]


def load_into_nodes(
    progress: Progress,
    nodes: Nodes,
    runtimes: Mapping[str, NodeRuntime],
    images: Sequence[EngineImage],
) -> list[str]:
    """Load each image into the nodes that lack it, and return the nodes that imported any.

    Args:
        progress: shows a step if an image is missing on any node.
        nodes: the client of the node agent.
        runtimes: the nodes to load into, by name, each with its container runtime.
        images: the images to load.

    Raises:
        LabError: the engine does not have an image, or a node cannot import it.
    """
    with ThreadPoolExecutor(PARALLEL_IMPORTS) as pool:
        all_markers = pool.map(partial(_read_markers, nodes), runtimes)
        markers_by_node = dict(zip(runtimes, all_markers, strict=True))

        missing_tags_by_node = {}
        for node, markers in markers_by_node.items():
            if missing_tags := _missing_tags(markers, images):
                missing_tags_by_node[node] = missing_tags
        if missing_tags_by_node:
            _import_images(progress, pool, missing_tags_by_node, runtimes)

        # A node that imported nothing may still lack an alias.
        unmarked_nodes = []
        for node, markers in markers_by_node.items():
            if not all(_is_loaded(markers, image) for image in images):
                unmarked_nodes.append(node)

        def register(node: str) -> None:
            _register_images(nodes, node, runtimes[node], images)

        list(pool.map(register, unmarked_nodes))
    return list(missing_tags_by_node)


def has_image(nodes: Nodes, node: str, image: EngineImage) -> bool:
    """Return whether this build of the image has been loaded into the node."""
    return _is_loaded(_read_markers(nodes, node), image)


def _import_images(
    progress: Progress,
    pool: ThreadPoolExecutor,
    tags_by_node: Mapping[str, tuple[str, ...]],
    runtimes: Mapping[str, NodeRuntime],
) -> None:
    """Import and unpack on each node the images with its tags."""
    all_tags = sorted(set(chain.from_iterable(tags_by_node.values())))
    timeout_s = IMPORT_TIMEOUT_S * len(all_tags)
    title = f"Loading {', '.join(all_tags)} into {len(tags_by_node)} nodes"

    paths.STATE.mkdir(parents=True, exist_ok=True)
    with (
        progress.step(title, timeout_s) as step,
        tempfile.TemporaryDirectory(dir=paths.STATE, prefix="image-") as folder,
    ):
        # Nodes that lack the same images read one archive.
        tag_sets = set(tags_by_node.values())
        archives = {tags: Path(folder) / f"{number}.tar" for number, tags in enumerate(tag_sets)}

        def write_archive(tags: tuple[str, ...]) -> None:
            argv = ["docker", "save", "--output", str(archives[tags]), *tags]
            shell.run(argv, timeout_s=timeout_s)

        def import_archive(node: str) -> None:
            tags = tags_by_node[node]
            argv = ["docker", "exec", "--interactive", node, *runtimes[node].import_command]
            with explain_missing_layer(f"load {', '.join(tags)} into {node}"):
                shell.run(argv, timeout_s=timeout_s, stdin=archives[tags])

        step.set_detail("writing the archive")
        list(pool.map(write_archive, archives))

        step.set_detail(", ".join(tags_by_node))
        list(pool.map(import_archive, tags_by_node))


def _register_images(
    nodes: Nodes, node: str, runtime: NodeRuntime, images: Sequence[EngineImage]
) -> None:
    """Check that the node has the images, give them their aliases, and write their markers."""
    listed_names = nodes.run(node, runtime.listing, timeout_s=EXEC_TIMEOUT_S).output.split()
    present = {_full_name(name) for name in listed_names}

    commands = [f"mkdir -p {LOADED_IMAGES_FOLDER}"]
    for image in images:
        full_tag = _full_name(image.tag)
        if full_tag not in present:
            cause = f"the node only has {', '.join(listed_names)[:300]}"
            raise LabError(f"load {image.tag} into {node}", cause, START_OVER)

        if image.alias and _full_name(image.alias) != full_tag:
            commands.append(shlex.join([*runtime.tag_command, full_tag, _full_name(image.alias)]))
        for name in image.names:
            marker = f"{LOADED_IMAGES_FOLDER}/{_marker_name(name)}"
            commands.append(f"echo {image.id} > {shlex.quote(marker)}")

    nodes.shell(node, " && ".join(commands), timeout_s=EXEC_TIMEOUT_S)


def _read_markers(nodes: Nodes, node: str) -> _Markers:
    # grep prints one line for each marker: "FOLDER/NAME:sha256:DIGEST".
    argv = ["grep", "-r", "sha256", LOADED_IMAGES_FOLDER]
    output = nodes.run(node, argv, timeout_s=EXEC_TIMEOUT_S).output

    markers = {}
    for line in output.splitlines():
        name, _, digest = line.removeprefix(f"{LOADED_IMAGES_FOLDER}/").rpartition(":sha256:")
        markers[name] = f"sha256:{digest}"
    return markers


def _missing_tags(markers: _Markers, images: Sequence[EngineImage]) -> tuple[str, ...]:
    """Return the sorted tags of the images that a node lacks, or has in another build."""
    tags = {image.tag for image in images if markers.get(_marker_name(image.tag)) != image.id}
    return tuple(sorted(tags))


def _is_loaded(markers: _Markers, image: EngineImage) -> bool:
    return all(markers.get(_marker_name(name)) == image.id for name in image.names)


def _marker_name(image_name: str) -> str:
    return image_name.replace("/", "_")


def _full_name(image_name: str) -> str:
    """Return the name that Kubernetes looks for, such as `docker.io/library/NAME:VERSION`."""
    registry, repository, version = split_image_name(image_name)
    return f"{registry}/{repository}:{version}"
