"""Estimates the time to get missing images from the cache's stamps, without an engine."""

from collections.abc import Iterable

from lab.images import shippers, state
from lab.images.parts import last_build_result
from lab.images.programs import PROGRAMS
from lab.images.table import IMAGES, ON_REQUEST_IMAGES

DEFAULT_IMAGES_S = 540.0
"""Building all images of a new cluster takes about this long on 2 cores. Pulling is quicker."""
ONE_IMAGE_S = 60.0
"""Pulling one further image, or building it from finished programs, takes up to this long."""


def estimate_missing_images_s(requested_parts: Iterable[str]) -> float:
    """Return the time to get those of the default and the requested images that were never made."""
    total_s = DEFAULT_IMAGES_S * state.missing_image_share()

    images = {image.part: image for image in ON_REQUEST_IMAGES}
    compile_s = {f"go-{one.name or one.recipe}": one.expect_s for one in PROGRAMS}
    counted = {image.part for image in IMAGES}
    pending = list(requested_parts)
    while pending:
        part = pending.pop()
        if part in counted:
            continue
        counted.add(part)

        if part in compile_s and not last_build_result(part):
            total_s += compile_s[part]
        elif part in images and not last_build_result(images[part].stamp):
            total_s += ONE_IMAGE_S
            if not shippers.prefers_pulling(images[part]):
                pending += images[part].needs
    return total_s
