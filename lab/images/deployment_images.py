"""Gets the images of a shipper's deployment: from the engine, from a registry, or as the lab's own build of the same program."""

from collections.abc import Collection, Iterable, Mapping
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
from lab.images.auto import REGISTRY_LONG_TIMEOUT_S, REGISTRY_TIMEOUT_S, registry_timeout_s
from lab.images.components import missing_components
from lab.images.parts import read_json
from lab.images.table import IMAGES, ON_REQUEST_IMAGES, Image, image_of_part
from lab.logs.formats.otel_removed import removal_version

STAND_IN_PARTS = {
    **dict.fromkeys(("opentelemetry-collector-contrib", "opentelemetry-collector-k8s"), "otel-collector"),
    **dict.fromkeys(("filebeat", "filebeat-oss", "filebeat-wolfi"), "filebeat"),
    "syslog-ng": "syslog-ng",
}
"""This maps the last part of a makers' repository to the part that builds the same program."""

_DIFFERENCES = {"otel-collector": " Unless the pod names a user, it runs as root; the makers' user 10001 may not read /var/log/pods."}


@dataclass(frozen=True, slots=True)
class ImageCheck:
    """Holds the result of `ImageChecker.check`.

    Args:
        stand_ins: the tag of the lab's image that replaces an image, by the name of the replaced one.
        substitutions: a sentence for each replaced image.
        unchecked: a sentence for each image of which the lab cannot tell yet whether it is available.
    """

    stand_ins: Mapping[str, str]
    substitutions: tuple[str, ...]
    unchecked: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Source:
    """Says where an image comes from.

    Args:
        way: "unchecked" means that its registry could not be asked.
        name: the name to pull, or the tag in the engine.
        note: a sentence for the plan, if there is something to tell.
        built: the lab's image, if it is built from source and therefore has fewer components.
    """

    way: Literal["engine", "registry", "lab", "stand-in", "unchecked"]
    name: str
    note: str = ""
    built: Image | None = None


class ImageChecker:
    """Decides once for each image whether it is available or replaced. It needs no running engine, and pulls nothing.

    Args:
        dry_run: whether a registry gets only a few seconds, after which the image counts as unchecked.
    """

    def __init__(self, *, dry_run: bool = False) -> None:
        self._dry_run = dry_run
        self._sources: dict[str, _Source] = {}

    def check(self, images: Collection[str], components: Collection[str] = ()) -> ImageCheck:
        """Check the images of one deployment, whose config needs these components (lab.images.components).

        Raises:
            Refused: an image is not available, or only as a build that lacks one of the components.
        """
        has_engine = ping(address().unencrypted_host) in ("answers", "silent")
        new = [image for image in dict.fromkeys(images) if image not in self._sources]
        with ThreadPoolExecutor() as pool:
            found = pool.map(lambda image: _choose_source(with_default_tag(image), has_engine=has_engine, dry_run=self._dry_run), new)
            self._sources.update(zip(new, found, strict=True))
        sources = {image: self._sources[image] for image in images}
        for image, source in sources.items():
            _require_components(image, source, components)
        replaced = {image: source for image, source in sources.items() if source.way == "stand-in"}
        return ImageCheck(
            {image: source.name for image, source in replaced.items()},
            tuple(source.note for source in replaced.values()),
            tuple(source.note for source in sources.values() if source.way == "unchecked"),
        )


def _require_components(image: str, source: _Source, components: Collection[str]) -> None:
    if source.built and (missing := missing_components(source.built.part, components)):
        makers = image if source.way == "stand-in" else source.built.pulled_from
        for component in missing:
            if version := removal_version(component, makers or image):
                raise Refused(
                    f"run the config with {image}",
                    f"it needs {component}, which was removed from the Collector in {version}",
                    "give an older version with --image, or an older chart with --version",
                )
        raise Refused(
            f"run the config with {source.built.tag}",
            f"the makers' image cannot be pulled, and the lab's own build lacks {', '.join(missing)}",
            f"bring {makers} into Docker (docker pull, or docker load) and name it with --image; or leave these out of the config",
        )


def ensure_deployment_images(progress: Progress, images: Iterable[str], stand_ins: Mapping[str, str]) -> dict[str, str]:
    """Pull or build the images that the running engine lacks, and return the engine's tag for each name.

    Exactly the images in `stand_ins`, which comes from `ImageChecker.check`, are replaced. The report therefore names what ran.

    Raises:
        Refused: an image is not available.
        LabError: a pull or a build failed.
    """
    tags = {image: with_default_tag(stand_ins.get(image, image)) for image in images}
    for tag in dict.fromkeys(tags.values()):
        if own := _lab_image(tag):
            if own in ON_REQUEST_IMAGES:
                shippers.ensure_image(progress, own)
            continue
        source = _locate(tag, REGISTRY_LONG_TIMEOUT_S, has_engine=True)
        if isinstance(source, _Unavailable):
            raise _refusal(tag, source)
        if source.way == "registry":
            with progress.step(f"Pulling {source.name}", pull.PULL_TIMEOUT_S):
                pull.pull_as(source.name, tag)
    return tags


