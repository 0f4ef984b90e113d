"""Reports the state of the images for `lab images` and `lab doctor`."""

from dataclasses import dataclass
from typing import Literal

from lab.images import containers
from lab.images.parts import last_build_result
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, image_of_part, start_images

ImageOrigin = Literal["built", "pulled", "unknown", ""]


@dataclass(frozen=True, slots=True)
class ImageState:
    """Says whether the engine has an image, and its origin ("unknown" if the lab did not make it)."""

    image: Image
    present: bool
    source: ImageOrigin


def image_states() -> list[ImageState]:
    """Return the state of every image, in the order of the table."""
    here = containers.image_ids()
    return [ImageState(image, image.tag in here, _image_origin(image, here.get(image.tag))) for image in (*IMAGES, *ON_REQUEST_IMAGES)]


def missing_image_share(*, light: bool = False) -> float:
    """Return the share (0 to 1) of a new cluster's images that have no stamp in the cache. This needs no engine."""
    made = [bool(last_build_result(image.stamp)) for image in start_images(light=light)]
    return made.count(False) / len(made)


def missing_official_parts(*, light: bool = False) -> set[str]:
    """Return the parts that a start would try to pull. This asks the engine and changes nothing."""
    image_parts = {image.part for image in (*IMAGES, *ON_REQUEST_IMAGES)}
    official: set[str] = set()
    # Consul's image and those of shippers are built on Debian's.
    pending = [*start_images(light=light), image_of_part("debian")]
    while pending:
        image = pending.pop()
        if image.pulled_from:
            official.add(image.part)
        else:
            pending += [image_of_part(need) for need in image.needs if need in image_parts]

    return {part for part in official if not _is_in_engine(image_of_part(part))}


def _is_in_engine(image: Image) -> bool:
    """Return whether the image was made, and has not been pruned or left in another engine."""
    made_id = last_build_result(image.stamp).get("image")
    return made_id is not None and containers.image_id(made_id) is not None


def _image_origin(image: Image, image_id: str | None) -> ImageOrigin:
    if image_id is None:
        return ""
    made = last_build_result(image.stamp)
    if made.get("image") != image_id:
        return "unknown"
    return "pulled" if "pulled" in made else "built"
