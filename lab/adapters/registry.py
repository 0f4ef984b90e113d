"""Queries a container registry through the engine, so that the engine's mirrors and proxies apply."""

import re
from contextlib import closing

import docker
import requests
from docker.errors import DockerException

from lab.adapters.engine_address import address

_LOGIN_REQUIRED = re.compile("toomanyrequests|unauthorized|authentication required|no basic auth", re.IGNORECASE)
"""Registries answer anonymous users with these words (docs.docker.com/docker-hub/usage). "denied" is not among them, because Docker Hub
also uses it for a missing image."""


def lookup_error(image: str, timeout_s: float) -> str | None:
    """Return the engine's error message if it cannot find this image in its registry in time, or None if it can.

    Args:
        image: `name:tag` or `host:port/name:tag`; nothing is pulled.
        timeout_s: seconds to wait; a firewall that drops packets never answers.
    """
    try:
        with closing(docker.DockerClient(address().unencrypted_host, timeout=timeout_s)) as client:  # type: ignore[arg-type]  # the stubs require int
            client.images.get_registry_data(image)
    except (DockerException, requests.RequestException) as error:
        return str(getattr(error, "explanation", None) or error)[:300]
    return None


def needs_login(refusal: str) -> bool:
    """Return whether `docker login` would fix this error."""
    return bool(_LOGIN_REQUIRED.search(refusal))