@dataclass(frozen=True, slots=True)
class _Unavailable:
    """Says why neither the engine nor the registry has an image. `in_engine` is a clause."""

    in_engine: str
    answer: registries.Answer


def _locate(image: str, timeout_s: float, *, has_engine: bool) -> _Source | _Unavailable:
    """Look for an image in the engine, then in the mirror, and then in its own registry."""
    architecture = target.engine_architecture() if has_engine else target.HOST_ARCH
    local = containers.image_architecture(image) if has_engine else architecture if _is_in_stopped_engine(image) else None
    if local == architecture:
        return _Source("engine", image)
    for name in pull.names_to_pull(image):
        answer = registries.look_up(name, architecture, timeout_s, through_engine=has_engine)
        if answer.outcome == "found":
            return _Source("registry", name)
    in_engine = f"Docker has it only for {local}" if local else "Docker does not have it" if has_engine else "Docker is not running"
    return _Unavailable(in_engine, answer)


def _choose_source(image: str, *, has_engine: bool, dry_run: bool) -> _Source:
    # Where a registry has served the lab before, a late answer is more likely than a firewall.
    timeout_s = REGISTRY_TIMEOUT_S if dry_run else REGISTRY_LONG_TIMEOUT_S if pull.pulled_parts() else registry_timeout_s()
    if own := _lab_image(image):
        return _Source("lab", own.tag, built=own if _is_built(own, timeout_s, has_engine=has_engine) else None)
    found = _locate(image, timeout_s, has_engine=has_engine)
    if isinstance(found, _Source):
        return found
    answer, part = found.answer, STAND_IN_PARTS.get(split_image_name(image)[1].rpartition("/")[2])
    if answer.outcome == "login" and not has_engine:
        return _Source("unchecked", image, f"The image {image} is unchecked, because it needs a login and Docker is not running.")
    if answer.outcome == "no answer" and dry_run:
        then = f"uses the lab's own build of {part}" if part else "needs the image in Docker (docker load)"
        note = f"The image {image} is unchecked, because its registry does not answer. Without the registry, a run {then}."
        return _Source("unchecked", image, note)
    if part and answer.outcome in ("no answer", "other architecture"):  # A wrong tag or a missing login is the user's to correct.
        own = image_of_part(part)
        built = own if _is_built(own, timeout_s, has_engine=has_engine) else None
        why = "its registry does not answer" if answer.outcome == "no answer" else answer.cause
        instead = f"the lab's own build of {part} {own.version}" if built else own.pulled_from
        note = f"The image {image} is replaced by {instead}, because {why}.{_DIFFERENCES.get(part, '') if built else ''}"
        return _Source("stand-in", own.tag, note, built)
    raise _refusal(image, found)


def _refusal(image: str, unavailable: _Unavailable) -> LabError:
    answer = unavailable.answer
    advice = {
        "login": f"docker login {split_image_name(image)[0]}, and check the image's name",
        "missing": "correct the image's name and tag, or name another image with --image; a private image needs docker login",
        "other architecture": "name an image for this architecture with --image",
    }.get(answer.outcome, f"bring it into Docker (docker pull {image}, or docker load), or set {pull.REGISTRY_VARIABLE} to a mirror")
    registry = f"its registry does not answer ({answer.cause})" if answer.outcome == "no answer" else answer.cause
    return Refused(f"get the image {image}", f"{unavailable.in_engine}, and {registry}", advice)


def _lab_image(tag: str) -> Image | None:
    return next((image for image in (*IMAGES, *ON_REQUEST_IMAGES) if image.tag == tag), None)


def _is_built(image: Image, timeout_s: float, *, has_engine: bool) -> bool:
    """Return whether the lab builds this image of its own, instead of pulling the makers'. A lab without images asks the registry."""
    if not image.pulled_from:
        return True
    if shippers.prefers_pulling(image):
        return False
    if pull.has_default_images():
        return True
    name = pull.names_to_pull(image.pulled_from)[0]
    return registries.look_up(name, target.HOST_ARCH, timeout_s, through_engine=has_engine).outcome != "found"


def _is_in_stopped_engine(image: str) -> bool:
    """Return whether the lab's own engine, which `lab down` stops, has the image in its store."""
    stores = (read_json(path).get("Repositories", {}) for path in (cache() / "engine" / "image").glob("*/repositories.json"))
    return any(split_image_name(tag) == split_image_name(image) for store in stores for tags in store.values() for tag in tags)
