"""Collects the parts that a command needs, makes the missing ones, and deletes what was made.

A *part* is an image or a program (`lab.images.parts`). A new cluster needs the *default* parts.
All others, such as another version of Consul, are made *on request*, when a run first needs them.
An official image has two variants of its part: a pulled one, and a built one with dependencies.
"""

import shutil
from collections.abc import Collection, Sequence
from pathlib import Path

from lab.adapters import shell
from lab.adapters.clock import SystemClock
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.experiments.runtime import CONTAINERD, NodeRuntime
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.images import containers, golang, nodes, pull, versions
from lab.images.built_parts import part_to_build
from lab.images.parts import Part, last_build_result, read_json
from lab.images.schedule import BuildResults, build_parts, missing_parts, timings_path
from lab.images.table import image_of_part, start_images


def default_parts(
    pulled: Collection[str] = (), registry: str = "", *, light: bool = False
) -> list[Part]:
    """Return every part that a new cluster needs.

    Args:
        pulled: the names of the parts whose images are pulled, and so need no dependencies.
        registry: HOST:PORT of a registry to use instead of the engine's default.
        light: whether the cluster is only for shipper tests.
    """
    names = ["go-kind", *(image.part for image in start_images(light=light))]
    if light:
        # Shippers' images are built on Debian's, and building that one later would need root.
        names.append("debian")
    parts = with_dependencies(names, pulled, registry)

    # A built node image comes with the part go-kubernetes, which provides kubectl.
    if "kindest-node" in pulled:
        parts.append(pull.kubectl_part())
    return parts


def are_default_parts_current() -> bool:
    """Return whether all default parts exist, and were made from this checkout's recipes."""
    return not missing_parts(default_parts(pull.pulled_parts()))


def parts_on_request(
    progress: Progress,
    consul: str = versions.CONSUL,
    vault: Storage = DEFAULT_STORAGE,
    runtime: NodeRuntime = CONTAINERD,
) -> list[Part]:
    """Return the parts that these choices need beyond the default ones, and get Go for them."""
    names = part_names_on_request(consul, vault, runtime)
    if names:
        golang.ensure_toolchain(progress)
    return with_dependencies(names, pull.pulled_parts())


def part_names_on_request(consul: str, vault: Storage, runtime: NodeRuntime) -> list[str]:
    """Return the name of one image's part for each of these choices that is not the default."""
    names = []
    if consul != versions.CONSUL:
        names.append(versions.CONSUL_RECIPES[consul])
    if vault != DEFAULT_STORAGE:
        names.append(versions.VAULT_RAFT_RECIPE)
    if runtime != CONTAINERD:
        names.append(runtime.part)
    return names


def parts_for_existing_cluster() -> list[Part]:
    """Return the parts of the images that only an existing cluster needs."""
    return with_dependencies(["locust"], pull.pulled_parts())


def with_dependencies(
    names: Sequence[str], pulled: Collection[str], registry: str = ""
) -> list[Part]:
    """Return the named parts and all that they are made from, each after its dependencies.

    `pulled` and `registry` have the same meaning as in `default_parts`.
    """
    parts_by_name: dict[str, Part] = {}
    for name in names:
        if name in pulled:
            part = pull.pulled_image_part(image_of_part(name), registry)
        else:
            part = part_to_build(name)

        for dependency in with_dependencies(part.needs, pulled, registry):
            parts_by_name[dependency.name] = dependency
        parts_by_name[name] = part
    return list(parts_by_name.values())


def build_all(progress: Progress, *, from_scratch: bool = False) -> BuildResults:
    """Build all missing default parts, and pull none. The container engine must be running.

    With `from_scratch`, all stamps, programs, caches and images of the lab are deleted first. The
    errors are those of `build_missing`.
    """
    golang.ensure_toolchain(progress)
    if from_scratch:
        remove_built_images(progress)
    return build_missing(progress, default_parts())


def build_missing(progress: Progress, wanted: Sequence[Part]) -> BuildResults:
    """Make the wanted parts that are missing or outdated, and return the results of all.

    Raises:
        Refused: a build tool is missing and the lab cannot install it.
        LabError: a part failed; the message names its log. Finished parts are kept.
    """
    return build_parts(wanted, progress, SystemClock(), cleanup=nodes.remove_build_leftovers)


def read_build_times_s() -> dict[str, float]:
    """Return the seconds that each part took when it was last made, by the part's name."""
    return {name: timing["took_s"] for name, timing in read_json(timings_path()).items()}


def remove_built_images(progress: Progress) -> None:
    """Remove the images and files that the lab has built or pulled, and nothing else."""
    with progress.step("Deleting everything that was built") as step:
        nodes.remove_build_leftovers()

        # Unlike the table of images, the stamps also cover the versions of earlier checkouts.
        for stamp in (cache() / "stamps").glob("*.json"):
            result = last_build_result(stamp.stem)
            tag = result.get("tag")
            if tag and containers.image_id(tag) == result["image"]:
                step.set_detail(tag)
                shell.run_unchecked(["docker", "image", "rm", "--force", tag], timeout_s=120)
        containers.remove_build_stages()

        for name in ("stamps", "bin", "jars", "opensearch", "maven", "go"):
            step.set_detail(name)
            _empty_folder(cache() / name)


def _empty_folder(folder: Path) -> None:
    if not folder.is_dir():
        return

    # Go's module cache is read-only.
    shell.run(["chmod", "-R", "u+w", str(folder)], timeout_s=300)
    for entry in folder.iterdir():
        if entry.name == "boundcaps":
            continue  # The lab's own engine needs this runtime to start containers.
        if entry.is_dir():
            shutil.rmtree(entry)
        else:
            entry.unlink()
