"""Writes changed files as a diff that `git apply` accepts, and as a text for reports."""

import contextlib
import difflib
import io
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.errors import Refused
from lab.logs.deployment import redact
from lab.logs.formats.text import TextFile, decode, section, strings
from lab.logs.inputs.credentials import SECRET_LENGTH_MIN, credentials_in_tree, inline_credentials
from lab.logs.inputs.manifests import objects_in
from lab.logs.inputs.overlay import exists


@dataclass(frozen=True, slots=True)
class ChangedFile:
    """Holds a file's content before and after a patch. `path` is absolute and has no links, and `old` is None for a new file."""

    path: Path
    old: bytes | None = field(repr=False)
    new: bytes = field(repr=False)


def apply_folder(files: Sequence[ChangedFile]) -> Path:
    """Return the root of the git repository that has all files, or else the current folder or the files' common parent."""
    here = Path.cwd()
    common = Path(os.path.commonpath([file.path.parent for file in files] or [here]))
    root = next((folder for folder in (common, *common.parents) if exists(folder / ".git")), None)
    return root or (here if common.is_relative_to(here) else common)


def git_diff(files: Sequence[ChangedFile], folder: Path) -> bytes:
    """Return the exact diff, with paths relative to the folder."""
    parts: list[bytes] = []
    for file in files:
        parts += [_header(file, folder, in_ascii=True).encode(), *_hunks(file.old or b"", file.new)]
    return b"".join(parts)


def readable_diff(files: Sequence[ChangedFile], folder: Path, secrets: Iterable[str]) -> str:
    """Return the diff with Unix line ends, and with `***` for these secrets and for the credentials that the files have."""
    texts = [[decode(content, str(file.path)) for content in (file.old or b"", file.new)] for file in files]
    hidden = {*secrets, *(secret for pair in texts for text in pair for secret in _secrets_in(text))}
    # A diff may show only some lines of a secret, and a YAML block indents them.
    hidden |= {line.strip() for secret in hidden for line in secret.splitlines() if len(line.strip()) >= SECRET_LENGTH_MIN}
    parts: list[str] = []
    for file, (old, new) in zip(files, texts, strict=True):
        lines = (line.decode() for line in _hunks(old.encode(), new.encode()))
        parts.append(_header(file, folder, in_ascii=False))
        parts += (line if line.startswith(("@", "\\")) else line[0] + redact(line[1:-1], hidden) + "\n" for line in lines)
    return "".join(parts)


def _secrets_in(text: str) -> set[str]:
    """Return the credentials in a file, also those of objects and values that are not the shipper's."""
    found = set(inline_credentials(text))
    with contextlib.suppress(Refused):  # A classic config is no YAML.
        items = objects_in(TextFile("", "", text))
        found |= set(credentials_in_tree(items))
        values = [section(item, key) for item in items if item.get("kind") == "Secret" for key in ("data", "stringData")]
        found |= {value for value in strings(values) if len(value.strip()) >= SECRET_LENGTH_MIN}
    return found


def _header(file: ChangedFile, folder: Path, *, in_ascii: bool) -> str:
    name = file.path.relative_to(folder).as_posix()
    old, new = (_quoted(f"{side}/{name}") if in_ascii or not name.isprintable() else f"{side}/{name}" for side in "ab")
    start = f"new file mode 100644\n--- {os.devnull}" if file.old is None else f"--- {old}"
    return f"diff --git {old} {new}\n{start}\n+++ {new}\n"


def _quoted(name: str) -> str:
    """Quote a name as git does, with octal escapes for its bytes."""
    if re.fullmatch(r"[\w./+@=,-]+", name, flags=re.ASCII):
        return name
    return '"' + re.sub(rb'[^ -~]|["\\]', lambda match: b"\\%03o" % match[0][0], os.fsencode(name)).decode() + '"'


def _hunks(old: bytes, new: bytes) -> Iterator[bytes]:
    # Git ends a line only at a line feed, unlike `splitlines`.
    lines = list(difflib.diff_bytes(difflib.unified_diff, io.BytesIO(old).readlines(), io.BytesIO(new).readlines()))
    for line in lines[2:]:
        yield from [line] if line.endswith(b"\n") else [line + b"\n", b"\\ No newline at end of file\n"]
