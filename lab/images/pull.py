"""Pulls official images, and gives them the lab's names in the engine.

The result of a pulled part records the name that was pulled. From that, later commands know which
images were pulled, and whether they came from a *mirror*: a registry that has the official images
under its own address.
"""

import os
import shutil
from functools import partial

from lab.adapters import shell
from lab.adapters.kubeconfig import installed_kubectl
from lab.core.errors import LabError, Refused, Unavailable
from lab.core.progress import Progress
from lab.images import containers, golang, node_scripts, nodes, target
from lab.images.parts import (
    BuildContext,
    BuildResult,
    Part,
    are_files_present,
    describe_files,
    last_build_result,
)
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, image_of_part

REGISTRY_VARIABLE = "CASCADE_LAB_REGISTRY"
"""This environment variable holds HOST:PORT of a mirror."""

PULL_TIMEOUT_S = 1800.0
"""This allows for the 350 MB of kindest/node at 2 Mbit/s."""

PULLABLE_PARTS = frozenset(image.part for image in IMAGES if image.pulled_from)
"""These default parts have an official image."""


class ImageNotPulled(Unavailable):
    """The registry answers, but does not provide the image `source` for this `part`."""

    def __init__(self, part: str, source: str, cause: str) -> None:
        super().__init__(f"pull {source}", cause, f"docker pull {source}")
        self.part = part
        self.source = source


def announce_build_instead(progress: Progress, error: ImageNotPulled) -> None:
    """Tell the user that an image will be built, and why it could not be pulled."""
    with progress.step(f"Cannot pull {error.source}; building it instead") as step:
        step.set_detail(error.cause)


def pulled_parts() -> frozenset[str]:
    """Return the default parts whose images were last pulled, and not built."""
    return frozenset(
        part for part in PULLABLE_PARTS if "pulled" in last_build_result(image_of_part(part).stamp)
    )


def has_default_images() -> bool:
    """Return whether the lab has pulled or built its images before."""
    return bool(last_build_result(image_of_part("python").stamp))


def mirror() -> str:
    """Return the mirror in `REGISTRY_VARIABLE`, or else the one that served the images, or ""."""
    if chosen := os.environ.get(REGISTRY_VARIABLE):
        return chosen

    for image in IMAGES:
        if image.pulled_from:
            pulled_name = str(last_build_result(image.stamp).get("pulled", ""))
            path_in_mirror = f"/{_without_digest(image.pulled_from)}"
            if pulled_name.endswith(path_in_mirror):
                return pulled_name.removesuffix(path_in_mirror)
    return ""


def names_to_pull(image: str) -> list[str]:
    """Return the names to try for an image: in the mirror, if any, and then in its own registry."""
    registry = mirror()
    return [f"{registry}/{image}", image] if registry else [image]


def pull_as(source: str, tag: str) -> None:
    """Pull an image that is no part, and leave it in the engine under `tag`.

    The name `source` stays in the engine only if it was there before, or is the tag.

    Raises:
        Refused: the image is made for another architecture.
        LabError: the registry does not provide the image.
    """
    was_present = containers.image_id(source) is not None
    shell.run(["docker", "pull", "--quiet", source], timeout_s=PULL_TIMEOUT_S)

    if mismatch := _architecture_mismatch(source):
        if not was_present:
            _remove_name(source)
        raise Refused(f"use the image {source}", mismatch, "name an image for this architecture")

    shell.run(["docker", "tag", source, tag], timeout_s=60)
    if not was_present and source != tag:
        _remove_name(source)


def pulled_image_part(image: Image, registry: str = "") -> Part:
    """Return a part that pulls an official image, from the mirror `registry` if one is given.

    The mirror is not in the cache key, so the part is up to date whichever registry it came from.
    """
    settings = ["pulled", str(image.pulled_from), image.tag]
    if image.part == "kindest-node":
        settings.append(node_scripts.FOR_PULLED_KINDEST_NODE)

    pull_image = partial(_pull_image, image=image, registry=registry)
    return Part(
        image.part,
        containers.removing_old_image(image.stamp, pull_image),
        _is_present_and_runs if image in ON_REQUEST_IMAGES else containers.is_image_present,
        settings=tuple(settings),
        expect_s=60,
        stamp=image.stamp,
    )


def _pull_image(context: BuildContext, image: Image, registry: str) -> BuildResult:
    source = str(image.pulled_from)
    if registry:  # A mirror has the same tag, but not the publisher's digest.
        source = f"{registry}/{_without_digest(source)}"
    name_in_engine = _name_after_pull(source)
    was_present = containers.image_id(name_in_engine) is not None

    context.step.set_detail(f"pulling {source}, log {context.log}")
    try:
        shell.run(["docker", "pull", "--quiet", source], timeout_s=PULL_TIMEOUT_S, log=context.log)
    except LabError as error:
        raise ImageNotPulled(image.part, source, error.cause) from error

    if mismatch := _architecture_mismatch(name_in_engine):
        if not was_present:
            _remove_name(name_in_engine)
        raise ImageNotPulled(image.part, source, mismatch)

    if image.part == "kindest-node":
        result = nodes.adapt_published_node(name_in_engine, image.tag)
    else:
        shell.run(["docker", "tag", name_in_engine, image.tag], timeout_s=60)
        result = containers.describe_image(image.tag)

    if not was_present:
        _remove_name(name_in_engine)
    return {**result, "pulled": source}


def kubectl_part() -> Part:
    """Return a part that provides kubectl where the node image is pulled."""
    return Part("kubectl", _copy_kubectl, are_files_present, needs=("kindest-node",), expect_s=3)


def _copy_kubectl(context: BuildContext) -> BuildResult:
    """Copy the node image's kubectl into the cache, or the user's if that one cannot run here."""
    destination = golang.binary_path("kubectl")
    destination.parent.mkdir(parents=True, exist_ok=True)

    if target.is_native_platform():
        node_image = str(context.results["kindest-node"]["image"])
        with containers.temporary_container(node_image) as container:
            argv = ["docker", "cp", f"{container}:/usr/bin/kubectl", str(destination)]
            shell.run(argv, timeout_s=120)
    else:
        users_kubectl = installed_kubectl()
        if users_kubectl is None:
            raise Unavailable("find kubectl", "it is not installed", "brew install kubectl")
        destination.unlink(missing_ok=True)  # Homebrew's file is read-only, and so is a copy.
        shutil.copy(users_kubectl, destination)

    return describe_files(destination)


def _is_present_and_runs(result: BuildResult) -> bool:
    return containers.is_image_present(result) and not _architecture_mismatch(result["tag"])


def _architecture_mismatch(tag: str) -> str | None:
    """Return why the nodes cannot run this image, or None if they can.

    An image that exists for only one architecture is pulled on any machine, without an error.
    """
    actual = containers.image_architecture(tag)
    needed = target.engine_architecture()
    if actual == needed:
        return None
    return f"it is made for {actual}, but Docker runs on {needed}"


def _name_after_pull(source: str) -> str:
    """Return the engine's name for a pulled image. NAME:TAG@DIGEST becomes NAME@DIGEST."""
    tagged_name, _, digest = source.partition("@")
    if not digest:
        return tagged_name

    repository, _, _ = tagged_name.rpartition(":")
    return f"{repository}@{digest}"


def _without_digest(name: str) -> str:
    return name.partition("@")[0]


def _remove_name(name: str) -> None:
    """Remove one name of an image. The engine deletes the image with its last name."""
    shell.run(["docker", "image", "rm", name], timeout_s=60)
