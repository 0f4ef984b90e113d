"""Reads the user's files exactly, and renders an input with new texts for some of them.

A patch must keep every byte that it does not mean to change, so files are read with their byte
order mark and line ends. To check a patch, the input is rendered as if it had been written. If no
change of the files passes that check, the caller raises `NotExpressible`.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Self

from lab.core.text import decode
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.detect import is_plain_chart, read_input
from lab.deployments.inputs.sources.overlay import overlaid
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.experiments.shipper import ShipperInput

Changes = dict[Path, str]
"""This holds the new text of each changed or new file, before anything is written."""

FindDifferences = Callable[[Changes], list[str]]
"""This renders the input with changes, and describes each difference from the intended result."""


class NotExpressible(Exception):
    """Says that the user's files cannot express an edit, so the caller should try another place.

    `reason` is a clause that can follow "because". It has no secret.
    """

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason

    @classmethod
    def of_differences(cls, differences: list[str]) -> Self:
        examples = " ".join(differences[:3]).removesuffix(".")
        return cls(f"the edited files do not give the intended objects ({examples})")


def read_exact(path: Path) -> str:
    """Return a file's text with its line ends, and with its byte order mark as U+FEFF.

    Raises:
        NotExpressible: the path is a pipe, or is no readable text file.
    """
    if not path.is_file():
        raise NotExpressible(f"{path} is not a regular file")
    try:
        content = decode(path.read_bytes())
    except (OSError, UnicodeDecodeError):
        raise NotExpressible(f"{path} cannot be read as text") from None
    return content.mark + content.text


def encode_for(path: Path, text: str) -> bytes:
    """Return a file's new text in the encoding that the file has, or in UTF-8 for a new file."""
    encoding = decode(path.read_bytes()).encoding if path.is_file() else "utf-8"
    return text.encode(encoding)


def unused_path(stem: str, suffix: str = "") -> Path:
    """Return a path in the current folder that does not exist yet, such as `stem-2.yaml`."""
    name = stem + suffix
    number = 1
    while os.path.lexists(name):
        number += 1
        name = f"{stem}-{number}{suffix}"
    return Path.cwd() / name


def new_values_files(source: ShipperInput, changes: Changes) -> list[Path]:
    """Return the new files that the user must give to Helm."""
    if not is_plain_chart(source):  # A wrapper, such as a HelmRelease, names its files itself.
        return []
    return [path for path in changes if not path.exists()]


def render_with(
    source: ShipperInput, changes: Changes, *, helm: FindProgram, kubectl: FindProgram
) -> Draft:
    """Return the objects that an input would have after the changes, without writing any file.

    For a chart without a wrapper, each new file is a further values file after the user's own. The
    program helmfile, which fills in the templates of a helmfile, reads from disk, so an edit of a
    file that only it reads has no effect here.

    Raises:
        Refused: the changed input cannot be read or rendered.
    """
    values = [*source.values, *map(str, new_values_files(source, changes))]
    contents = {path: encode_for(path, text) for path, text in changes.items()}
    with overlaid(contents):
        return read_input(source.model_copy(update={"values": values}), helm, kubectl)
