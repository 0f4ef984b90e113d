"""Names an output by its type and its host, for messages."""

import re
from collections.abc import Mapping
from typing import Any

from lab.logs.formats.text import Text, strings, where

_ADDRESS_KEYS = ("host", "hosts", "logs_endpoint", "endpoint", "endpoints", "url", "uri", "address", "target", "server", "hec_host")


def output_title(kind: Text, settings: Mapping[str, Any]) -> Text:
    """Return an output's type with its first host, as the config writes it. Variables stay, because their values may be secrets."""
    host = first_host(settings)
    return Text(f"{kind} to {host}" if host else kind, where(kind))


def first_host(settings: Mapping[str, Any]) -> str:
    """Return the first host and port in an output's settings, or an empty text."""
    return next((host for key in _ADDRESS_KEYS for text in strings(settings.get(key)) if (host := host_of(text))), "")


def host_of(address: str) -> str:
    """Return the host and the port of an address, without the login and the path, which may have a token."""
    return re.split(r"[/?,]", re.sub(r"^.*@|^\s*[\w+.-]+://", "", address.strip("\"' "), count=1, flags=re.DOTALL))[0].strip()[:100]
