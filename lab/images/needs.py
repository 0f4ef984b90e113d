"""Estimates the disk space for the images and a cluster, and refuses a start that would not fit.

The space is needed on the file system of the lab's cache, which also holds the images if the lab
starts the engine itself.
"""

import shutil
from typing import Literal

from lab.core.errors import Command, Refused
from lab.core.paths import cache

GIB = 2**30

ImageSource = Literal["pull", "build", "compile"]
"""How the images are obtained: "pull" pulls the official ones, "build" builds all from package
registries, and "compile" also compiles Kubernetes."""

DISK_BYTES: dict[ImageSource, int] = {"pull": 10 * GIB, "build": 12 * GIB, "compile": 15 * GIB}
"""A running cluster was measured at 8 GB with pulled images, 10 GiB with built ones, and 12 GiB
with a compiled Kubernetes. The rest is room for runs."""

RUN_DISK_BYTES = 5 * GIB
"""This much of `DISK_BYTES` is for the nodes' file systems and logs, and not for images."""


def needed_disk_bytes(way: ImageSource, missing: float) -> int:
    """Return the disk space for a cluster and for the share (0 to 1) of images that is missing."""
    all_images_bytes = DISK_BYTES[way] - RUN_DISK_BYTES
    return round(RUN_DISK_BYTES + missing * all_images_bytes)


def require_disk_space(way: ImageSource, missing: float) -> None:
    """Check that the cache's file system has room for `needed_disk_bytes`.

    Raises:
        Refused: there is not enough free space.
    """
    cache().mkdir(parents=True, exist_ok=True)
    needed_bytes = needed_disk_bytes(way, missing)
    free_bytes = shutil.disk_usage(cache()).free
    if free_bytes >= needed_bytes:
        return

    cause = (
        f"{free_bytes / GIB:.0f} GiB are free at {cache()}, {needed_bytes / GIB:.0f} GiB are needed"
    )
    advice = "free disk space, or set CASCADE_LAB_CACHE to a folder on a larger disk"
    if way != "pull":
        advice += ", or pull them: " + Command("lab images pull")
    raise Refused(f"{way} the images", cause, advice)
