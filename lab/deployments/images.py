"""Gets the images that a user's shipper deployment names.

An image comes from the engine if that has it, and otherwise from a registry. If the registry does
not answer or lacks the architecture, the lab may use a *stand-in*: its own image of the same
program. `ImageChecker` decides all this before the cluster starts, and changes nothing.
`ensure_deployment_images` then carries the decision out.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Literal

from lab.adapters import registry as registries
from lab.adapters.engine_address import address, ping
from lab.core.errors import Refused
from lab.core.image_names import split_image_name, with_default_tag
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.deployments.deployment import Deployment
from lab.deployments.formats.otel_removed import removal_version
from lab.images import containers, pull, shippers, target
from lab.images.auto import REGISTRY_LONG_TIMEOUT_S, registry_timeout_s
from lab.images.components import missing_components
from lab.images.parts import read_json
from lab.images.table import ALL_IMAGES, ON_REQUEST_IMAGES, Image, image_of_part

STAND_IN_PARTS = {
    "opentelemetry-collector-contrib": "otel-collector",
    "opentelemetry-collector-k8s": "otel-collector",
    "filebeat": "filebeat",
    "filebeat-oss": "filebeat",
    "filebeat-wolfi": "filebeat",
    "syslog-ng": "syslog-ng",
}
"""The part that builds the same program, by the last component of a makers' repository."""

_BUILD_DIFFERENCES = {
    "otel-collector": (
        "Unless the pod names a user, it runs as root; "
        "the makers' user 10001 may not read /var/log/pods."
    )
}
"""How the lab's build of a part behaves differently from the makers' image."""


@dataclass(frozen=True, slots=True)
class ImageCheck:
    """Holds the result of `ImageChecker.check`.

    Args:
        stand_ins: the tag of each stand-in, by the name of the image that it replaces.
        substitutions: a sentence for each replaced image.
        unchecked: a sentence for each image whose availability is not known yet.
    """

    stand_ins: Mapping[str, str]
    substitutions: tuple[str, ...]
    unchecked: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _ImageSource:
    """Says where an image comes from.

    Args:
        kind: "lab" means one of the lab's own names, and "unchecked" that the image's registry
            was not asked, or gave no final answer.
        name: the name to pull, or the tag in the engine.
        note: a sentence for the plan, if there is something to tell.
        lab_build: the lab's image, if it is built from source and so has fewer components.
    """

    kind: Literal["engine", "registry", "lab", "stand-in", "unchecked"]
    name: str
    note: str = ""
    lab_build: Image | None = None


@dataclass(frozen=True, slots=True)
class _NotFound:
    """Says why neither the engine (such as "Docker is not running") nor a registry has an image."""

    engine_reason: str
    answer: registries.Answer


class ImageChecker:
    """Decides once for each image whether it is available or replaced. It needs no running engine.

    Args:
        dry_run: ask neither Docker nor a registry. Only the lab's own images are then checked.
    """

    def __init__(self, *, dry_run: bool = False) -> None:
        self._dry_run = dry_run
        self._sources: dict[str, _ImageSource] = {}

    def check(self, images: Collection[str], components: Collection[str] = ()) -> ImageCheck:
        """Check the images of one deployment, whose config needs these `lab.images.components`.

        Raises:
            Refused: an image is not available, or only as a build that lacks a component.
        """
        self._choose_new_sources(images)

        stand_ins = {}
        substitutions = []
        unchecked = []
        for image in dict.fromkeys(images):
            source = self._sources[image]
            _require_components(image, source, components)
            if source.kind == "stand-in":
                stand_ins[image] = source.name
                substitutions.append(source.note)
            elif source.kind == "unchecked":
                unchecked.append(source.note)
        return ImageCheck(stand_ins, tuple(substitutions), tuple(unchecked))

    def _choose_new_sources(self, images: Collection[str]) -> None:
        new_images = [image for image in dict.fromkeys(images) if image not in self._sources]
        if self._dry_run:
            self._sources |= {image: _source_in_dry_run(image) for image in new_images}
            return

        has_engine = ping(address().unencrypted_host) in ("answers", "silent")

        def choose(image: str) -> _ImageSource:
            return _choose_source(with_default_tag(image), has_engine=has_engine)

        with ThreadPoolExecutor() as pool:
            self._sources.update(zip(new_images, pool.map(choose, new_images), strict=True))


