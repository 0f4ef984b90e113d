"""Decides how to get each image: reuse it, pull it from a registry, or build it."""

import re
from collections.abc import Collection
from typing import Literal

from lab.adapters import registry as registries
from lab.adapters.engine_address import address
from lab.adapters.engine_products import EngineProduct, find_product
from lab.core.errors import Refused, Unavailable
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
"""A reachable registry answers in under a second; behind a firewall it never answers."""
REGISTRY_LONG_TIMEOUT_S = 60.0
"""This limit applies where pulling is the only way. Docker Desktop alone needs up to 10 s to wake its virtual machine."""
_UNTRUSTED_CERTIFICATE = re.compile("unknown authority|certificate is not trusted")
"""Go reports an unknown certificate authority with these words on Linux and on macOS."""


def ensure_images(progress: Progress, mode: ImageMode = "auto", registry: str = "", *, light: bool = False) -> ImageSource:
    """Get every missing image, and return how the official ones were obtained.

    Args:
        progress: shows one step per image, two at a time, from two threads.
        mode: "pull" or "build" forces one way; "auto" reuses existing images and pulls missing ones if a registry answers, otherwise builds
            them.
        registry: HOST:PORT of a registry to use instead of the engine's default.
        light: get only the images of a shipper test's cluster. The mode "build" always builds all images.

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
    golang.ensure_toolchain(progress)  # Consul is always compiled, and so is kind where conda-forge does not provide it.
    wanted = PULLABLE_PARTS if mode == "pull" else pulled_parts()
    missing = PULLABLE_PARTS & set(missing_parts(default_parts(wanted, light=light)))
    refusal = None
    if missing:
        refusal = _check_registry(progress, registry, REGISTRY_LONG_TIMEOUT_S if mode == "pull" else registry_timeout_s())
        if mode == "pull" and refusal:
            advice = pull_advice(refusal, find_product(address().host))
            raise Unavailable("pull the images", refusal, _with_offer_to_build(advice))
        require_disk_space("build" if refusal else "pull", state.missing_image_share(light=light))
        wanted = wanted - missing if refusal else wanted | missing
    _pull_or_build(progress, wanted, registry, refusal, light=light)
    return "pull" if wanted else "build"


def _pull_or_build(
    progress: Progress,
    wanted: Collection[str],
    registry: str,
    refusal: str | None,
    *,
    light: bool,
) -> None:
    """Get every part, pulling the `wanted` images and building those that cannot be pulled.

    `refusal` is the engine's error, if the registry has already failed.
    """
    left = set(wanted)
    while True:
        try:
            build_missing(progress, default_parts(left, registry, light=light))
        except target.CannotBuildHere as cannot_build:
            if not refusal:
                raise
            cause = f"{refusal}. They cannot be built either: {cannot_build.cause}"
            advice = pull_advice(refusal, find_product(address().host))
            raise Refused("pull the images", cause, advice) from cannot_build
        except ImageNotPulled as refused:
            refusal = refused.cause
            _require_login(refused.cause, registry)
            require_disk_space("build", state.missing_image_share(light=light))
            left.discard(refused.part)
            with progress.step(f"Cannot pull {refused.source}; building it instead") as step:
                step.set_detail(refused.cause)
        else:
            return


def _check_registry(progress: Progress, registry: str, timeout_s: float) -> str | None:
    """Return the reason why no image can be pulled, or None if the registry answers.

    Raises:
        Refused: the registry wants a login.
    """
    with progress.step("Asking the container registry", timeout_s) as step:
        refusal = registry_error(registry, timeout_s)
        step.set_detail("no answer, so images are built from package registries" if refusal else "it answers, so images are pulled")
    _require_login(refusal, registry)
    return refusal


def registry_timeout_s() -> float:
    """Give up on the registry early only if this user can build the images on this machine instead."""
    return REGISTRY_TIMEOUT_S if target.can_build_base_images() else REGISTRY_LONG_TIMEOUT_S


def registry_error(registry: str = "", timeout_s: float | None = None) -> str | None:
    """Return the engine's error message for a request to the registry, or None if the registry answers."""
    name = str(image_of_part("python").pulled_from)
    return registries.why_image_unavailable(f"{registry}/{name}" if registry else name, timeout_s or registry_timeout_s())


def login_advice(refusal: str | None, registry: str = "") -> str | None:
    """Return the advice for a registry that requires a login, or None if it does not."""
    if refusal is None or not registries.needs_login(refusal):
        return None
    command = f"docker login {registry}" if registry else "docker login"
    return _with_offer_to_build(f"{command}, then run it again")


def pull_advice(refusal: str, product: EngineProduct) -> str:
    """Return what may let this engine pull, given its error."""
    if _UNTRUSTED_CERTIFICATE.search(refusal):
        remedy = f"add your network's certificate authority to {product.certificate_store}"
    else:
        remedy = f"check the network. If it needs a proxy, set that in {product.proxy_settings}"
    use_mirror = f"name a mirror: export {REGISTRY_VARIABLE}=HOST:PORT"
    return f"{remedy}, and restart {product.name}; or {use_mirror}"


def _with_offer_to_build(advice: str) -> str:
    if target.can_build_base_images():
        return f"{advice}; or build the images: lab images build"
    return advice


def _require_login(refusal: str | None, registry: str) -> None:
    if refusal and (fix := login_advice(refusal, registry)):
        raise Refused("pull the images", refusal, fix)
