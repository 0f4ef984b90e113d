"""Reports the state of the images for `lab images` and `lab doctor`."""

from dataclasses import dataclass
from typing import Literal

from lab.images import containers
from lab.images.parts import last_build_result
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, start_images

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


def _image_origin(image: Image, image_id: str | None) -> ImageOrigin:
    if image_id is None:
        return ""
    made = last_build_result(image.stamp)
    if made.get("image") != image_id:
        return "unknown"
    return "pulled" if "pulled" in made else "built"
