"""Reads the credentials with which the nodes of an existing cluster pull the lab's images.

The user's file is in the format of Docker's config.json, and may have passwords for many
registries. Only those for the lab's registry are copied to the cluster.
"""

import base64
import json
import re
from collections.abc import Mapping
from pathlib import Path

from lab.core.errors import Refused
from lab.core.image_names import DOCKER_HUB_HOSTS

_HOST_WITH_API_VERSION = re.compile(r"^((?:https?://)?[^/]+)/v[12](?=/|$)")


def read_pull_secret(file: Path, registry: str) -> str:
    """Return the content of a pull secret, with only the file's credentials for this registry.

    The file may also be a Secret of the type dockerconfigjson, as `kubectl get -o json` prints it.

    Raises:
        Refused: the file cannot be read, or has no password for the registry.
    """
    host, _, _ = registry.partition("/")
    example = {"auths": {host: {"username": "USER", "password": "PASSWORD"}}}
    advice = f"write a file with {json.dumps(example)}"

    try:
        config = json.loads(file.read_bytes())
        if config.get("kind") == "Secret":
            config = json.loads(base64.b64decode(config["data"][".dockerconfigjson"]))
        entries = config.get("auths", {})
        matching = {key: entry for key, entry in entries.items() if _applies_to(key, registry)}
        usable = {key: entry for key, entry in matching.items() if _has_password(entry)}
    except OSError as error:
        cause = error.strerror or str(error)
        raise Refused(f"read the pull secret {file}", cause, advice) from error
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        cause = "it is not JSON in the format of Docker's config.json"
        raise Refused(f"read the pull secret {file}", cause, advice) from error

    if usable:
        return json.dumps({"auths": usable})

    if any("identitytoken" in entry for entry in matching.values()):
        cause = f"it has only an identity token for {registry}, but nodes need a password"
    else:
        cause = f"it has no password for {registry}; a keychain or credential helper may have it"
    raise Refused(f"use the pull secret {file}", cause, advice)


def _applies_to(key: str, registry: str) -> bool:
    """Return whether the kubelet would use the entry with this key for an image in the registry."""
    key_parts = _split_address(key)
    registry_parts = _split_address(registry)
    # Either address may have the longer path.
    return key_parts[: len(registry_parts)] == registry_parts[: len(key_parts)]


def _split_address(address: str) -> list[str]:
    """Turn "https://Example.com/v2/team/" into `["example.com", "team"]`, as the kubelet does."""
    without_version = _HOST_WITH_API_VERSION.sub(r"\1", address)
    without_scheme = without_version.split("://")[-1]
    host, *path = without_scheme.rstrip("/").split("/")

    if host in DOCKER_HUB_HOSTS:
        return [DOCKER_HUB_HOSTS[0], *path]
    return [host.lower(), *path]


def _has_password(entry: Mapping[str, str]) -> bool:
    encoded = entry.get("auth")
    if not encoded:
        return bool(entry.get("password"))

    # `auth` is "user:password" in base64, which the kubelet also accepts without padding.
    _, _, password = base64.b64decode(f"{encoded}==").partition(b":")
    return bool(password)
