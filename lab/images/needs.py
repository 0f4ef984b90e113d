"""Estimates the disk space needed to pull or build the images."""

import shutil
from typing import Literal

from lab.core.errors import Refused
from lab.core.paths import cache

GIB = 2**30
ImageSource = Literal["pull", "build", "compile"]
""""pull" pulls the official images, "build" builds all from package registries, and "compile" also compiles Kubernetes."""

DISK_BYTES: dict[ImageSource, int] = {"pull": 10 * GIB, "build": 12 * GIB, "compile": 15 * GIB}
"""A running cluster was measured at 8 GB with pulled images, 10 GiB with built ones, and 12 GiB with a compiled Kubernetes. The rest is
room for runs. The space is needed on the file system of the cache, which also has the images if the lab starts the engine."""

RUN_DISK_BYTES = 5 * GIB
"""The nodes' file systems and logs need this much, in addition to the images."""


def needed_disk_bytes(way: ImageSource, missing: float) -> int:
    """Return the disk space needed if this share (0 to 1) of the images is missing."""
    return round(RUN_DISK_BYTES + missing * (DISK_BYTES[way] - RUN_DISK_BYTES))


def require_disk_space(way: ImageSource, missing: float) -> None:
    """Check the free disk space.

    Raises:
        Refused: there is not enough.
    """
    cache().mkdir(parents=True, exist_ok=True)
    needed, free = needed_disk_bytes(way, missing), shutil.disk_usage(cache()).free
    if free < needed:
        raise Refused(
            f"{way} the images",
            f"{free / GIB:.0f} GiB are free at {cache()}, {needed / GIB:.0f} GiB are needed",
            "free disk space, or set CASCADE_LAB_CACHE to a folder on a larger disk"
            + ("" if way == "pull" else ", or pull them: lab images pull"),
        )
