"""Provides the images of log shippers, which only the runs that use them need.

A *stock* shipper is one that comes with the lab. Its image is either in the lab's table, and can be
pulled or built, or it keeps its makers' name, like Fluent Bit's, and can only be pulled. Any other
image is the user's, and must be in the engine already.
"""

import contextlib
from collections.abc import Iterable

from lab.core.errors import LabError, Refused
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.images import build, containers, golang, pull
from lab.images.parts import last_build_result
from lab.images.table import ON_REQUEST_IMAGES, Image
from lab.logs.table import DEFAULT_SHIPPER, SHIPPERS, STOCK_SHIPPERS, Shipper


def buildable_images(shippers: Iterable[Shipper]) -> list[Image]:
    """Return those images of the shippers that the lab pulls or builds on request."""
    tags = {shipper.image for shipper in shippers}
    return [image for image in ON_REQUEST_IMAGES if image.tag in tags]


def has_stock_image(shipper: Shipper) -> bool:
    """Return whether a shipper runs a stock image, and not the user's or the lab's own logger."""
    return any(shipper.image == stock.image for stock in STOCK_SHIPPERS if stock.image)


def ensure_shipper_images(progress: Progress, shippers: Iterable[Shipper]) -> None:
    """Make sure that the engine has the images of all these shippers.

    Raises:
        Refused: the engine lacks an image that the lab can neither pull nor build.
        LabError: a build failed; the message names its log.
    """
    shippers = list(shippers)
    for shipper in shippers:
        if not _find_or_pull_image(progress, shipper):
            raise Refused(
                f"use the shipper {shipper.name}",
                f"Docker does not have the image {shipper.image}",
                f"docker pull {shipper.image}",
            )

    for image in buildable_images(shippers):
        ensure_image(progress, image)


def ensure_image(progress: Progress, image: Image) -> None:
    """Pull one of the lab's images for shippers if it `prefers_pulling`, and otherwise build it.

    Raises:
        LabError: the build failed; the message names its log.
    """
    if prefers_pulling(image):
        try:
            build.build_missing(progress, [pull.pulled_image_part(image, pull.mirror())])
        except pull.ImageNotPulled as error:
            pull.announce_build_instead(progress, error)
        else:
            return

    if any(need.startswith("go-") for need in image.needs):
        golang.ensure_toolchain(progress)
    parts = build.with_dependencies([image.part], pull.pulled_parts(), pull.mirror())
    build.build_missing(progress, parts)


def prefers_pulling(image: Image) -> bool:
    """Return whether the lab tries to pull the makers' image before it builds its own."""
    if not image.pulled_from:
        return False

    # An image that the lab has got before comes the same way again.
    earlier_result = last_build_result(image.stamp)
    if earlier_result:
        return "pulled" in earlier_result
    return _has_registry()


def stock_images_to_push(progress: Progress) -> list[str]:
    """Return the available stock images that keep their makers' names. Missing ones are pulled."""
    images = []
    for stock in STOCK_SHIPPERS:
        has_makers_name = stock.image and not buildable_images([stock])
        if has_makers_name and _find_or_pull_image(progress, stock):
            images.append(stock.image)
    return images


def without_unavailable_shippers(
    progress: Progress, experiment: Experiment
) -> tuple[Experiment, list[str]]:
    """Leave out the compared shippers whose images are not available.

    Returns:
        The experiment without those shippers, and a line for the user about each such image.
    """
    compared = experiment.workload.compared_shippers
    names_by_image: dict[str, list[str]] = {}
    for name in compared:
        names_by_image.setdefault(SHIPPERS[name].image, []).append(name)

    left_out = []
    notices = []
    for image, names in names_by_image.items():
        if not _find_or_pull_image(progress, SHIPPERS[names[0]]):
            left_out += names
            notices.append(
                f"left out {', '.join(names)}: Docker does not have the image; "
                f"to get it: docker pull {image}"
            )
    if not left_out:
        return experiment, []

    kept = [name for name in compared if name not in left_out]
    workload = experiment.workload.model_copy(update={"compared_shippers": kept})
    return experiment.model_copy(update={"workload": workload}), notices


def _find_or_pull_image(progress: Progress, shipper: Shipper) -> bool:
    """Return whether the lab can make the shipper's image, the engine has it, or it was pulled."""
    runs_labs_logger = shipper.image in ("", SHIPPERS[DEFAULT_SHIPPER].image)
    if runs_labs_logger or buildable_images([shipper]):
        return True
    if containers.image_id(shipper.image):
        return True
    if not has_stock_image(shipper) or not _has_registry():
        return False

    for source in pull.names_to_pull(shipper.image):
        with contextlib.suppress(LabError), progress.step(f"Pulling {source}", pull.PULL_TIMEOUT_S):
            pull.pull_as(source, shipper.image)
            return True
    return False


def _has_registry() -> bool:
    """Return whether a registry has served the lab before, or the user has named a mirror."""
    return bool(pull.pulled_parts() or pull.mirror())
