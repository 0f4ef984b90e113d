"""Provides the images of log shippers, which only the runs that use them need."""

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
    """Return the images of these shippers that the lab pulls or builds on request."""
    tags = {shipper.image for shipper in shippers}
    return [image for image in ON_REQUEST_IMAGES if image.tag in tags]


def has_stock_image(shipper: Shipper) -> bool:
    """Return whether the shipper runs the image of a stock shipper, and not the user's image or the lab's own logger."""
    return any(shipper.image == stock.image for stock in STOCK_SHIPPERS if stock.image)


def ensure_shipper_images(progress: Progress, shippers: Iterable[Shipper]) -> None:
    """Pull the makers' images if the lab's other images were pulled, and build those that cannot be pulled.

    Raises:
        Refused: the engine lacks an image that the lab cannot build.
        LabError: a build failed; the message names its log.
    """
    shippers = list(shippers)
    for shipper in shippers:
        if not _is_image_available(progress, shipper):
            raise Refused(
                f"use the shipper {shipper.name}", f"Docker does not have the image {shipper.image}", f"docker pull {shipper.image}"
            )
    for image in buildable_images(shippers):
        ensure_image(progress, image)


def ensure_image(progress: Progress, image: Image) -> None:
    """Pull or build one of the lab's images for shippers.

    Raises:
        LabError: the build failed; the message names its log.
    """
    if prefers_pulling(image):
        try:
            build.build_missing(progress, [pull.pulled_image_part(image, pull.mirror())])
        except pull.ImageNotPulled as refused:
            with progress.step(f"Cannot pull {refused.source}; building it instead") as step:
                step.set_detail(refused.cause)
        else:
            return
    if any(need.startswith("go-") for need in image.needs):
        golang.ensure_toolchain(progress)
    build.build_missing(progress, build.with_dependencies([image.part], pull.pulled_parts(), pull.mirror()))


def prefers_pulling(image: Image) -> bool:
    """Return whether the makers' image is tried first: it was pulled before, or it is new here and a registry serves the lab."""
    made = last_build_result(image.stamp)
    return bool(image.pulled_from and ("pulled" in made or (not made and (pull.pulled_parts() or pull.mirror()))))


def stock_images_to_push(progress: Progress) -> list[str]:
    """Return the stock shippers' images that keep their makers' names, such as Fluent Bit's. They are pulled if a registry answers."""
    foreign = [stock for stock in STOCK_SHIPPERS if stock.image and not buildable_images([stock])]
    return [stock.image for stock in foreign if _is_image_available(progress, stock)]


def without_unavailable_shippers(progress: Progress, experiment: Experiment) -> tuple[Experiment, list[str]]:
    """Return the experiment without the compared shippers whose image cannot be had, and a line for the user about each such image."""
    compared = experiment.workload.compared_shippers
    by_image = {SHIPPERS[name].image: SHIPPERS[name] for name in compared}
    absent = {
        image: [name for name in compared if SHIPPERS[name].image == image]
        for image, one in by_image.items()
        if not _is_image_available(progress, one)
    }
    if not absent:
        return experiment, []
    workload = experiment.workload.model_copy(
        update={"compared_shippers": [name for name in compared if SHIPPERS[name].image not in absent]}
    )
    lines = [
        f"left out {', '.join(names)}: Docker does not have the image; to get it: docker pull {image}" for image, names in absent.items()
    ]
    return experiment.model_copy(update={"workload": workload}), lines


def _is_image_available(progress: Progress, shipper: Shipper) -> bool:
    """Return whether the lab can make the shipper's image or the engine has it. A stock image is pulled if a registry answers."""
    if shipper.image in ("", SHIPPERS[DEFAULT_SHIPPER].image) or buildable_images([shipper]) or containers.image_id(shipper.image):
        return True
    if not has_stock_image(shipper) or not (pull.pulled_parts() or pull.mirror()):
        return False
    for source in pull.names_to_pull(shipper.image):
        with contextlib.suppress(LabError), progress.step(f"Pulling {source}", pull.PULL_TIMEOUT_S):
            pull.pull_as(source, shipper.image)
            return True
    return False
