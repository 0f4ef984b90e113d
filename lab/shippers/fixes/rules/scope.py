"""Says which parts of a config the rules may edit."""

import posixpath
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

from lab.logs.formats.settings import LogPath
from lab.logs.formats.text import Text, where
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.logs.image_versions import image_version, parse_version
from lab.logs.inputs.globs import fixed_folder, is_within, matches
from lab.logs.inputs.logs import LINKS_FOLDER, NODE_LOG_FOLDERS, PODS_FOLDER, reads_writers
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import Choice
from lab.shippers.fixes.user_files import sets_limit

_Input = TypeVar("_Input")
_EXAMPLES = (f"{PODS_FOLDER}/default_app_1/app/0.log", f"{LINKS_FOLDER}/app_default_app-1.log")


@dataclass(frozen=True, slots=True)
class Scope:
    """Holds a config and the user's terms for its fixes.

    Args:
        config: the deployment.
        allowed: the costs that the user accepts.
        namespace: the namespace of the pods that write the test's lines. If it is empty, the rules edit the paths of all pods' lines.
        empty_dir: whether new state must not be in a folder of the node.
        user_lines: the result of `read_user_lines`. If it is None, the user has written the whole config.
    """

    config: ShipperConfig
    allowed: Collection[Choice]
    namespace: str
    empty_dir: bool = False
    user_lines: Sequence[str] | None = field(default=None, repr=False)

    def has_version(self, version: str) -> bool:
        """Return whether the image has at least this version. An unknown one counts as new, and the result names what it must be."""
        own = image_version(self.config.program, self.config.image)
        return not own or own >= parse_version(version)

    def must_keep(self, limit: Setting, *, is_default: bool = False) -> bool:
        """Return whether the user has chosen a limit, and allows no change. The program's default and a chart's are no choice."""
        is_chosen = limit.exists and not is_default and (self.user_lines is None or sets_limit(self.user_lines, limit))
        return is_chosen and "change-limits" not in self.allowed

    def limit(self, setting: Setting, value: Any, *, unless: bool = False, is_default: bool = False) -> list[ConfigEdit]:
        """Return the edit of a limit, unless it must stay. `is_default` says that the config only repeats the program's default."""
        return setting.set(value, unless=unless or self.must_keep(setting, is_default=is_default))

    def is_served(self, name: object) -> bool:
        """Return whether the output with this name, which is a `Text` of the config, may be edited because the lab has a server for it."""
        return not self.namespace or all(other.title.where != where(name) for other in self.config.settings.other_outputs)

    def inputs(self, inputs: Sequence[_Input], paths: Callable[[_Input], Iterable[LogPath]]) -> list[_Input]:
        """Return the file inputs that get the test's lines. If none matches the writers, the lab adapts the first one for pods' logs."""
        container = self.config.container
        of_pods = [one for one in inputs if any(self._finds_pod_logs(path.pattern) for path in paths(one))] or list(inputs[:1])
        if not self.namespace:
            return of_pods
        return [one for one in of_pods if any(reads_writers(container, path, self.namespace) for path in paths(one))] or of_pods[:1]

    def _finds_pod_logs(self, pattern: str) -> bool:
        start = fixed_folder(pattern)
        if pattern.startswith("/") and (on_node := self.config.container.node_path(start)):
            pattern = posixpath.join(on_node, posixpath.relpath(pattern, start))
        return any(is_within(pattern, folder) for folder in NODE_LOG_FOLDERS) or any(matches(pattern, example) for example in _EXAMPLES)


def log_paths(patterns: Iterable[str], excluded: Sequence[str] = ()) -> list[LogPath]:
    """Return the paths of one input."""
    return [LogPath(Text(pattern), tuple(map(Text, excluded))) for pattern in patterns]