def with_checked_images(
    deployments: Sequence[Deployment], *, dry_run: bool = False
) -> tuple[list[Deployment], list[str]]:
    """Decide which images the lab replaces. Return the changed deployments, and lines for the plan.

    Raises:
        Refused: an image is not available. A dry run asks nobody, and only adds a line.
    """
    checker = ImageChecker(dry_run=dry_run)
    checked = []
    lines = []
    for deployment in deployments:
        check = checker.check(deployment.images, deployment.components)
        substitutions = (*deployment.substitutions, *check.substitutions)
        checked.append(
            replace(deployment, substitutions=substitutions, stand_in_images=check.stand_ins)
        )
        lines += [f"Substituted  {sentence}" for sentence in check.substitutions]
        lines += [f"Unchecked    {sentence}" for sentence in check.unchecked]

    unique_lines = list(dict.fromkeys(lines))
    return checked, unique_lines


def ensure_deployment_images(
    progress: Progress, images: Iterable[str], stand_ins: Mapping[str, str]
) -> dict[str, str]:
    """Pull or build the images that the running engine lacks, and return each one's tag there.

    Exactly the images in `stand_ins`, from `ImageChecker.check`, are replaced, so that the report
    names what ran.

    Raises:
        Refused: an image is not available.
        LabError: a pull or a build failed.
    """
    tags = {image: with_default_tag(stand_ins.get(image, image)) for image in images}
    for tag in dict.fromkeys(tags.values()):
        lab_image = _find_lab_image(tag)
        if lab_image is None:
            _pull_if_missing(progress, tag)
        elif lab_image in ON_REQUEST_IMAGES:
            shippers.ensure_image(progress, lab_image)
    return tags


def _pull_if_missing(progress: Progress, tag: str) -> None:
    source = _locate(tag, REGISTRY_LONG_TIMEOUT_S, has_engine=True)
    if isinstance(source, _NotFound):
        raise _not_found_error(tag, source)

    if source.kind == "registry":
        with progress.step(f"Pulling {source.name}", pull.PULL_TIMEOUT_S):
            pull.pull_as(source.name, tag)


def _source_in_dry_run(image: str) -> _ImageSource:
    """Tell where an image comes from, as far as the lab's own files show it."""
    tag = with_default_tag(image)
    if lab_image := _find_lab_image(tag):
        is_built = not lab_image.pulled_from or _is_built_again(lab_image)
        return _ImageSource("lab", lab_image.tag, lab_build=lab_image if is_built else None)

    reason = "this is a dry run."
    if part := _stand_in_part(tag):
        reason += f" Without its registry, a run uses the lab's own build of {part}."
    return _unchecked(tag, reason)


def _choose_source(image: str, *, has_engine: bool) -> _ImageSource:
    """Decide where an image comes from, and refuse one that is missing and has no stand-in."""
    timeout_s = _lookup_timeout_s()

    if lab_image := _find_lab_image(image):
        is_built = _will_be_built(lab_image, timeout_s, has_engine=has_engine)
        return _ImageSource("lab", lab_image.tag, lab_build=lab_image if is_built else None)

    location = _locate(image, timeout_s, has_engine=has_engine)
    if isinstance(location, _ImageSource):
        return location

    outcome = location.answer.outcome
    part = _stand_in_part(image)
    if outcome == "login" and not has_engine:
        return _unchecked(image, "it needs a login and Docker is not running.")

    # A wrong tag or a missing login gets no stand-in, because that is the user's to correct.
    if part and outcome in ("no answer", "other architecture"):
        stand_in = image_of_part(part)
        is_built = _will_be_built(stand_in, timeout_s, has_engine=has_engine)
        return _replace_image(image, stand_in, location.answer, is_built=is_built)
    raise _not_found_error(image, location)


def _lookup_timeout_s() -> float:
    if pull.pulled_parts():
        # Where a registry has served the lab before, a late answer is more likely than a firewall.
        return REGISTRY_LONG_TIMEOUT_S
    return registry_timeout_s()


def _unchecked(image: str, reason: str) -> _ImageSource:
    return _ImageSource("unchecked", image, f"The image {image} is unchecked, because {reason}")


def _replace_image(
    image: str, stand_in: Image, answer: registries.Answer, *, is_built: bool
) -> _ImageSource:
    why = "its registry does not answer" if answer.outcome == "no answer" else answer.cause
    if not is_built:
        note = f"The image {image} is replaced by {stand_in.pulled_from}, because {why}."
        return _ImageSource("stand-in", stand_in.tag, note)

    build = f"the lab's own build of {stand_in.part} {stand_in.version}"
    note = f"The image {image} is replaced by {build}, because {why}."
    if stand_in.part in _BUILD_DIFFERENCES:
        note += f" {_BUILD_DIFFERENCES[stand_in.part]}"
    return _ImageSource("stand-in", stand_in.tag, note, lab_build=stand_in)


