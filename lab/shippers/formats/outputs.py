"""Names an output that does not write to Kafka, for messages."""

import re
from collections.abc import Mapping
from typing import Any

from lab.shippers.formats.text import Text, strings, where

_ADDRESS_KEYS = ("host", "hosts", "logs_endpoint", "endpoint", "endpoints", "url", "uri", "address", "target", "server")


def other_output(kind: Text, settings: Mapping[str, Any]) -> Text:
    """Return an output's kind with its first host, as the config writes it. Variables stay, because their values may be secrets."""
    address = next((text for key in _ADDRESS_KEYS for text in strings(settings.get(key)) if host_of(text)), "")
    return Text(f"{kind} to {host_of(address)}" if address else kind, where(kind))


def host_of(address: str) -> str:
    """Return the host and the port of an address, without the login and the path, which may have a token."""
    return re.split(r"[/?,]", re.sub(r"^.*@|^\s*[\w+.-]+://", "", address.strip("\"' "), count=1, flags=re.DOTALL))[0].strip()[:100]
