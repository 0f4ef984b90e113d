"""Queries a container registry. Where possible the engine asks, so that its mirrors, proxies and logins apply."""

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

_LOGIN_REQUIRED = re.compile("toomanyrequests|unauthorized|authentication required|no basic auth", re.IGNORECASE)
"""Registries answer anonymous users with these words (docs.docker.com/docker-hub/usage). "denied" is not among them, because Docker Hub
also uses it for a missing image."""
_NOT_FOUND = re.compile("manifest unknown|name unknown|not found|denied|invalid reference|must be lowercase", re.IGNORECASE)
_MANIFEST_TYPES = (
    "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, "
    "application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json"
)


@dataclass(frozen=True, slots=True)
class Answer:
    """Holds what a registry says about an image. Unless it is found, `cause` has a clause for the user."""

    outcome: Literal["found", "missing", "login", "other architecture", "no answer"]
    cause: str = ""


def look_up(image: str, architecture: str, timeout_s: float, *, through_engine: bool) -> Answer:
    """Ask a registry whether it has the image for linux on this architecture. Without the engine, the request is anonymous."""
    try:
        platforms = _platforms_from_engine(image, timeout_s) if through_engine else _platforms_from_registry(image, timeout_s)
    except (requests.ConnectionError, requests.Timeout):
        return Answer("no answer", f"no connection to {split_image_name(image)[0]} within {timeout_s:.0f} s")
    except (DockerException, requests.RequestException) as error:
        cause = " ".join(str(getattr(error, "explanation", None) or error).split())
        if _NOT_FOUND.search(cause) and "no such host" not in cause:
            return Answer("missing", f"its registry does not offer it: {cause}")
        return Answer("login", f"its registry wants a login: {cause}") if needs_login(cause) else Answer("no answer", cause)
    offered = sorted({platform["architecture"] for platform in platforms if platform.get("os") == "linux"})
    if offered and architecture not in offered:
        return Answer("other architecture", f"its registry has it only for {', '.join(offered)}, not for {architecture}")
    return Answer("found")


def _platforms_from_engine(image: str, timeout_s: float) -> list[dict[str, Any]]:
    with closing(docker.DockerClient(address().unencrypted_host, timeout=timeout_s)) as client:  # type: ignore[arg-type]  # the stubs require int
        return list(client.images.get_registry_data(image).attrs.get("Platforms") or [])


def _platforms_from_registry(image: str, timeout_s: float) -> list[dict[str, Any]]:
    """Read the image's manifest (OCI distribution specification). Only a manifest for several platforms names them."""
    host, repository, version = split_image_name(image)
    scheme = "http" if host.partition(":")[0] in ("localhost", "127.0.0.1") else "https"  # Docker has the same exception.
    url = f"{scheme}://{'registry-1.docker.io' if host == 'docker.io' else host}/v2/{repository}/manifests/{version}"
    headers = {"Accept": _MANIFEST_TYPES}
    response = requests.get(url, headers=headers, timeout=timeout_s)
    challenge = dict(re.findall(r'(\w+)="([^"]*)"', response.headers.get("WWW-Authenticate", "")))
    if response.status_code == HTTPStatus.UNAUTHORIZED and "service" in challenge and "realm" in challenge:
        grant = requests.get(challenge.pop("realm"), params=challenge, timeout=timeout_s)
        if grant.ok:
            token = grant.json().get("token") or grant.json().get("access_token")
            response = requests.get(url, headers={**headers, "Authorization": f"Bearer {token}"}, timeout=timeout_s)
    if not response.ok:
        words = {401: "unauthorized", 404: "not found", 429: "toomanyrequests"}
        raise requests.HTTPError(words.get(response.status_code, f"status {response.status_code}"))
    return [entry.get("platform", {}) for entry in response.json().get("manifests", [])]


def why_image_unavailable(image: str, timeout_s: float) -> str | None:
    """Return the engine's error message if it cannot find this image in its registry in time, or None if it can.

    Args:
        image: `name:tag` or `host:port/name:tag`; nothing is pulled.
        timeout_s: seconds to wait; a firewall that drops packets never answers.
    """
    try:
        _platforms_from_engine(image, timeout_s)
    except (DockerException, requests.RequestException) as error:
        return str(getattr(error, "explanation", None) or error)
    return None


def needs_login(refusal: str) -> bool:
    """Return whether `docker login` would fix this error."""
    return bool(_LOGIN_REQUIRED.search(refusal))
