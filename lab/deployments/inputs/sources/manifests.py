"""Reads the user's files or standard input, and parses the Kubernetes objects in them.

`objects_in` returns the objects as they are written. `draft_of_files` also checks and normalises
them, so that later steps can rely on their fields. Files are read through `overlay`, so that
`lab shipper fix` can try a patch without writing it.
"""

import base64
import functools
import os
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from lab.core.errors import Command, Refused
from lab.deployments.deployment import InputKind
from lab.deployments.formats.text import TextFile, decode, listed, section
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.objects.draft import Draft, dns_label, identity, title
from lab.deployments.inputs.objects.shapes import check_shape
from lab.deployments.inputs.sources import overlay
from lab.logs.pod_specs import Object

INPUT_BYTES_MAX = 8_000_000
"""The output of `kubectl get` for a DaemonSet with 500 pods is about this large."""
RENDER_TIMEOUT_S = 120.0
"""Helm and kustomize need about a second, unless they download a chart or a base."""
KUSTOMIZATION_NAMES = ("kustomization.yaml", "kustomization.yml", "Kustomization")
YAML_SUFFIXES = (".yaml", ".yml", ".json")
_OBJECT_START = re.compile(
    r"(?m)^(?:- )?apiVersion:"  # YAML
    r"|\A\s*\{\s*\"(?:apiVersion|kind)\"|^ {1,4}\"apiVersion\":"  # JSON
    r"|^\{ ?(?:apiVersion|kind):"  # YAML's flow style
)


def read_text_file(path: Path, label: str, bytes_max: int = INPUT_BYTES_MAX) -> TextFile:
    """Read a user's file, which may also be a pipe. Messages call it `label`."""
    try:
        raw = _read_pipe(path.absolute()) if path.is_fifo() else _read_bytes(path)
    except OSError as error:
        raise Refused(f"read {label}", error.strerror or str(error), "correct the path") from None
    return _as_text_file(raw, label, bytes_max)


@functools.cache
def read_standard_input() -> TextFile:
    """Read standard input. The result is kept, because a command may load its input again."""
    if sys.stdin is None or sys.stdin.isatty():
        advice = Command("helm template NAME CHART | lab shipper test -")
        raise Refused("read standard input", "nothing is piped into it", advice)

    raw = sys.stdin.buffer.read(INPUT_BYTES_MAX + 1)  # The extra byte reveals a larger input.
    return _as_text_file(raw, "standard input", INPUT_BYTES_MAX)


def _read_bytes(path: Path) -> bytes:
    """Read just enough to tell whether a file exceeds even the highest limit."""
    return overlay.read_bytes(path, INPUT_BYTES_MAX + 1)


@functools.cache
def _read_pipe(path: Path) -> bytes:
    """Read a pipe and keep its content, because it can be read only once."""
    return _read_bytes(path)


def _as_text_file(raw: bytes, label: str, bytes_max: int) -> TextFile:
    if len(raw) > bytes_max:
        cause = f"it has more than {bytes_max:,} bytes"
        raise Refused(f"read {label}", cause, "give only the shipper's own files")
    if raw.startswith(b"\0GITCRYPT"):
        raise Refused(f"read {label}", "git-crypt has encrypted it", "git-crypt unlock")
    return TextFile("", label, decode(raw, label))


def shown_path(path: Path) -> str:
    """Return a path for messages: relative if it is below the current folder."""
    absolute = Path(os.path.normpath(path.absolute()))
    here = Path.cwd()
    return str(absolute.relative_to(here) if absolute.is_relative_to(here) else absolute)


def kustomization_file(folder: Path) -> Path | None:
    """Return the kustomization in a folder, if it has one."""
    paths = (folder / name for name in KUSTOMIZATION_NAMES)
    return next(filter(overlay.exists, paths), None)


def without_pull_messages(text: str) -> str:
    """Blank the lines that some versions of Helm print first for a chart from an OCI registry."""
    return re.sub(r"(?m)^(?:Pulled: \S+|Digest: sha256:\w+)$", "", text)


def has_objects(file: TextFile) -> bool:
    """Return whether a file looks like manifests."""
    return bool(_OBJECT_START.search(file.text))


