"""Selects the inputs that read the log files of pods."""

import posixpath
from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from lab.logs.inputs.container import Container
from lab.logs.inputs.globs import fixed_folder, is_within, matches
from lab.logs.inputs.logs import LINKS_FOLDER, NODE_LOG_FOLDERS, PODS_FOLDER

_Input = TypeVar("_Input")
_EXAMPLES = (f"{PODS_FOLDER}/default_app_1/app/0.log", f"{LINKS_FOLDER}/app_default_app-1.log")


def pod_log_inputs(container: Container, inputs: Sequence[_Input], patterns: Callable[[_Input], Iterable[str]]) -> list[_Input]:
    """Return the file inputs whose patterns lead to the pods' logs. If none does, return the first, at which the lab mounts those."""
    return [one for one in inputs if any(_finds_pod_logs(container, pattern) for pattern in patterns(one))] or list(inputs[:1])


def _finds_pod_logs(container: Container, pattern: str) -> bool:
    start = fixed_folder(pattern)
    if pattern.startswith("/") and (on_node := container.node_path(start)):
        pattern = posixpath.join(on_node, posixpath.relpath(pattern, start))
    return any(is_within(pattern, folder) for folder in NODE_LOG_FOLDERS) or any(matches(pattern, example) for example in _EXAMPLES)
