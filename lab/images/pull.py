"""Pulls official images and tags them with the lab's names."""

import os
import shutil
from collections.abc import Mapping
from functools import partial
from typing import Any

from lab.adapters import shell
from lab.adapters.kubeconfig import installed_kubectl
from lab.core.errors import LabError, Refused, Unavailable
from lab.images import containers, golang, nodes, target
from lab.images.parts import BuildContext, Part, are_files_present, files_stamp, last_build_result
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, image_of_part

REGISTRY_VARIABLE = "CASCADE_LAB_REGISTRY"
"""This environment variable holds HOST:PORT of a registry with the official images."""

PULL_TIMEOUT_S = 1800.0
"""This allows for the 350 MB of kindest/node at 2 Mbit/s."""

PULLABLE_PARTS = frozenset(image.part for image in IMAGES if image.pulled_from)
"""The images of these parts can be pulled."""


class ImageNotPulled(Unavailable):
    """The registry answers but does not provide this image."""

    def __init__(self, part: str, source: str, cause: str) -> None:
        super().__init__(f"pull {source}", cause, f"docker pull {source}")
        self.part = part
        self.source = source


def pulled_parts() -> frozenset[str]:
    """Return the parts whose images were last pulled, not built."""
    return frozenset(part for part in PULLABLE_PARTS if "pulled" in last_build_result(image_of_part(part).stamp))


def has_default_images() -> bool:
    """Return whether the lab has got its images before, in either way."""
    return bool(last_build_result(image_of_part("python").stamp))


def mirror() -> str:
    """Return the registry that replaces the publishers' own: the one in `REGISTRY_VARIABLE`, or else the one that the images came from."""
    pulled = (
        (str(last_build_result(image.stamp).get("pulled", "")), f"/{image.pulled_from}".partition("@")[0])
        for image in IMAGES
        if image.pulled_from
    )
    return os.environ.get(REGISTRY_VARIABLE) or next((name.removesuffix(end) for name, end in pulled if name.endswith(end)), "")


def names_to_pull(image: str) -> list[str]:
    """Return the names under which to look for an image: in the mirror, if there is one, and then in its own registry."""
    return [f"{registry}/{image}", image] if (registry := mirror()) else [image]


def pull_as(source: str, tag: str) -> None:
    """Pull an image, and leave it in the engine under `tag`.

    Raises:
        Refused: it is made for another architecture.
        LabError: the registry does not provide it.
    """
    was_present = containers.image_id(source) is not None
    shell.run(["docker", "pull", "--quiet", source], timeout_s=PULL_TIMEOUT_S)
    mismatch = _architecture_mismatch(source)
    if not mismatch:
        shell.run(["docker", "tag", source, tag], timeout_s=60)
    if not was_present and (mismatch or source != tag):
        shell.run(["docker", "image", "rm", source], timeout_s=60)
    if mismatch:
        raise Refused(f"use the image {source}", mismatch, "name an image for this architecture")


def _architecture_mismatch(tag: str) -> str | None:
    """Return why the nodes cannot run this image. Docker pulls an image that exists for one architecture on any machine."""
    found, needed = containers.image_architecture(tag), target.engine_architecture()
    return None if found == needed else f"it is made for {found}, but Docker runs on {needed}"


def _is_usable(made: Mapping[str, Any]) -> bool:
    return containers.is_image_present(made) and not _architecture_mismatch(made["tag"])


def pulled_image_part(image: Image, registry: str = "") -> Part:
    """Return a part that pulls an official image.

    It is up to date whichever registry it came from.
    """
    make = containers.removing_old_image(image.stamp, partial(_pull_image, image=image, registry=registry))
    adapted = (nodes.ADAPT_NODE,) if image.part == "kindest-node" else ()
    settings = ("pulled", str(image.pulled_from), image.tag, *adapted)
    return Part(
        image.part,
        make,
        _is_usable if image in ON_REQUEST_IMAGES else containers.is_image_present,
        settings=settings,
        expect_s=60,
        stamp=image.stamp,
    )


def kubectl_part() -> Part:
    """Return a part that copies kubectl from the pulled node image, or the user's own if that one cannot run on this machine."""

    def make(context: BuildContext) -> dict[str, Any]:
        program = golang.binary_path("kubectl")
        program.parent.mkdir(parents=True, exist_ok=True)
        if not target.is_native_platform():
            if (own := installed_kubectl()) is None:
                raise Unavailable("find kubectl", "it is not installed", "brew install kubectl")
            program.unlink(missing_ok=True)  # Homebrew's file is read-only, and so is an earlier copy.
            shutil.copy(own, program)
            return files_stamp(program)
        with containers.temporary_container(str(context.made["kindest-node"]["image"])) as container:
            shell.run(["docker", "cp", f"{container}:/usr/bin/kubectl", str(program)], timeout_s=120)
        return files_stamp(program)

    return Part("kubectl", make, are_files_present, ("kindest-node",), expect_s=3)


def _pull_image(context: BuildContext, image: Image, registry: str) -> dict[str, Any]:
    asked = str(image.pulled_from)
    if registry:  # Other registries have the same tag, but not the publisher's digest.
        asked = f"{registry}/{asked.partition('@')[0]}"
    name, _, digest = asked.partition("@")
    here = f"{name.rpartition(':')[0]}@{digest}" if digest else name
    was_present = containers.image_id(here) is not None
    context.step.set_detail(f"pulling {asked}, log {context.log}")
    try:
        shell.run(["docker", "pull", "--quiet", asked], timeout_s=PULL_TIMEOUT_S, log=context.log)
    except LabError as refused:
        raise ImageNotPulled(image.part, asked, refused.cause) from refused
    if mismatch := _architecture_mismatch(here):
        if not was_present:
            shell.run(["docker", "image", "rm", here], timeout_s=60)
        raise ImageNotPulled(image.part, asked, mismatch)
    if image.part == "kindest-node":
        made = nodes.adapt_published_node(here, image.tag)
    else:
        shell.run(["docker", "tag", here, image.tag], timeout_s=60)
        made = containers.image_stamp(image.tag)
    if not was_present:
        shell.run(["docker", "image", "rm", here], timeout_s=60)
    return {**made, "pulled": asked}
