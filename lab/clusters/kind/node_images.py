"""Loads images into the nodes of a running cluster when a run needs them.

Only some runs need these images, so they are not part of the node images. Nodes that lack the same images read one archive.
"""

import os
import shlex
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.adapters.image_import import explain_missing_layer
from lab.core import paths
from lab.core.errors import LabError
from lab.core.image_names import split_image_name
from lab.core.nodes import Nodes
from lab.core.progress import Progress
from lab.experiments.runtime import NodeRuntime

LOADED_IMAGES_FOLDER = "/run/lab-images"
"""This folder in each node records the id of each loaded image, so that a rebuilt image is noticed. It is in memory, so a reboot empties
it."""
IMPORT_TIMEOUT_S = 180.0
"""This limit is per image. Importing 200 MB takes 3 s on an idle machine, and a minute for six nodes on two busy cores."""
PARALLEL_IMPORTS = max(6, os.cpu_count() or 1)
"""Chosen: an import also waits for the disk, so the default cluster's nodes import at the same time even on two cores."""
EXEC_TIMEOUT_S = 30.0
"""Listing takes 0.1 s on an idle node, and longer during imports."""


@dataclass(frozen=True, slots=True)
class EngineImage:
    """Holds the tag and id of an image in the container engine, and its name in the nodes if pods call it differently."""

    tag: str
    id: str
    alias: str = ""


def load_into_nodes(progress: Progress, nodes: Nodes, runtimes: Mapping[str, NodeRuntime], images: Sequence[EngineImage]) -> list[str]:
    """Load each image into the nodes that do not have it, and return the names of the nodes that imported any.

    Args:
        progress: shows a step if an image is missing on any node.
        nodes: the client of the node agent.
        runtimes: container runtime of each node by name.
        images: the images to load.

    Raises:
        LabError: the engine does not have an image, or a node cannot import it.
    """
    with ThreadPoolExecutor(PARALLEL_IMPORTS) as pool:
        loaded = dict(zip(runtimes, pool.map(lambda node: _loaded_ids(nodes, node), runtimes), strict=True))
        lacking = {node: tuple(sorted({one.tag for one in images if loaded[node].get(_marker(one.tag)) != one.id})) for node in runtimes}
        lacking = {node: tags for node, tags in lacking.items() if tags}
        if lacking:
            _import_images(progress, pool, lacking, runtimes)
        changed = [node for node in runtimes if not all(_is_loaded(loaded[node], image) for image in images)]
        list(pool.map(lambda node: _name_images(nodes, node, runtimes[node], images), changed))
    return list(lacking)


def has_image(nodes: Nodes, node: str, image: EngineImage) -> bool:
    """Return whether this build of the image has been loaded into the node."""
    return _is_loaded(_loaded_ids(nodes, node), image)


def _import_images(
    progress: Progress, pool: ThreadPoolExecutor, lacking: Mapping[str, tuple[str, ...]], runtimes: Mapping[str, NodeRuntime]
) -> None:
    """Import and unpack the images that each node lacks."""
    tags = sorted({tag for some in lacking.values() for tag in some})
    timeout_s = IMPORT_TIMEOUT_S * len(tags)
    paths.STATE.mkdir(parents=True, exist_ok=True)
    with (
        progress.step(f"Loading {', '.join(tags)} into {len(lacking)} nodes", timeout_s) as step,
        tempfile.TemporaryDirectory(dir=paths.STATE, prefix="image-") as folder,
    ):
        archives = {some: Path(folder) / f"{number}.tar" for number, some in enumerate(set(lacking.values()))}

        def save(some: tuple[str, ...]) -> None:
            shell.run(["docker", "save", "--output", str(archives[some]), *some], timeout_s=timeout_s)

        def load(node: str) -> None:
            argv = ["docker", "exec", "--interactive", node, *runtimes[node].import_command]
            with explain_missing_layer(f"load {', '.join(lacking[node])} into {node}"):
                shell.run(argv, timeout_s=timeout_s, stdin=archives[lacking[node]])

        step.set_detail("writing the archive")
        list(pool.map(save, archives))
        step.set_detail(", ".join(lacking))
        list(pool.map(load, lacking))


def _name_images(nodes: Nodes, node: str, runtime: NodeRuntime, images: Sequence[EngineImage]) -> None:
    """Check that the node has the images, give them their aliases, and record them."""
    names = nodes.run(node, runtime.listing, timeout_s=EXEC_TIMEOUT_S).output.split()
    stored = set(map(_full_name, names))
    commands = [f"mkdir -p {LOADED_IMAGES_FOLDER}"]
    for image in images:
        if _full_name(image.tag) not in stored:
            raise LabError(f"load {image.tag} into {node}", f"the node only has {', '.join(names)[:300]}", "lab down && lab up")
        if image.alias and _full_name(image.alias) != _full_name(image.tag):
            commands.append(shlex.join([*runtime.tag_command, _full_name(image.tag), _full_name(image.alias)]))
        markers = [f"{LOADED_IMAGES_FOLDER}/{_marker(name)}" for name in (image.tag, image.alias) if name]
        commands += [f"echo {image.id} > {shlex.quote(marker)}" for marker in markers]
    nodes.shell(node, " && ".join(commands), timeout_s=EXEC_TIMEOUT_S)


def _loaded_ids(nodes: Nodes, node: str) -> dict[str, str]:
    """Return the recorded ids by the name of their marker file."""
    lines = nodes.run(node, ["grep", "-r", "sha256", LOADED_IMAGES_FOLDER], timeout_s=EXEC_TIMEOUT_S).output.splitlines()
    found = (line.removeprefix(f"{LOADED_IMAGES_FOLDER}/").rpartition(":sha256:") for line in lines)
    return {marker: f"sha256:{digest}" for marker, _, digest in found}


def _is_loaded(loaded: Mapping[str, str], image: EngineImage) -> bool:
    return all(loaded.get(_marker(name)) == image.id for name in (image.tag, image.alias) if name)


def _marker(name: str) -> str:
    return name.replace("/", "_")


def _full_name(name: str) -> str:
    """Return the name that Kubernetes looks for, such as `docker.io/library/NAME:VERSION`."""
    return "{}/{}:{}".format(*split_image_name(name))
