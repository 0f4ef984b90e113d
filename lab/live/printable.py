"""Makes foreign text safe for a terminal, so that it cannot move the cursor or change colours."""

import re

_CONTROL_CHARACTERS = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""This matches control characters except tab and newline, bidirectional overrides, and lone surrogates."""


def escape_control_characters(text: str) -> str:
    r"""Escape control characters, such as `\x1b[31m` for red."""
    return _CONTROL_CHARACTERS.sub(lambda match: ascii(match[0])[1:-1], text)
