"""Reads Kubernetes objects from files or from standard input."""

import base64
import functools
import os
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import InputKind, Object
from lab.logs.formats.text import TextFile, decode, listed, section, yaml_documents
from lab.logs.inputs import overlay
from lab.logs.inputs.draft import Draft, dns_label, identity, title
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.shapes import check_shape

INPUT_BYTES_MAX = 8_000_000
"""The output of `kubectl get` for a DaemonSet with 500 pods is about this large."""
RENDER_TIMEOUT_S = 120.0
"""Helm and kustomize need about a second, unless they download a chart or a base."""
KUSTOMIZATION_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
YAML_SUFFIXES = (".yaml", ".yml", ".json")
_OBJECT_START = re.compile(r"(?m)^(?:- )?apiVersion:|\A\s*\{\s*\"(?:apiVersion|kind)\"|^ {1,4}\"apiVersion\":|^\{ ?(?:apiVersion|kind):")


def read_text_file(path: Path, label: str, bytes_max: int = INPUT_BYTES_MAX) -> TextFile:
    """Read a user's file, which may also be a pipe."""
    try:
        return _text_file(_read_pipe(path.absolute()) if path.is_fifo() else _read_bytes(path), label, bytes_max)
    except OSError as error:
        raise Refused(f"read {label}", error.strerror or str(error), "correct the path") from None


def _read_bytes(path: Path) -> bytes:
    return overlay.read_bytes(path, INPUT_BYTES_MAX + 1)


_read_pipe = functools.cache(_read_bytes)


@functools.cache
def read_standard_input() -> TextFile:
    """Read standard input. The result is kept, because a command may load its input more than once."""
    if sys.stdin is None or sys.stdin.isatty():
        raise Refused("read standard input", "nothing is piped into it", "helm template NAME CHART | lab shipper test -")
    return _text_file(sys.stdin.buffer.read(INPUT_BYTES_MAX + 1), "standard input", INPUT_BYTES_MAX)


def _text_file(raw: bytes, label: str, bytes_max: int) -> TextFile:
    if len(raw) > bytes_max:
        raise Refused(f"read {label}", f"it has more than {bytes_max:,} bytes", "give only the shipper's own files")
    if raw.startswith(b"\0GITCRYPT"):
        raise Refused(f"read {label}", "git-crypt has encrypted it", "git-crypt unlock")
    return TextFile("", label, decode(raw, label))


def has_objects(file: TextFile) -> bool:
    """Return whether a file looks like manifests."""
    return bool(_OBJECT_START.search(file.text))


def shown_path(path: Path) -> str:
    """Return a path for messages: relative if it is below the current folder."""
    absolute = Path(os.path.normpath(path.absolute()))
    return str(absolute.relative_to(Path.cwd()) if absolute.is_relative_to(Path.cwd()) else absolute)


def kustomization_file(folder: Path) -> Path | None:
    """Return the kustomization in a folder, if it has one."""
    return next((folder / name for name in KUSTOMIZATION_NAMES if exists(folder / name)), None)


def without_pull_messages(text: str) -> str:
    """Blank the lines that some versions of Helm print before the objects of a chart from an OCI registry."""
    return re.sub(r"(?m)^(?:Pulled: \S+|Digest: sha256:\w+)$", "", text)


def objects_in(file: TextFile) -> list[Object]:
    """Return the mappings in a file of manifests as they are written, with their empty fields."""
    return [item for item in _items(_documents(file)) if isinstance(item, dict)]


def _documents(file: TextFile) -> list[Any]:
    return yaml_documents(TextFile(file.path, file.label, without_pull_messages(file.text)))


def draft_of_files(files: Sequence[TextFile], label: str, kind: InputKind = "manifests") -> Draft:
    """Return the objects of these files, named after their DaemonSet. A later object replaces one of the same name, as with kubectl."""
    draft = Draft(label, "shipper", kind, [], [file.text.encode() for file in files])
    found: dict[tuple[str, str, str], Object] = {}
    for file in files:
        for number, item in enumerate(_items(_without_nulls(_documents(file))), 1):
            if isinstance(item, dict) and "sops" in item and item.get("kind") == "Secret":
                for key in ("data", "stringData", "sops"):
                    item.pop(key, None)
                draft.left_out.append(f"The values of a Secret in {file.label} are left out, because SOPS has encrypted them.")
            if "generateName" in (metadata := section(item, "metadata")):
                metadata.setdefault("name", str(metadata["generateName"]).rstrip("-"))
            check_shape(item, f"{file.label}, object {number}")
            if identity(item) in found:
                draft.left_out.append(f"An earlier {title(item)} is left out, because the one in {file.label} replaces it.")
            found[identity(item)] = _with_text_values(item) if item["kind"] == "Secret" else item
    draft.objects = list(found.values())
    if not draft.objects:
        raise Refused(f"read {label}", "it has no Kubernetes objects", "give manifests, a chart or a config file")
    draft.name = next((dns_label(item["metadata"]["name"]) for item in draft.objects if item["kind"] == "DaemonSet"), draft.name)
    return draft


def _items(documents: list[Any]) -> Iterator[Any]:
    for document in documents:
        if isinstance(document, list):
            yield from _items(document)
        elif isinstance(document, dict) and str(document.get("kind")).endswith("List"):
            yield from _items(listed(document.get("items")))
        else:
            yield document


def _without_nulls(value: Any) -> Any:
    """Remove empty fields, which templates often leave and Kubernetes ignores."""
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value if item is not None] if isinstance(value, list) else value


def _with_text_values(secret: Object) -> Object:
    texts, binary = {}, {}
    for key, encoded in secret.get("data", {}).items():
        try:
            texts[key] = base64.b64decode("".join(encoded.split()), validate=True).decode()
        except UnicodeDecodeError:
            binary[key] = encoded
        except ValueError:  # It is a placeholder that a deployment tool fills in, so the key counts as missing.
            continue
    return secret | {"data": binary, "stringData": texts | secret.get("stringData", {})}


def with_encoded_values(secret: Object) -> Object:
    """Return a Secret with all values in `data`, as the API server stores it."""
    encoded = {key: base64.b64encode(text.encode()).decode() for key, text in secret.get("stringData", {}).items()}
    return {key: value for key, value in secret.items() if key != "stringData"} | {"data": secret.get("data", {}) | encoded}
