"""Reads what users write: the text of a file in any Unicode encoding, and a size with a unit."""

import json
import re

from lab.core.errors import Refused

_SIZE = re.compile(r"([0-9]{1,15}(?:\.[0-9]+)?) ?(?:([kmgt])(i?))?b?", re.IGNORECASE | re.ASCII)


def decode_unicode(raw: bytes, what: str, advice: str) -> str:
    """Return text in any Unicode encoding without its byte order mark, and with Unix line ends.

    Raises:
        Refused: it is not Unicode text. The message has `what` as the action, and `advice`.
    """
    try:
        text = raw.decode(json.detect_encoding(raw))
    except UnicodeDecodeError as error:
        line = raw[: error.start].count(b"\n") + 1
        raise Refused(what, f"line {line} is not UTF-8 text", advice) from None
    return text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def parse_size(text: str) -> float | None:
    """Return a number that may have a unit such as `M`, `MB` or `MiB`, or None if the text is no such number."""
    if not (match := _SIZE.fullmatch(text)):
        return None
    return float(match[1]) * float((1024 if match[3] else 1000) ** " kmgt".index((match[2] or " ").lower()))
