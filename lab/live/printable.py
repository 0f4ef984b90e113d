"""Makes text from other programs safe to print on a terminal.

Such text may contain escape sequences, which would move the cursor or change the colours.
"""

import re

from lab.core.formatting import NBSP

_CONTROL_CHARACTERS = re.compile(
    "["
    "\x00-\x08\x0b-\x1f\x7f-\x9f"  # Control characters, except tab and newline
    "\u202a-\u202e\u2066-\u2069"  # Overrides of the writing direction
    "\ud800-\udfff"  # Lone surrogates
    "]"
)


def escape_control_characters(text: str) -> str:
    r"""Replace each control character by its Python escape, such as `\x1b` for ESC."""
    return _CONTROL_CHARACTERS.sub(lambda match: ascii(match[0]).strip("'"), text)


def with_plain_spaces(text: str) -> str:
    """Replace the no-break spaces of a text that is already wrapped, so that grep finds `14 s`."""
    return text.replace(NBSP, " ")
