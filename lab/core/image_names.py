"""Parses the names of registries, and derives the names that images have in them."""

import re

from lab.core.errors import Refused

REGISTRY_PATTERN = re.compile(r"(?!-)(?:localhost|[\w-]+(?:[.][\w-]+)+|[\w-]+(?=:))(?::\d+)?(?:/[a-z0-9][a-z0-9._-]*)*")
"""Docker takes the first part for a host only if it has a dot or a port, or is localhost. Any other name would go to Docker Hub."""
DOCKER_HUB_HOSTS = ("docker.io", "index.docker.io", "registry-1.docker.io")
LIGHT_TAG_SUFFIX = "-light"
"""The tags of a shipper test's node images end with this."""


def with_default_tag(image: str) -> str:
    """Return the image reference with the tag `latest` if it has neither a tag nor a digest."""
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def split_image_name(image: str) -> tuple[str, str, str]:
    """Return the host, the repository and the tag or digest of an image, with Docker's defaults: `busybox` is in `library` on docker.io."""
    name, _, digest = image.partition("@")
    path, _, tag = with_default_tag(name).rpartition(":")
    host, slash, repository = path.partition("/")
    if not (slash and REGISTRY_PATTERN.fullmatch(host)):
        host, repository = "docker.io", path
    if host in DOCKER_HUB_HOSTS:
        host, repository = "docker.io", repository if "/" in repository else f"library/{repository}"
    return host, repository, digest or tag


def name_in_registry(registry: str, tag: str) -> str:
    """Return the name of a local image in the user's registry. Docker Hub has no nested repositories, so slashes become hyphens there."""
    name, _, version = tag.rpartition(":")
    separators = "[:/]" if registry.partition("/")[0] in DOCKER_HUB_HOSTS else ":"
    return f"{registry}/{re.sub(separators, '-', name)}:{version}"


def parse_registry(text: str) -> str:
    """Return the registry without surrounding spaces and without a trailing slash.

    Raises:
        Refused: the text is not HOST[:PORT][/PATH].
    """
    registry = text.strip().rstrip("/")
    host, _, path = registry.partition("/")
    if "://" in registry:
        cause, advice = "it is a URL", f"write it without the scheme: {registry.partition('://')[2]}"
    elif path != path.lower():
        cause, advice = "its path has capital letters, which Docker does not allow", f"write {host}/{path.lower()}"
    elif tag := re.search("[:@].*", path):
        cause, advice = "it ends with a tag, but each image has its own", f"write {host}/{path[: tag.start()]}"
    elif not REGISTRY_PATTERN.fullmatch(registry):
        cause, advice = "it is not HOST[:PORT][/PATH]", "write it like registry.example/team, or docker.io/USER for Docker Hub"
    elif host in DOCKER_HUB_HOSTS and registry.count("/") != 1:
        cause, advice = "repositories on Docker Hub are directly below a user or an organisation", "write docker.io/USER"
    else:
        return registry
    raise Refused(f"use the registry {text}", cause, advice)
