"""Parses the names of container images and registries, by Docker's rules.

An image is named [HOST/]REPOSITORY[:TAG][@DIGEST]. A *registry* is the place to which the user
pushes the lab's images, written as HOST[:PORT][/PATH], such as `registry.example/team`.
"""

import re

from lab.core.errors import Refused

# Docker takes the first part of a name for a host only if it is localhost, has a dot, or is
# followed by a port. Any other name would go to Docker Hub.
_HOST = r"(?!-)(?:localhost|[\w-]+(?:[.][\w-]+)+|[\w-]+(?=:))"
_OPTIONAL_PORT = r"(?::\d+)?"
_OPTIONAL_PATH = r"(?:/[a-z0-9][a-z0-9._-]*)*"
_REGISTRY = re.compile(_HOST + _OPTIONAL_PORT + _OPTIONAL_PATH)

DOCKER_HUB_HOSTS = ("docker.io", "index.docker.io", "registry-1.docker.io")

LIGHT_TAG_SUFFIX = "-light"
"""The tags of a shipper test's node images end with this suffix."""


def with_default_tag(image: str) -> str:
    """Add the tag `latest` to an image name that has neither a tag nor a digest."""
    # A colon before the last slash belongs to the registry's port.
    _, _, last_part = image.rpartition("/")
    return image if ":" in last_part else f"{image}:latest"


def split_image_name(image: str) -> tuple[str, str, str]:
    """Return the host, the repository, and the digest or else the tag of an image.

    Docker's defaults are filled in, so "busybox" gives ("docker.io", "library/busybox", "latest").
    """
    name, _, digest = image.partition("@")
    untagged, _, tag = with_default_tag(name).rpartition(":")
    version = digest or tag

    host, slash, repository = untagged.partition("/")
    has_host = slash and _REGISTRY.fullmatch(host)
    if not has_host:
        repository = untagged
    elif host not in DOCKER_HUB_HOSTS:
        return host, repository, version

    # Docker Hub keeps its official images below "library".
    if "/" not in repository:
        repository = f"library/{repository}"
    return "docker.io", repository, version


def name_in_registry(registry: str, tag: str) -> str:
    """Return the name that a local image, such as `kafka:2`, gets in the user's registry."""
    repository, _, version = tag.rpartition(":")
    repository = repository.replace(":", "-")

    host, _, _ = registry.partition("/")
    if host in DOCKER_HUB_HOSTS:  # Docker Hub has no nested repositories.
        repository = repository.replace("/", "-")

    return f"{registry}/{repository}:{version}"


def parse_registry(text: str) -> str:
    """Check a registry that the user gave, and return it without spaces or a slash at its end.

    Raises:
        Refused: the text is not HOST[:PORT][/PATH]. The message says how to correct it.
    """
    what = f"use the registry {text}"
    registry = text.strip().rstrip("/")
    host, _, path = registry.partition("/")

    # Common mistakes come before the general check, because their advice is more exact.
    if "://" in registry:
        _, _, without_scheme = registry.partition("://")
        raise Refused(what, "it is a URL", f"write it without the scheme: {without_scheme}")

    if path != path.lower():
        cause = "its path has capital letters, which Docker does not allow"
        raise Refused(what, cause, f"write {host}/{path.lower()}")

    if tag := re.search("[:@].*", path):
        cause = "it ends with a tag, but each image has its own"
        raise Refused(what, cause, f"write {host}/{path[: tag.start()]}")

    if not _REGISTRY.fullmatch(registry):
        advice = "write it like registry.example/team, or docker.io/USER for Docker Hub"
        raise Refused(what, "it is not HOST[:PORT][/PATH]", advice)

    if host in DOCKER_HUB_HOSTS and registry.count("/") != 1:
        cause = "repositories on Docker Hub are directly below a user or an organisation"
        raise Refused(what, cause, "write docker.io/USER")

    return registry
