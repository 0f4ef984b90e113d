"""Estimates how long it takes to get the missing images, so that a plan can tell the user.

The estimate needs no engine. It reads only the cache's stamps, so an image counts as present if it
was ever made.
"""

from collections.abc import Iterable

from lab.images import shippers, state
from lab.images.parts import last_build_result
from lab.images.programs import PROGRAMS
from lab.images.table import IMAGES, ON_REQUEST_IMAGES

DEFAULT_IMAGES_S = 720.0
"""Building all images of a new cluster takes about this long on 2 busy cores; pulling is faster."""

ONE_IMAGE_S = 60.0
"""Pulling one further image, or building it from finished programs, takes up to this long."""


def estimate_missing_images_s(requested_parts: Iterable[str]) -> float:
    """Return the time to get the missing default images, and the requested parts beyond those."""
    total_s = DEFAULT_IMAGES_S * state.missing_image_share()

    images_by_part = {image.part: image for image in ON_REQUEST_IMAGES}
    compile_s_by_part = {program.part: program.expect_s for program in PROGRAMS}

    # Walk from the requested parts through their dependencies, and count each part once.
    counted = {image.part for image in IMAGES}
    pending = list(requested_parts)
    while pending:
        part = pending.pop()
        if part in counted:
            continue
        counted.add(part)

        image = images_by_part.get(part)
        if part in compile_s_by_part and not last_build_result(part):
            total_s += compile_s_by_part[part]
        elif image and not last_build_result(image.stamp):
            total_s += ONE_IMAGE_S
            if not shippers.prefers_pulling(image):  # A pulled image has no dependencies.
                pending += image.needs
    return total_s
