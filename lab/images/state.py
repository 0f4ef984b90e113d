"""Reports which images exist and where they came from, for `lab images` and `lab doctor`.

There are two sources: the engine knows which images it has, and the stamps in the lab's cache
(see `lab.images.parts`) say which of them the lab has pulled or built.
"""

from dataclasses import dataclass
from typing import Literal

from lab.images import containers
from lab.images.parts import last_build_result
from lab.images.table import ALL_IMAGES, Image, image_of_part, start_images

ImageOrigin = Literal["built", "pulled", "unknown", ""]
"""An image is of "unknown" origin if the lab did not make it. A missing image has the origin ""."""


@dataclass(frozen=True, slots=True)
class ImageState:
    """Says whether the engine has one of the lab's images, and where that came from."""

    image: Image
    present: bool
    source: ImageOrigin


def image_states() -> list[ImageState]:
    """Return the state of every image, in the order of the table."""
    ids_by_tag = containers.image_ids()

    states = []
    for image in ALL_IMAGES:
        image_id = ids_by_tag.get(image.tag)
        if image_id is None:
            states.append(ImageState(image, present=False, source=""))
        else:
            states.append(ImageState(image, present=True, source=_origin_of(image, image_id)))
    return states


def missing_image_share(*, light: bool = False) -> float:
    """Return the share (0 to 1) of a new cluster's images that have no stamp. Needs no engine."""
    images = start_images(light=light)
    never_made = [image for image in images if not last_build_result(image.stamp)]
    return len(never_made) / len(images)


def missing_official_parts(*, light: bool = False) -> set[str]:
    """Return the parts that a start would try to pull, because the engine lacks their images."""
    images_by_part = {image.part: image for image in ALL_IMAGES}

    # Follow the dependencies of the built images down to the official ones. Consul's image and
    # those of shippers are built on Debian's.
    official_parts: set[str] = set()
    pending = [*start_images(light=light), image_of_part("debian")]
    while pending:
        image = pending.pop()
        if image.pulled_from:
            official_parts.add(image.part)
        else:
            pending += [images_by_part[need] for need in image.needs if need in images_by_part]

    return {part for part in official_parts if not _is_in_engine(images_by_part[part])}


def _is_in_engine(image: Image) -> bool:
    """Return whether the image was made, and has not been pruned or left in another engine."""
    recorded_id = last_build_result(image.stamp).get("image")
    return recorded_id is not None and containers.image_id(recorded_id) is not None


def _origin_of(image: Image, id_in_engine: str) -> ImageOrigin:
    result = last_build_result(image.stamp)
    if result.get("image") != id_in_engine:
        return "unknown"
    return "pulled" if "pulled" in result else "built"
