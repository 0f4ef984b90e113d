"""Says which parts of a shipper's config the fixes may edit.

A patch must be proven by a test, in which some pods, the *writers*, log numbered lines. It
therefore edits only the inputs and outputs that these lines pass. It also keeps each limit that the
user chose, such as `Retry_Limit 5`, unless the user allows `change-limits`.
"""

import posixpath
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from lab.deployments.formats.settings import LogPath
from lab.deployments.formats.text import Text, where
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.deployments.image_versions import image_version, parse_version
from lab.deployments.inputs.coverage.writer_logs import (
    LINKS_FOLDER,
    NODE_LOG_FOLDERS,
    PODS_FOLDER,
    reads_writers,
)
from lab.deployments.inputs.objects.globs import fixed_folder, is_within, matches
from lab.deployments.writer_pods import WriterPods
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Choice
from lab.shippers.fixes.user_files import may_be_user_limit

_Input = TypeVar("_Input")
_EXAMPLE_POD_LOGS = (
    f"{PODS_FOLDER}/default_app_1/app/0.log",
    f"{LINKS_FOLDER}/app_default_app-1.log",
)


@dataclass(frozen=True, slots=True)
class EditScope:
    """Holds a config, and what the user allows the fixes to do with it.

    Args:
        allowed: the costs that the user accepts.
        writers: the test's pods. None widens the scope to the logs of all pods.
        empty_dir: whether the user wants new state in an `emptyDir` volume, and not on the node.
        user_lines: the result of `read_user_lines`. None means that the user wrote everything.
    """

    config: ShipperConfig
    allowed: Collection[Choice]
    writers: WriterPods | None
    empty_dir: bool = False
    user_lines: Sequence[str] | None = field(default=None, repr=False)

    @property
    def covers_all_pods(self) -> bool:
        return self.writers is None

    def has_version(self, version: str) -> bool:
        """Return whether the image has at least this version.

        An unknown version is assumed to be new. The user is then told which one the patch needs.
        """
        deployed = image_version(self.config.program, self.config.image)
        return not deployed or deployed >= parse_version(version)

    def must_keep(self, limit: Setting, *, is_default: bool = False) -> bool:
        """Return whether the user has chosen a limit, and allows no change.

        `is_default` says that the config only repeats the program's default, which is no choice.
        Neither is the default of a vendor's chart.
        """
        if not limit.exists or is_default:
            return False
        is_chosen = self.user_lines is None or may_be_user_limit(self.user_lines, limit)
        return is_chosen and "change-limits" not in self.allowed

    def limit_edits(
        self, limit: Setting, value: Any, *, is_default: bool = False
    ) -> list[ConfigEdit]:
        """Return the edit that sets a limit, or none if the user's limit must stay."""
        return [] if self.must_keep(limit, is_default=is_default) else limit.set(value)

    def is_tested_output(self, name: object) -> bool:
        """Return whether the test runs a server for the output with this name.

        `name` is a value from the parsed config, which knows its file and line. Names may repeat,
        so outputs are compared by that location.
        """
        untested_locations = [output.title.where for output in self.config.settings.other_outputs]
        return self.covers_all_pods or where(name) not in untested_locations

    def tested_inputs(
        self, inputs: Sequence[_Input], paths_of: Callable[[_Input], Iterable[LogPath]]
    ) -> list[_Input]:
        """Return those of a program's file inputs that get the writers' lines.

        If no input matches the writers' files, the test points one at them: the first input for
        pod logs, or else the very first.
        """
        pod_inputs = [source for source in inputs if self._reads_pod_logs(paths_of(source))]
        if not pod_inputs:
            return list(inputs[:1])
        if self.writers is None:
            return pod_inputs

        writer_inputs = [
            source for source in pod_inputs if self._reads_writers(paths_of(source), self.writers)
        ]
        return writer_inputs or pod_inputs[:1]

    def _reads_writers(self, paths: Iterable[LogPath], writers: WriterPods) -> bool:
        container = self.config.container
        return any(
            reads_writers(container, path, writers.namespace)
            and path.filters.condition.holds(writers) is not False
            for path in paths
        )

    def _reads_pod_logs(self, paths: Iterable[LogPath]) -> bool:
        for path in paths:
            pattern = self._pattern_on_node(path.pattern)
            if any(is_within(pattern, folder) for folder in NODE_LOG_FOLDERS):
                return True
            if any(matches(pattern, example) for example in _EXAMPLE_POD_LOGS):
                return True
        return False

    def _pattern_on_node(self, pattern: str) -> str:
        """Turn `/logs/*.log` into `/var/log/*.log` if the node's /var/log is mounted at /logs."""
        folder = fixed_folder(pattern)
        if pattern.startswith("/") and (node_folder := self.config.container.node_path(folder)):
            return posixpath.join(node_folder, posixpath.relpath(pattern, folder))
        return pattern


def log_paths(patterns: Iterable[str], excluded: Sequence[str] = ()) -> list[LogPath]:
    """Return the paths of one input, each with the patterns that the input excludes."""
    return [LogPath(Text(pattern), tuple(map(Text, excluded))) for pattern in patterns]
