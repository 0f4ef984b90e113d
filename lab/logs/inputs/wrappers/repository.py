"""Finds the files and objects that a wrapper refers to in the user's working copy."""

import contextlib
import itertools
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import Object
from lab.logs.formats.text import section
from lab.logs.inputs.manifests import YAML_SUFFIXES, objects_in, read_text_file, shown_path
from lab.logs.inputs.overlay import exists

SEARCHED_FILES_MAX = 20_000
"""Reading this many small files takes a few seconds."""


@dataclass(slots=True, repr=False)
class Repository:
    """Gives access to the working copy around a wrapper.

    Args:
        folder: the absolute path of the wrapper's folder.
        objects: the objects that the user has given, with the names of their files. Later ones win.
        used: the objects that only hold values for a chart, and are therefore not installed.
    """

    folder: Path
    objects: list[tuple[str, Object]] = field(default_factory=list)
    used: list[Object] = field(default_factory=list)

    def find_path(self, name: str) -> Path | None:
        """Return the file or folder for a path that starts at the repository's root. Without git, the root is guessed."""
        roots = [self._git_root(), Path.cwd(), self.folder, *self.folder.parents[:-1]]
        return next((path for root in roots if root and exists(path := root / name.lstrip("/"))), None)

    def find_object(self, kind: str, name: str, namespace: str) -> tuple[str, Object] | None:
        """Return an object and the name of its file: a given object, or else the one in the nearest folder.

        Raises:
            Refused: several folders at the same distance have different objects of this name.
        """

        def matches(item: Object) -> bool:
            metadata = section(item, "metadata")
            in_namespace = not namespace or metadata.get("namespace") in (None, "", namespace)
            return item.get("kind") == kind and metadata.get("name") == name and in_namespace

        if given := [entry for entry in self.objects if matches(entry[1])]:
            return given[-1]
        found = [(path, item) for path, item in self._search(kind, name) if matches(item)]
        shared_parts = {path: len(Path(os.path.commonpath([path, self.folder])).parts) for path, _ in found}
        nearest = [(shown_path(path), item) for path, item in found if shared_parts[path] == max(shared_parts.values())]
        contents = [(section(item, "spec").get("url"), section(item, "spec").get("ref"), item.get("data")) for _, item in nearest]
        if any(content != contents[0] for content in contents) or (kind in ("Secret", "HelmChart") and len(nearest) > 1):
            cause = f"it is defined in {join_with_and([label for label, _ in nearest[:5]])}"
            raise Refused(f"choose the {kind} {name}", cause, f"add the right file to the command, for example: -f {nearest[0][0]}")
        return next(iter(nearest), None)

    def _git_root(self) -> Path | None:
        return next((folder for folder in (self.folder, *self.folder.parents) if exists(folder / ".git")), None)

    def _search(self, kind: str, name: str) -> Iterator[tuple[Path, Object]]:
        here = Path.cwd()
        root = self._git_root() or (here if self.folder.is_relative_to(here) and here not in (Path.home(), Path("/")) else self.folder)
        for path in itertools.islice(_yaml_files(root), SEARCHED_FILES_MAX):
            with contextlib.suppress(Refused):  # A repository also has templates and other files that are not valid YAML.
                file = read_text_file(path, str(path))
                if name in file.text and re.search(rf"kind\W+{kind}\b", file.text):
                    yield from ((path, item) for item in objects_in(file))


def _yaml_files(root: Path) -> Iterator[Path]:
    for folder, subfolders, names in os.walk(root):
        subfolders[:] = sorted(name for name in subfolders if not name.startswith(".") and name != "node_modules")
        paths = (Path(folder, name) for name in sorted(names) if name.lower().endswith(YAML_SUFFIXES))
        yield from (path for path in paths if path.is_file())