def _locate(image: str, timeout_s: float, *, has_engine: bool) -> _ImageSource | _NotFound:
    """Look for an image in the engine, then in the mirror, and then in its own registry."""
    if has_engine:
        architecture = target.engine_architecture()
        local_architecture = containers.image_architecture(image)
    else:
        architecture = target.HOST_ARCH
        local_architecture = architecture if _is_in_stopped_engine(image) else None
    if local_architecture == architecture:
        return _ImageSource("engine", image)

    for name in pull.names_to_pull(image):
        answer = registries.look_up(name, architecture, timeout_s, through_engine=has_engine)
        if answer.outcome == "found":
            return _ImageSource("registry", name)

    # The last answer is that of the image's own registry.
    if local_architecture:
        return _NotFound(f"Docker has it only for {local_architecture}", answer)
    if has_engine:
        return _NotFound("Docker does not have it", answer)
    return _NotFound("Docker is not running", answer)


def _is_in_stopped_engine(image: str) -> bool:
    """Return whether the lab's own engine, which `lab down` stops, has the image in its store."""
    for index_file in (cache() / "engine" / "image").glob("*/repositories.json"):
        for tags in read_json(index_file).get("Repositories", {}).values():
            if any(split_image_name(tag) == split_image_name(image) for tag in tags):
                return True
    return False


def _find_lab_image(tag: str) -> Image | None:
    return next((image for image in ALL_IMAGES if image.tag == tag), None)


def _stand_in_part(image: str) -> str | None:
    _, repository, _ = split_image_name(image)
    return STAND_IN_PARTS.get(repository.rpartition("/")[2])


def _will_be_built(image: Image, timeout_s: float, *, has_engine: bool) -> bool:
    """Return whether the lab builds this image of its own, instead of pulling the makers'."""
    if not image.pulled_from or _is_built_again(image):
        return True
    if shippers.prefers_pulling(image):
        return False

    # The lab has no images yet, so only the registry can tell.
    name = pull.names_to_pull(image.pulled_from)[0]
    answer = registries.look_up(name, target.HOST_ARCH, timeout_s, through_engine=has_engine)
    return answer.outcome != "found"


def _is_built_again(image: Image) -> bool:
    """Return whether the lab has made its images before, and does not try to pull this one."""
    return pull.has_default_images() and not shippers.prefers_pulling(image)


def _require_components(image: str, source: _ImageSource, components: Collection[str]) -> None:
    """Refuse a config that needs a component which the lab's own build lacks."""
    build = source.lab_build
    if build is None:
        return
    missing = missing_components(build.part, components)
    if not missing:
        return

    # If the makers have removed a component, their image would not help either.
    makers_image = image if source.kind == "stand-in" else build.pulled_from
    for component in missing:
        if version := removal_version(component, makers_image or image):
            raise Refused(
                f"run the config with {image}",
                f"it needs {component}, which was removed from the Collector in {version}",
                "give an older version with --image, or an older chart with --version",
            )

    raise Refused(
        f"run the config with {build.tag}",
        f"the makers' image cannot be pulled, and the lab's own build lacks {', '.join(missing)}",
        f"bring {makers_image} into Docker (docker pull, or docker load) and name it with --image; "
        "or leave these out of the config",
    )


def _not_found_error(image: str, not_found: _NotFound) -> Refused:
    answer = not_found.answer
    cause = f"{not_found.engine_reason}, and {answer.cause}"

    if answer.outcome == "login":
        registry, _, _ = split_image_name(image)
        advice = f"docker login {registry}, and check the image's name"
    elif answer.outcome == "missing":
        advice = (
            "correct the image's name and tag, or name another image with --image; "
            "a private image needs docker login"
        )
    elif answer.outcome == "other architecture":
        advice = "name an image for this architecture with --image"
    else:
        cause = f"{not_found.engine_reason}, and its registry does not answer ({answer.cause})"
        advice = (
            f"bring it into Docker (docker pull {image}, or docker load), "
            f"or set {pull.REGISTRY_VARIABLE} to a mirror"
        )
    return Refused(f"get the image {image}", cause, advice)
