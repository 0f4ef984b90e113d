"""Gets the images of a shipper's deployment: from the engine, from a registry, or as the lab's own build of the same program."""

from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Literal

from lab.adapters import registry as registries
from lab.adapters.engine_address import address, ping
from lab.core.errors import LabError, Refused
from lab.core.image_names import split_image_name, with_default_tag
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import containers, pull, shippers, target
from lab.images.auto import REGISTRY_LONG_TIMEOUT_S, REGISTRY_TIMEOUT_S
from lab.images.components import missing_components
from lab.images.parts import read_json
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, image_of_part

STAND_IN_PARTS = {
    **dict.fromkeys(("opentelemetry-collector-contrib", "opentelemetry-collector-k8s"), "otel-collector"),
    **dict.fromkeys(("filebeat", "filebeat-oss", "filebeat-wolfi"), "filebeat"),
    "syslog-ng": "syslog-ng",
}
"""This maps the last part of a makers' repository to the part that builds the same program."""

_DIFFERENCES = {"otel-collector": " Unless the pod names a user, it runs as root; the makers' user 10001 may not read /var/log/pods."}


@dataclass(frozen=True, slots=True)
class _Source:
    """Says where an image comes from.

    Args:
        way: "unchecked" means that only a running engine can ask the registry.
        name: the name to pull, or the tag in the engine.
        note: a sentence for the plan and the report, if there is something to tell.
        built: the lab's image, if it is built from source and therefore has fewer components.
    """

    way: Literal["engine", "registry", "lab", "stand-in", "unchecked"]
    name: str
    note: str = ""
    built: Image | None = None


def require_obtainable(images: Iterable[str], components: Collection[str] = ()) -> list[str]:
    """Check within seconds that all images can be had, also without a running engine. Nothing is pulled or built.

    Args:
        images: their names, as in the deployment's objects.
        components: what the shipper's config needs (lab.images.components).

    Returns:
        A sentence for each image that the lab replaces or cannot check.

    Raises:
        Refused: an image cannot be had, or only as a build that lacks one of the components.
    """
    sources = _find_sources(images, has_engine=ping(address().unencrypted_host) in ("answers", "silent"))
    for image, source in sources.items():
        if source.built and (missing := missing_components(source.built.part, components)):
            makers = image if source.way == "stand-in" else source.built.pulled_from
            raise Refused(
                f"run the config with {source.built.tag}",
                f"the makers' image cannot be pulled, and the lab's own build lacks {', '.join(missing)}",
                f"bring {makers} into Docker (docker pull, or docker load) and name it with --image; or leave these out of the config",
            )
    return [source.note for source in sources.values() if source.note]


def ensure_deployment_images(progress: Progress, images: Iterable[str]) -> dict[str, str]:
    """Pull or build the images that the running engine lacks, and return the engine's tag for each name.

    Raises:
        Refused: an image cannot be had.
        LabError: a pull or a build failed.
    """
    tags = {}
    for image, source in _find_sources(images, has_engine=True).items():
        tags[image] = with_default_tag(image) if source.way == "registry" else source.name
        if source.way == "registry":
            with progress.step(f"Pulling {source.name}", pull.PULL_TIMEOUT_S):
                pull.pull_as(source.name, tags[image])
        elif (own := _lab_image(source.name)) and own in ON_REQUEST_IMAGES:
            shippers.ensure_image(progress, own)
    return tags


def _find_sources(images: Iterable[str], *, has_engine: bool) -> dict[str, _Source]:
    names = list(dict.fromkeys(images))
    with ThreadPoolExecutor() as pool:
        return dict(zip(names, pool.map(lambda name: _find_source(with_default_tag(name), has_engine=has_engine), names), strict=True))


def _find_source(image: str, *, has_engine: bool) -> _Source:
    if own := _lab_image(image):
        return _Source("lab", own.tag, built=own if _is_built(own, has_engine=has_engine) else None)
    architecture = target.engine_architecture() if has_engine else target.HOST_ARCH
    local = containers.image_architecture(image) if has_engine else architecture if _is_in_stopped_engine(image) else None
    if local == architecture:
        return _Source("engine", image)
    # Where a registry has served the lab before, a late answer is more likely than a firewall.
    timeout_s = REGISTRY_LONG_TIMEOUT_S if pull.pulled_parts() else REGISTRY_TIMEOUT_S
    for name in pull.names_to_pull(image):
        answer = registries.look_up(name, architecture, timeout_s, through_engine=has_engine)
        if answer.outcome == "found":
            return _Source("registry", name)
    if answer.outcome == "login" and not has_engine:
        return _Source("unchecked", image, f"The image {image} needs a login, so the lab can check it only when Docker is running.")
    here = f"Docker has it only for {local}" if local else "Docker does not have it" if has_engine else "Docker is not running"
    part = STAND_IN_PARTS.get(split_image_name(image)[1].rpartition("/")[2])
    if part and answer.outcome in ("no answer", "other architecture"):  # A wrong tag or a missing login is the user's to correct.
        own = image_of_part(part)
        built = own if _is_built(own, has_engine=has_engine) else None
        why = "its registry does not answer" if answer.outcome == "no answer" else answer.cause
        instead = f"the lab's own build of {part} {own.version}" if built else own.pulled_from
        note = f"The image {image} is replaced by {instead}, because {why}.{_DIFFERENCES.get(part, '') if built else ''}"
        return _Source("stand-in", own.tag, note, built)
    raise _refusal(image, here, answer)


def _refusal(image: str, here: str, answer: registries.Answer) -> LabError:
    advice = {
        "login": f"docker login {split_image_name(image)[0]}, and check the image's name",
        "missing": "correct the image's name and tag, or name another image with --image; a private image needs docker login",
        "other architecture": "name an image for this architecture with --image",
    }.get(answer.outcome, f"bring it into Docker (docker pull {image}, or docker load), or set {pull.REGISTRY_VARIABLE} to a mirror")
    registry = f"its registry does not answer ({answer.cause})" if answer.outcome == "no answer" else answer.cause
    return Refused(f"get the image {image}", f"{here}, and {registry}", advice)


def _lab_image(tag: str) -> Image | None:
    return next((image for image in (*IMAGES, *ON_REQUEST_IMAGES) if image.tag == tag), None)


def _is_built(image: Image, *, has_engine: bool) -> bool:
    """Return whether the lab builds this image of its own, instead of pulling the makers'. A lab without images asks the registry."""
    if not image.pulled_from:
        return True
    if shippers.prefers_pulling(image):
        return False
    if pull.has_default_images():
        return True
    name = pull.names_to_pull(image.pulled_from)[0]
    return registries.look_up(name, target.HOST_ARCH, REGISTRY_TIMEOUT_S, through_engine=has_engine).outcome != "found"


def _is_in_stopped_engine(image: str) -> bool:
    """Return whether the lab's own engine, which `lab down` stops, has the image in its store."""
    stores = (read_json(path).get("Repositories", {}) for path in (cache() / "engine" / "image").glob("*/repositories.json"))
    return any(split_image_name(tag) == split_image_name(image) for store in stores for tags in store.values() for tag in tags)
