"""Decodes the files that users write or save again, whichever editor or system they use.

Such a file is UTF-8, unless its byte order mark says that it is UTF-16.
"""

from typing import NamedTuple

import webencodings

from lab.core.errors import Refused

BYTE_ORDER_MARK = "\ufeff"


class Decoded(NamedTuple):
    """Holds a file's content, which is `(mark + text).encode(encoding)`.

    `mark` is `BYTE_ORDER_MARK` if the file begins with one, and otherwise empty.
    """

    text: str
    encoding: str
    mark: str


def decode(raw: bytes, errors: str = "strict") -> Decoded:
    """Decode a file, and keep its line ends. `errors` is as for `bytes.decode`."""
    text, encoding = webencodings.decode(raw, webencodings.UTF8, errors)
    has_mark = raw.startswith(BYTE_ORDER_MARK.encode(encoding.name))
    return Decoded(text, encoding.name, BYTE_ORDER_MARK if has_mark else "")


def decode_unicode(raw: bytes, what: str, advice: str) -> str:
    """Return the text of a file, without a byte order mark and with Unix line ends.

    Raises:
        Refused: the content is not Unicode text. The error names the action `what`, such as
            "read the experiment mine.yaml", and suggests `advice`.
    """
    try:
        text = decode(raw).text
    except UnicodeDecodeError as error:
        line_number = error.object[: error.start].count(b"\n") + 1
        raise Refused(what, f"line {line_number} is not UTF-8 text", advice) from None

    if "\0" in text:  # For example, the file is binary, or UTF-16 without a mark.
        raise Refused(what, "it is not a text file in UTF-8", advice)
    return text.replace("\r\n", "\n").replace("\r", "\n")
