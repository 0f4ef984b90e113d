"""Finds the user's values that a Helm chart probably does not use.

Helm ignores a key that no template reads, so a misspelt key silently leaves the default in place.
The lab compares the keys with those of the chart's own values.yaml. That file need not list every
key, so the results are only warnings and hints.
"""

import difflib
from collections.abc import Iterator, Sequence
from typing import Any

from lab.deployments.formats.text import TextFile, section, where
from lab.deployments.formats.yaml_files import yaml_config
from lab.deployments.inputs.sources.chart import default_values
from lab.deployments.inputs.sources.release import Release

_KEY_DEPTH_MAX = 10
_SIMILARITY_MIN = 0.75  # About one letter in four may differ.


def unknown_keys(release: Release, helm: str) -> list[str]:
    """Describe each key of the values that is probably a mistake. Helm may download the chart."""
    defaults = default_values(release, helm)
    if not defaults:
        return []

    trees = [yaml_config(file) for file in release.values]
    trees += [_keys_as_tree(assignment) for _option, assignment in release.settings]
    return [clause for tree in trees for clause in _describe_unknown_keys(tree, defaults)]


def _keys_as_tree(assignment: str) -> dict[str, Any]:
    """Return the keys of a `--set` as a tree: `{"a": {"b": {}}}` for `a.b[0]=1`."""
    keys = assignment.partition("=")[0].split(".")

    tree: dict[str, Any] = {}
    for key in reversed(keys[:_KEY_DEPTH_MAX]):
        without_index = key.partition("[")[0]
        tree = {without_index: tree}
    return tree


def _describe_unknown_keys(
    values: dict[str, Any], defaults: dict[str, Any], prefix: str = ""
) -> Iterator[str]:
    """Walk both trees together. Below the top level, report only a key that resembles a default."""
    for key, value in values.items():
        path = prefix + key
        if key in defaults:
            yield from _describe_unknown_keys(section(value), section(defaults, key), f"{path}.")
            continue

        # The key may be misspelt, or stand one level too high.
        similar = difflib.get_close_matches(key, list(defaults), n=1, cutoff=_SIMILARITY_MIN)
        similar += [f"{name}.{key}" for name in defaults if key in section(defaults, name)]

        location = where(key) or "--set"
        if similar:
            yield f"the chart has no value {path} ({location}), but it has {prefix}{similar[0]}"
        elif not prefix:
            yield f"the chart has no value {path} ({location})"


def ineffective_file_warnings(
    release: Release, files: Sequence[TextFile], rendered: TextFile, helm: str
) -> list[str]:
    """Return a warning for each values file that is empty, or has no key that the chart knows."""
    keys_by_label = {file.label: list(yaml_config(file)) for file in files}
    defaults = default_values(release, helm) if any(keys_by_label.values()) else {}

    def is_known(key: str) -> bool:
        # Helm reserves `global` for all charts. A key may also name a subchart, which shows in
        # comments such as `# Source: a/charts/b/...`.
        return key in defaults or key == "global" or f"/charts/{key}/" in rendered.text

    warnings = []
    for label, keys in keys_by_label.items():
        if not keys:
            warnings.append(
                f"The values file {label} is empty, so the lab tests the chart without it."
            )
        elif defaults and not any(map(is_known, keys)):
            warnings.append(
                f"The chart's own values have no key of {label}, such as {keys[0]}, "
                "so that file may have no effect."
            )
    return warnings
