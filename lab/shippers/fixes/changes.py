"""Reads the exact text of the user's files, and renders an input as if changes to them were written."""

import codecs
import itertools
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Self

from lab.logs.deployment import ShipperInput
from lab.logs.inputs.detect import is_plain_chart, read_input
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.overlay import overlaid
from lab.logs.inputs.wrappers.renderer import FindProgram

Changes = dict[Path, str]
"""This has the new text of each changed or new file, with its byte order mark and its line ends."""
Accepts = Callable[[Changes], list[str]]
"""This renders the input with the changes, and returns a sentence for each difference from the intended result."""
_ENCODING_BY_MARK = {
    codecs.BOM_UTF32_LE: "utf-32-le",  # It starts like the mark of UTF-16, so it comes first.
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
    codecs.BOM_UTF8: "utf-8",
}


class NotExpressible(Exception):
    """The user's files cannot express an edit. `reason` is a clause that can follow "because", and has no secret."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason

    @classmethod
    def of_differences(cls, found: list[str]) -> Self:
        """Return the error for changes that the check has rejected with these sentences."""
        return cls(f"the edited files do not give the intended objects ({' '.join(found[:3]).removesuffix('.')})")


def encoding_of(raw: bytes) -> str:
    """Return the encoding in which a file's byte order mark is a part of its text."""
    return next((name for mark, name in _ENCODING_BY_MARK.items() if raw.startswith(mark)), json.detect_encoding(raw))


def read_exact(path: Path) -> str:
    """Return a file's text with its line ends, and with its byte order mark as U+FEFF.

    Raises:
        NotExpressible: it is a pipe, or no readable text file.
    """
    if not path.is_file():
        raise NotExpressible(f"{path} is not a regular file")
    try:
        raw = path.read_bytes()
        return raw.decode(encoding_of(raw))
    except (OSError, UnicodeDecodeError):
        raise NotExpressible(f"{path} cannot be read as text") from None


def encoded(path: Path, text: str) -> bytes:
    """Return a file's new text in the encoding that the file has, or in UTF-8 for a new file."""
    return text.encode(encoding_of(path.read_bytes()) if path.is_file() else "utf-8")


def unused_path(stem: str, suffix: str = "") -> Path:
    """Return a path in the current folder that does not exist yet."""
    names = itertools.chain([stem + suffix], (f"{stem}-{number}{suffix}" for number in itertools.count(2)))
    return next(Path.cwd() / name for name in names if not os.path.lexists(name))


def new_values_files(source: ShipperInput, changes: Changes) -> list[Path]:
    """Return the new files that the user must give to Helm. A wrapper has none, because it names its values files itself."""
    return [path for path in changes if not path.exists()] if is_plain_chart(source) else []


def render_with(source: ShipperInput, changes: Changes, *, helm: FindProgram, kubectl: FindProgram) -> Draft:
    """Return the objects that an input would have if the changes were written. No file of the user is changed.

    For a chart without a wrapper, each new file is a further values file after the user's own. The program helmfile, which fills in
    the templates of a helmfile, does not see the changes.

    Raises:
        Refused: the changed input cannot be read or rendered.
    """
    further = [str(path) for path in new_values_files(source, changes)]
    with overlaid({path: encoded(path, text) for path, text in changes.items()}):
        return read_input(source.model_copy(update={"values": [*source.values, *further]}), helm, kubectl)
