"""Writes changed files as a diff, in two forms.

The diff for `git apply` is exact to the byte, so its context lines may have the user's secrets. The
diff for reports hides them, and is only for reading.
"""

import difflib
import io
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.credentials import credentials_in_tree, inline_credentials
from lab.core.errors import Refused
from lab.core.redaction import UNIQUE_LENGTH_MIN, redact
from lab.core.trees import strings
from lab.deployments.formats.text import TextFile, decode, section
from lab.deployments.inputs.sources.manifests import objects_in
from lab.deployments.inputs.sources.overlay import exists

_USUAL_NAME = re.compile(r"[\w./+@=,-]+", re.ASCII)
_BYTE_TO_ESCAPE = re.compile(rb'[^ -~]|["\\]')  # All but printable ASCII, and `"` and `\`.


@dataclass(frozen=True, slots=True)
class ChangedFile:
    """Holds a file's content before and after a patch.

    `path` is absolute and has no links. `old` is None for a new file.
    """

    path: Path
    old: bytes | None = field(repr=False)
    new: bytes = field(repr=False)

    @property
    def old_text(self) -> str:
        return decode(self.old or b"", str(self.path))

    @property
    def new_text(self) -> str:
        return decode(self.new, str(self.path))


def folder_to_apply_in(files: Sequence[ChangedFile]) -> Path:
    """Return the files' git repository, or else the current folder if it contains them all.

    The last resort is their common parent.
    """
    current = Path.cwd()
    parents = [file.path.parent for file in files]
    common = Path(os.path.commonpath(parents or [current]))

    for folder in (common, *common.parents):
        if exists(folder / ".git"):
            return folder
    return current if common.is_relative_to(current) else common


def git_diff(files: Sequence[ChangedFile], folder: Path) -> bytes:
    """Return the exact diff, with paths relative to the folder."""
    parts = []
    for file in files:
        parts.append(_header(file, folder, is_for_git=True).encode())
        parts += _hunk_lines(file.old or b"", file.new)
    return b"".join(parts)


def readable_diff(files: Sequence[ChangedFile], folder: Path, secrets: Iterable[str]) -> str:
    """Return the diff with `***` for these secrets, and for any credential in the files."""
    hidden = _texts_to_hide(files, secrets)
    parts = []
    for file in files:
        parts.append(_header(file, folder, is_for_git=False))
        lines = _hunk_lines(file.old_text.encode(), file.new_text.encode())
        parts += [_redact_line(line.decode(), hidden) for line in lines]
    return "".join(parts)


def _texts_to_hide(files: Sequence[ChangedFile], known_secrets: Iterable[str]) -> set[str]:
    secrets = set(known_secrets)
    for file in files:
        secrets |= _secrets_in(file.old_text) | _secrets_in(file.new_text)

    # A diff may show only some lines of a secret, and a YAML block indents them. A short line,
    # such as `end`, is syntax.
    lines = {line.strip() for secret in secrets for line in secret.splitlines()}
    return secrets | {line for line in lines if len(line) >= UNIQUE_LENGTH_MIN}


def _redact_line(line: str, secrets: set[str]) -> str:
    """Hide secrets in a line of a hunk, but not in its sign or in the diff's own lines."""
    if line.startswith(("@", "\\")):
        return line
    sign = line[0]
    content = line[1:].removesuffix("\n")
    return f"{sign}{redact(content, secrets)}\n"


def _secrets_in(text: str) -> set[str]:
    """Return the credentials in a file, also those that are not the shipper's."""
    secrets = set(inline_credentials(text))
    with suppress(Refused):  # A classic config is not YAML.
        objects = objects_in(TextFile(path="", label="", text=text))
        secrets.update(credentials_in_tree(objects))
        secret_objects = [item for item in objects if item.get("kind") == "Secret"]
        for item in secret_objects:
            values = strings([section(item, "data"), section(item, "stringData")])
            secrets.update(value.strip() for value in values)
    return secrets


def _header(file: ChangedFile, folder: Path, *, is_for_git: bool) -> str:
    name = file.path.relative_to(folder).as_posix()
    old_name = f"a/{name}"
    new_name = f"b/{name}"
    if is_for_git or not name.isprintable():
        old_name = _quote_like_git(old_name)
        new_name = _quote_like_git(new_name)

    first_line = f"diff --git {old_name} {new_name}\n"
    if file.old is None:
        return f"{first_line}new file mode 100644\n--- /dev/null\n+++ {new_name}\n"
    return f"{first_line}--- {old_name}\n+++ {new_name}\n"


def _quote_like_git(name: str) -> str:
    r"""Quote an unusual name, with octal escapes: `a/é.yaml` becomes `"a/\303\251.yaml"`."""
    if _USUAL_NAME.fullmatch(name):
        return name
    escaped = _BYTE_TO_ESCAPE.sub(lambda byte: b"\\%03o" % ord(byte[0]), os.fsencode(name))
    return f'"{escaped.decode()}"'


def _hunk_lines(old: bytes, new: bytes) -> Iterator[bytes]:
    # Git ends a line only at a line feed, unlike `splitlines`.
    old_lines = io.BytesIO(old).readlines()
    new_lines = io.BytesIO(new).readlines()
    lines = list(difflib.diff_bytes(difflib.unified_diff, old_lines, new_lines))

    for line in lines[2:]:  # The first two lines would name the files.
        if line.endswith(b"\n"):
            yield line
        else:
            yield line + b"\n"
            yield b"\\ No newline at end of file\n"
