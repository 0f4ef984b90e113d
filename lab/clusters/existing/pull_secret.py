"""Extracts the credentials for one registry from a file like Docker's config.json."""

import base64
import json
import re
from collections.abc import Mapping
from pathlib import Path

from lab.core.errors import Refused
from lab.core.image_names import DOCKER_HUB_HOSTS


def read_pull_secret(file: Path, registry: str) -> str:
    """Return the content of a pull secret with the file's credentials for this registry, and with no others.

    The file may also be a Kubernetes Secret of the type dockerconfigjson, as `kubectl get secret --output=json` prints it.

    Raises:
        Refused: the file cannot be read, or has no password for the registry.
    """
    advice = f"write a file with {json.dumps({'auths': {registry.partition('/')[0]: {'username': 'USER', 'password': 'PASSWORD'}}})}"
    try:
        config = json.loads(file.read_bytes())
        if config.get("kind") == "Secret":
            config = json.loads(base64.b64decode(config["data"][".dockerconfigjson"]))
        matching = {key: entry for key, entry in config.get("auths", {}).items() if _matches_registry(key, registry)}
        usable = {key: entry for key, entry in matching.items() if _has_password(entry)}
    except OSError as error:
        raise Refused(f"read the pull secret {file}", error.strerror or str(error), advice) from error
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise Refused(f"read the pull secret {file}", "it is not JSON in the format of Docker's config.json", advice) from error
    if usable:
        return json.dumps({"auths": usable})
    if any("identitytoken" in entry for entry in matching.values()):
        raise Refused(f"use the pull secret {file}", f"it has only an identity token for {registry}, but nodes need a password", advice)
    raise Refused(f"use the pull secret {file}", f"it has no password for {registry}; a keychain or credential helper may have it", advice)


def _matches_registry(key: str, registry: str) -> bool:
    """Return whether the kubelet would use this entry for an image below the registry's path."""
    entry, wanted = _split_address(key), _split_address(registry)
    return entry[: len(wanted)] == wanted[: len(entry)]


def _split_address(address: str) -> list[str]:
    """Split an address into its host and the parts of its path. Like the kubelet, this ignores the scheme and the API version."""
    host, *path = re.sub(r"^((?:https?://)?[^/]+)/v[12](?=/|$)", r"\1", address).split("://")[-1].rstrip("/").split("/")
    return [DOCKER_HUB_HOSTS[0] if host in DOCKER_HUB_HOSTS else host.lower(), *path]


def _has_password(entry: Mapping[str, str]) -> bool:
    if auth := entry.get("auth"):
        return bool(base64.b64decode(f"{auth}==").partition(b":")[2])  # The kubelet also accepts base64 without padding.
    return bool(entry.get("password"))
