"""Decodes the files that users write, whichever editor or operating system saved them.

Such a file may be UTF-8, UTF-16 or UTF-32, and have any line ends. The parsers see only one form.
"""

import json

from lab.core.errors import Refused

_BYTE_ORDER_MARK = "\ufeff"


def decode_unicode(raw: bytes, what: str, advice: str) -> str:
    """Return the text of a file, without a byte order mark and with Unix line ends.

    Raises:
        Refused: the content is not Unicode text. The error names the action `what`, such as
            "read the experiment mine.yaml", and suggests `advice`.
    """
    # The detection looks only at byte order marks and zero bytes, so the text need not be JSON.
    encoding = json.detect_encoding(raw)
    try:
        text = raw.decode(encoding)
    except UnicodeDecodeError as error:
        line_number = raw[: error.start].count(b"\n") + 1
        raise Refused(what, f"line {line_number} is not UTF-8 text", advice) from None

    text = text.removeprefix(_BYTE_ORDER_MARK)
    return text.replace("\r\n", "\n").replace("\r", "\n")
