"""Finds the files that a config refers to, if the config comes without manifests.

The config names its includes by their paths in the container, but they lie beside it on the user's
disk. `LocalFiles` maps one to the other. It implements the protocol `Files` of
`lab.deployments.formats.reader`, through which a parser opens files.
"""

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.errors import Refused
from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.sources.manifests import read_text_file

CONFIG_BYTES_MAX = 900_000
"""All files of a config go into one ConfigMap, which holds at most 1 MiB."""


@dataclass(slots=True, repr=False)
class LocalFiles:
    """Searches the `folder` of the `main` config. Each file found is added to `files_by_path`."""

    folder: Path
    main: TextFile
    files_by_path: dict[str, TextFile] = field(default_factory=dict)

    def find(self, pattern: str) -> list[TextFile]:
        """Read and remember the files for an absolute path or glob pattern in the container."""
        if pattern == self.main.path:
            return [self.files_by_path.setdefault(pattern, self.main)]

        for local_pattern, container_folder in self._local_patterns(pattern):
            files = self._read_and_remember(local_pattern, container_folder)
            self._check_total_size()
            if files:
                return files
        return []

    def may_be_in_image(self, path: str) -> bool:  # noqa: ARG002
        """Return False, because the lab chooses the image, and knows which files it has."""
        return False

    def missing_object(self, path: str) -> str:  # noqa: ARG002
        """Name no missing Secret or ConfigMap, because a config that comes alone mounts none."""
        return ""

    def _local_patterns(self, pattern: str) -> Iterator[tuple[str, str]]:
        """Yield the local patterns to try, each with the container's folder that it starts in."""
        main_folder = posixpath.dirname(self.main.path)
        relative = posixpath.relpath(pattern, main_folder)
        yield relative, main_folder
        if not relative.startswith(".."):
            return

        # The config may name a file's place in production, although it lies next to it in git. So
        # /etc/app/a.conf is tried as etc/app/a.conf in /, app/a.conf in /etc, and a.conf.
        parts = pattern.strip("/").split("/")
        for depth in range(len(parts)):
            container_folder = "/" + "/".join(parts[:depth])
            rest = "/".join(parts[depth:])
            is_bare_wildcard = depth > 0 and "*" in rest and "/" not in rest
            if not is_bare_wildcard:  # `*.conf` without its folder would match unrelated files.
                yield rest, container_folder

    def _read_and_remember(self, local_pattern: str, container_folder: str) -> list[TextFile]:
        files = []
        for local_path in self._glob(local_pattern):
            relative = local_path.relative_to(self.folder).as_posix()
            container_path = posixpath.normpath(posixpath.join(container_folder, relative))
            label = str(local_path)
            text = read_text_file(local_path, label, CONFIG_BYTES_MAX).text

            self.files_by_path.setdefault(container_path, TextFile(container_path, label, text))
            files.append(self.files_by_path[container_path])
        return files

    def _check_total_size(self) -> None:
        total_bytes = sum(len(file.text.encode()) for file in self.files_by_path.values())
        if total_bytes > CONFIG_BYTES_MAX:
            cause = f"its files have more than {CONFIG_BYTES_MAX:,} bytes"
            raise Refused(f"read {self.main.label}", cause, "include fewer files")

    def _glob(self, pattern: str) -> list[Path]:
        if not pattern.strip("."):  # "." and ".." are folders.
            return []
        try:
            return sorted(path for path in self.folder.glob(pattern) if path.is_file())
        except (OSError, ValueError):
            return []
