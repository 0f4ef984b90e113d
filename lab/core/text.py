"""Reads the text of a user's file in any Unicode encoding."""

import json

from lab.core.errors import Refused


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
