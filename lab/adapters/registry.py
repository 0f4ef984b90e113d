"""Asks a container registry whether it has an image, without pulling the image.

Where possible, the container engine asks, so that its mirrors, proxies and logins apply. Without an
engine, the lab sends an anonymous request itself. Either way, only the words of an error tell a
missing image from a missing login.
"""

import re
from contextlib import closing
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Literal

import docker
import requests
from docker.errors import DockerException

from lab.adapters.engine_address import address
from lab.core.image_names import split_image_name

Platform = dict[str, Any]
"""An image runs on one or more platforms, such as {"os": "linux", "architecture": "arm64"}."""

_LOGIN_REQUIRED_PATTERN = re.compile(
    "toomanyrequests|unauthorized|authentication required|no basic auth", re.IGNORECASE
)
"""Registries answer anonymous users with these words (docs.docker.com/docker-hub/usage). "denied"
is not among them, because Docker Hub also uses it for a missing image."""
_NOT_FOUND_PATTERN = re.compile(
    "manifest unknown|name unknown|not found|denied|invalid reference|must be lowercase",
    re.IGNORECASE,
)
_ERROR_WORDS_BY_STATUS = {401: "unauthorized", 404: "not found", 429: "toomanyrequests"}
"""The lab's own requests fail with these words, so that the two patterns apply to them too."""

_MANIFEST_TYPES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)


@dataclass(frozen=True, slots=True)
class Answer:
    """Holds what a registry says about an image. Unless it is found, `cause` tells the user why."""

    outcome: Literal["found", "missing", "login", "other architecture", "no answer"]
    cause: str = ""


def look_up(image: str, architecture: str, timeout_s: float, *, through_engine: bool) -> Answer:
    """Ask a registry whether it has the image for Linux on this architecture."""
    try:
        if through_engine:
            platforms = _platforms_from_engine(image, timeout_s)
        else:
            platforms = _platforms_from_registry(image, timeout_s)
    except (requests.ConnectionError, requests.Timeout):
        host, _, _ = split_image_name(image)
        return Answer("no answer", f"no connection to {host} within {timeout_s:.0f} s")
    except (DockerException, requests.RequestException) as error:
        return _classify_error(error)

    # An image that names no platform counts as found.
    linux_platforms = [platform for platform in platforms if platform.get("os") == "linux"]
    architectures = sorted({platform["architecture"] for platform in linux_platforms})
    if architectures and architecture not in architectures:
        cause = f"its registry has it only for {', '.join(architectures)}, not for {architecture}"
        return Answer("other architecture", cause)
    return Answer("found")


def why_image_unavailable(image: str, timeout_s: float) -> str | None:
    """Return the engine's error if it cannot find this image in its registry, or else None.

    Args:
        image: `name:tag` or `host:port/name:tag`.
        timeout_s: how long to wait, since a firewall that drops packets never answers.
    """
    try:
        _platforms_from_engine(image, timeout_s)
    except (DockerException, requests.RequestException) as error:
        return _error_message(error)
    return None


def needs_login(refusal: str) -> bool:
    """Return whether `docker login` would fix the error with this message."""
    return bool(_LOGIN_REQUIRED_PATTERN.search(refusal))


def _classify_error(error: Exception) -> Answer:
    message = " ".join(_error_message(error).split())
    if _NOT_FOUND_PATTERN.search(message) and "no such host" not in message:
        return Answer("missing", f"its registry does not offer it: {message}")
    if needs_login(message):
        return Answer("login", f"its registry wants a login: {message}")
    return Answer("no answer", message)


def _error_message(error: Exception) -> str:
    """Return the engine's own words if the error has them, or else the whole error."""
    return str(getattr(error, "explanation", None) or error)


def _platforms_from_engine(image: str, timeout_s: float) -> list[Platform]:
    host = address().unencrypted_host
    # The type stubs allow only whole seconds.
    client = docker.DockerClient(host, timeout=timeout_s)  # type: ignore[arg-type]
    with closing(client):
        description = client.images.get_registry_data(image).attrs
    return list(description.get("Platforms") or [])


def _platforms_from_registry(image: str, timeout_s: float) -> list[Platform]:
    """Read the image's manifest, as the OCI distribution specification describes."""
    url = _manifest_url(image)
    headers = {"Accept": ", ".join(_MANIFEST_TYPES)}
    response = requests.get(url, headers=headers, timeout=timeout_s)

    if response.status_code == HTTPStatus.UNAUTHORIZED:
        authorization = _anonymous_authorization(response, timeout_s)
        if authorization:
            headers = {**headers, "Authorization": authorization}
            response = requests.get(url, headers=headers, timeout=timeout_s)

    if not response.ok:
        status = response.status_code
        raise requests.HTTPError(_ERROR_WORDS_BY_STATUS.get(status, f"status {status}"))

    # Only a manifest for several platforms names them.
    return [entry.get("platform", {}) for entry in response.json().get("manifests", [])]


def _manifest_url(image: str) -> str:
    host, repository, version = split_image_name(image)
    if host == "docker.io":
        host = "registry-1.docker.io"

    # Docker makes the same exception for a registry on this machine.
    is_local = host.partition(":")[0] in ("localhost", "127.0.0.1")
    scheme = "http" if is_local else "https"
    return f"{scheme}://{host}/v2/{repository}/manifests/{version}"


def _anonymous_authorization(refusal: requests.Response, timeout_s: float) -> str | None:
    """Get a token from the service that a 401 names, and return it as an Authorization header."""
    challenge_header = refusal.headers.get("WWW-Authenticate", "")
    challenge = dict(re.findall(r'(\w+)="([^"]*)"', challenge_header))
    if "service" not in challenge or "realm" not in challenge:
        return None

    token_url = challenge.pop("realm")
    response = requests.get(token_url, params=challenge, timeout=timeout_s)
    if not response.ok:
        return None

    grant = response.json()
    token = grant.get("token") or grant.get("access_token")
    return f"Bearer {token}"
