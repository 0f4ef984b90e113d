"""Finds the files and objects that a wrapper refers to, in the user's working copy.

A *wrapper* is a HelmRelease of Flux or an Application of Argo CD. Those tools would get its files
and objects from git or from the cluster, and the lab asks neither.
"""

import contextlib
import itertools
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.text import section
from lab.deployments.inputs.sources.manifests import (
    YAML_SUFFIXES,
    objects_in,
    read_text_file,
    shown_path,
)
from lab.deployments.inputs.sources.overlay import exists
from lab.deployments.inputs.sources.release import is_local
from lab.logs.pod_specs import Object

SEARCHED_FILES_MAX = 20_000
"""Reading this many small files takes a few seconds."""
_FILES_LISTED_MAX = 5


class ObjectInFile(NamedTuple):
    """Holds a Kubernetes object, and the name by which messages call its file."""

    file: str
    item: Object


@dataclass(slots=True, repr=False)
class Repository:
    """Gives access to the working copy around a wrapper.

    Args:
        folder: the absolute path of the wrapper's folder.
        objects: the objects that the user has given, as `(file name, object)`. Later ones win.
        consumed_as_values: the objects from which a HelmRelease has taken its values. They
            are not installed.
    """

    folder: Path
    objects: list[tuple[str, Object]] = field(default_factory=list)
    consumed_as_values: list[Object] = field(default_factory=list)

    def find_path(self, name: str) -> Path | None:
        """Find a path that starts at the repository's root. Without git, the root is guessed."""
        parents = self.folder.parents[:-1]  # The last one, /, is no repository.
        roots = [self._git_root(), Path.cwd(), self.folder, *parents]
        paths = (root / name.lstrip("/") for root in roots if root)
        return next(filter(exists, paths), None)

    def find_object(self, kind: str, name: str, namespace: str) -> ObjectInFile | None:
        """Find an object among those that the user has given, or else in all YAML files.

        Of several files, the one nearest to the wrapper wins. For a wrapper in apps/prod/vector,
        apps/prod/values.yaml wins over apps/staging/values.yaml.

        Raises:
            Refused: several files at the same distance have different objects of this name.
        """
        for file, item in reversed(self.objects):
            if _has_name(item, kind, name, namespace):
                return ObjectInFile(file, item)

        nearest = self._nearest_in_files(kind, name, namespace)
        if not nearest:
            return None

        first, *others = nearest
        if not all(_is_equivalent(first.item, other.item) for other in others):
            files = [found.file for found in nearest[:_FILES_LISTED_MAX]]
            cause = f"it is defined in {join_with_and(files)}"
            advice = f"add the right file to the command, for example: -f {first.file}"
            raise Refused(f"choose the {kind} {name}", cause, advice)
        return first

    def _nearest_in_files(self, kind: str, name: str, namespace: str) -> list[ObjectInFile]:
        """Return the matches in the files that share the most parent folders with the wrapper."""
        by_shared_depth: dict[int, list[ObjectInFile]] = {}
        for path, item in self._search(kind, name):
            if _has_name(item, kind, name, namespace):
                common_folder = Path(os.path.commonpath([path, self.folder]))
                found = ObjectInFile(shown_path(path), item)
                by_shared_depth.setdefault(len(common_folder.parts), []).append(found)
        return by_shared_depth[max(by_shared_depth)] if by_shared_depth else []

    def _git_root(self) -> Path | None:
        folders = (self.folder, *self.folder.parents)
        return next((folder for folder in folders if exists(folder / ".git")), None)

    def _search(self, kind: str, name: str) -> Iterator[tuple[Path, Object]]:
        """Yield the objects of each file whose text mentions this kind and name."""
        # Without git, search the current folder, unless it is far wider than a project.
        here = Path.cwd()
        is_in_project = self.folder.is_relative_to(here) and here not in (Path.home(), Path("/"))
        root = self._git_root() or (here if is_in_project else self.folder)

        for path in itertools.islice(_yaml_files(root), SEARCHED_FILES_MAX):
            # A repository also has templates and other files that are not valid YAML.
            with contextlib.suppress(Refused):
                file = read_text_file(path, str(path))
                if name in file.text and re.search(rf"kind\W+{re.escape(kind)}\b", file.text):
                    yield from ((path, item) for item in objects_in(file))


def is_chart_folder(folder: Path) -> bool:
    """Return whether a path of the working copy has a Helm chart, unpacked or as an archive."""
    return is_local(str(folder))


def _has_name(item: Object, kind: str, name: str, namespace: str) -> bool:
    """Compare an object with a reference. A namespace matters only if both have one."""
    metadata = section(item, "metadata")
    is_in_namespace = not namespace or metadata.get("namespace") in (None, "", namespace)
    return item.get("kind") == kind and metadata.get("name") == name and is_in_namespace


def _is_equivalent(first: Object, second: Object) -> bool:
    """Return whether two objects of one kind clearly have the same values or chart source.

    The lab reads a ConfigMap's `data`, and a repository's `url` and `ref`. A Secret or a HelmChart
    has further fields that matter, so it never counts as equivalent.
    """
    if first["kind"] in ("Secret", "HelmChart") or first.get("data") != second.get("data"):
        return False
    spec = section(first, "spec")
    return all(section(second, "spec").get(key) == spec.get(key) for key in ("url", "ref"))


def _yaml_files(root: Path) -> Iterator[Path]:
    for folder, subfolders, names in os.walk(root):
        visible = [name for name in subfolders if not name.startswith(".")]
        subfolders[:] = sorted(name for name in visible if name != "node_modules")
        for name in sorted(names):
            if name.lower().endswith(YAML_SUFFIXES) and Path(folder, name).is_file():
                yield Path(folder, name)