def objects_in(file: TextFile) -> list[Object]:
    """Return the mappings in a file of manifests as they are written, with their empty fields."""
    return [item for item in _flatten_lists(_documents(file)) if isinstance(item, dict)]


def draft_of_files(files: Sequence[TextFile], label: str, kind: InputKind = "manifests") -> Draft:
    """Return the checked objects of these files, under the name of their first DaemonSet.

    A later object replaces one of the same name, as with kubectl.
    """
    draft = Draft(label, name="shipper", kind=kind, content=[file.text.encode() for file in files])
    by_identity: dict[tuple[str, str, str], Object] = {}
    for file in files:
        for item in _checked_objects(file, draft):
            if identity(item) in by_identity:
                draft.left_out.append(
                    f"An earlier {title(item)} is left out, "
                    f"because the one in {file.label} replaces it."
                )
            by_identity[identity(item)] = item

    draft.objects = list(by_identity.values())
    if not draft.objects:
        advice = "give manifests, a chart or a config file"
        raise Refused(f"read {label}", "it has no Kubernetes objects", advice)
    if daemon_sets := draft.of_kind("DaemonSet"):
        draft.name = dns_label(daemon_sets[0]["metadata"]["name"])
    return draft


def _checked_objects(file: TextFile, draft: Draft) -> Iterator[Object]:
    items = _flatten_lists(_without_nulls(_documents(file)))
    for number, item in enumerate(items, 1):
        _drop_encrypted_values(item, file, draft)
        _fill_name_from_generate_name(section(item, "metadata"))
        check_shape(item, f"{file.label}, object {number}")
        yield _with_text_values(item) if item["kind"] == "Secret" else item


def _documents(file: TextFile) -> list[Any]:
    return yaml_documents(TextFile(file.path, file.label, without_pull_messages(file.text)))


def _flatten_lists(documents: list[Any]) -> Iterator[Any]:
    """Yield the documents, with the items in place of a YAML list or a List of Kubernetes."""
    for document in documents:
        if isinstance(document, list):
            yield from _flatten_lists(document)
        elif isinstance(document, dict) and str(document.get("kind")).endswith("List"):
            yield from _flatten_lists(listed(document.get("items")))
        else:
            yield document


def _without_nulls(tree: Any) -> Any:
    """Remove empty fields, which templates often leave and Kubernetes ignores."""
    if isinstance(tree, dict):
        return {key: _without_nulls(item) for key, item in tree.items() if item is not None}
    if isinstance(tree, list):
        return [_without_nulls(item) for item in tree if item is not None]
    return tree


def _drop_encrypted_values(item: Any, file: TextFile, draft: Draft) -> None:
    if isinstance(item, dict) and item.get("kind") == "Secret" and "sops" in item:
        for key in ("data", "stringData", "sops"):
            item.pop(key, None)
        draft.left_out.append(
            f"The values of a Secret in {file.label} are left out, because SOPS has encrypted them."
        )


def _fill_name_from_generate_name(metadata: Object) -> None:
    if "generateName" in metadata:
        metadata.setdefault("name", str(metadata["generateName"]).rstrip("-"))


def _with_text_values(secret: Object) -> Object:
    """Return a Secret with all text in `stringData`. Only binary values stay in `data`."""
    texts = {}
    binary = {}
    for key, encoded in secret.get("data", {}).items():
        try:
            raw = base64.b64decode("".join(encoded.split()), validate=True)
        except ValueError:
            continue  # A deployment tool fills in this placeholder, so the key counts as missing.

        try:
            texts[key] = raw.decode()
        except UnicodeDecodeError:
            binary[key] = encoded
    return secret | {"data": binary, "stringData": texts | secret.get("stringData", {})}


def with_encoded_values(secret: Object) -> Object:
    """Return a Secret with all values in `data`, as the API server stores it."""
    stored = dict(secret)
    texts = stored.pop("stringData", {})
    encoded = {key: base64.b64encode(text.encode()).decode() for key, text in texts.items()}
    return stored | {"data": secret.get("data", {}) | encoded}
