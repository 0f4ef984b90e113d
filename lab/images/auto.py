"""Decides how to get each image of a new cluster: reuse it, pull it, or build it.

Pulling is quicker, so missing images are pulled if a container registry answers. Otherwise they are
built from package registries, such as Debian's and Go's. In this module, a *refusal* is the
engine's error message for a failed request to the container registry.
"""

import re
from collections.abc import Collection
from typing import Literal

from lab.adapters import registry as registries
from lab.adapters.engine_address import address
from lab.adapters.engine_products import EngineProduct, find_product
from lab.core.errors import Command, Refused, Unavailable
from lab.core.progress import Progress
from lab.images import golang, pull, state, target
from lab.images.build import build_all, build_missing, default_parts
from lab.images.needs import ImageSource, require_disk_space
from lab.images.pull import PULLABLE_PARTS, ImageNotPulled, pulled_parts
from lab.images.schedule import missing_parts
from lab.images.table import image_of_part

ImageMode = Literal["auto", "pull", "build"]

REGISTRY_VARIABLE = pull.REGISTRY_VARIABLE

REGISTRY_TIMEOUT_S = 5.0
"""A reachable registry answers in under a second. Behind a firewall, it never answers."""

REGISTRY_LONG_TIMEOUT_S = 60.0
"""This limit applies where pulling is the only way. Docker Desktop alone needs up to 10 s to wake
its virtual machine."""

_UNTRUSTED_CERTIFICATE = re.compile("unknown authority|certificate is not trusted")
"""Go reports an unknown certificate authority with these words on Linux and on macOS."""


def ensure_images(
    progress: Progress, mode: ImageMode = "auto", registry: str = "", *, light: bool = False
) -> ImageSource:
    """Get every missing image, and return whether the official ones are pulled or built.

    Args:
        progress: shows one step per image, two at a time, from two threads.
        mode: "pull" or "build" forces one way. "auto" keeps existing images, however they came.
        registry: HOST:PORT of a registry to use instead of the engine's default.
        light: get only the images of a shipper test's cluster. The mode "build" ignores this.

    Raises:
        Refused: there is not enough free disk space, the registry wants a login, or an image can
            be neither pulled nor built.
        Unavailable: `mode` is "pull" and no registry answers.
        LabError: an image failed; the message names its log. Finished images are kept.
    """
    if mode == "build":
        require_disk_space("build", state.missing_image_share())
        build_all(progress)
        return "build"

    # Consul is always compiled, and so is kind where conda-forge does not provide it.
    golang.ensure_toolchain(progress)

    parts_to_pull = PULLABLE_PARTS if mode == "pull" else pulled_parts()
    missing = PULLABLE_PARTS.intersection(missing_parts(default_parts(parts_to_pull, light=light)))

    refusal = None
    if missing:
        refusal = _ask_registry(progress, registry, mode)
        if refusal:
            require_disk_space("build", state.missing_image_share(light=light))
            parts_to_pull = parts_to_pull - missing
        else:
            require_disk_space("pull", state.missing_image_share(light=light))
            parts_to_pull = parts_to_pull | missing

    _pull_or_build(progress, parts_to_pull, registry, refusal, light=light)
    return "pull" if parts_to_pull else "build"


def _ask_registry(progress: Progress, registry: str, mode: ImageMode) -> str | None:
    """Return None if the registry answers, or its refusal if the images may be built instead."""
    timeout_s = REGISTRY_LONG_TIMEOUT_S if mode == "pull" else registry_timeout_s()
    with progress.step("Asking the container registry", timeout_s) as step:
        refusal = registry_error(registry, timeout_s)
        if not refusal:
            step.set_detail("it answers, so images are pulled")
            return None
        step.set_detail("no answer, so images are built from package registries")

    _refuse_if_login_is_needed(refusal, registry)
    if mode == "pull":
        advice = pull_advice(refusal, find_product(address().host))
        raise Unavailable("pull the images", refusal, _with_offer_to_build(advice))
    return refusal


def _pull_or_build(
    progress: Progress,
    parts_to_pull: Collection[str],
    registry: str,
    refusal: str | None,
    *,
    light: bool,
) -> None:
    """Make all missing parts. After each failed pull, start again and build that image instead.

    Finished parts are kept, so a new start repeats nothing. `refusal` is set if the registry has
    already failed.
    """
    still_to_pull = set(parts_to_pull)
    while True:
        try:
            build_missing(progress, default_parts(still_to_pull, registry, light=light))
        except target.CannotBuildHere as error:
            if not refusal:
                raise
            # Building was only the fallback, so the advice is about the failed pull.
            cause = f"{refusal}. They cannot be built either: {error.cause}"
            advice = pull_advice(refusal, find_product(address().host))
            raise Refused("pull the images", cause, advice) from error
        except ImageNotPulled as error:
            refusal = error.cause
            _refuse_if_login_is_needed(refusal, registry)
            require_disk_space("build", state.missing_image_share(light=light))
            still_to_pull.discard(error.part)
            pull.announce_build_instead(progress, error)
        else:
            return


def registry_timeout_s() -> float:
    """Return how long to wait for a registry: briefly if this user can build the images instead."""
    return REGISTRY_TIMEOUT_S if target.can_build_base_images() else REGISTRY_LONG_TIMEOUT_S


def registry_error(registry: str = "", timeout_s: float | None = None) -> str | None:
    """Ask the registry for one official image, and return the refusal, or None if it answers."""
    name = str(image_of_part("python").pulled_from)
    if registry:
        name = f"{registry}/{name}"
    return registries.why_image_unavailable(name, timeout_s or registry_timeout_s())


def login_advice(refusal: str | None, registry: str = "") -> str | None:
    """Return the advice for a registry that wants a login, or None for any other refusal."""
    if refusal is None or not registries.needs_login(refusal):
        return None

    command = f"docker login {registry}" if registry else "docker login"
    return _with_offer_to_build(f"{command}, then run it again")


def pull_advice(refusal: str, product: EngineProduct) -> str:
    """Return what the user can change so that this engine reaches a registry."""
    if _UNTRUSTED_CERTIFICATE.search(refusal):
        remedy = f"add your network's certificate authority to {product.certificate_store}"
    else:
        remedy = f"check the network. If it needs a proxy, set that in {product.proxy_settings}"

    use_mirror = "name a mirror: " + Command(f"export {REGISTRY_VARIABLE}=HOST:PORT")
    return f"{remedy}, and restart {product.name}; or " + use_mirror


def _with_offer_to_build(advice: str) -> str:
    if target.can_build_base_images():
        return advice + "; or build the images: " + Command("lab images build")
    return advice


def _refuse_if_login_is_needed(refusal: str, registry: str) -> None:
    if advice := login_advice(refusal, registry):
        raise Refused("pull the images", refusal, advice)
