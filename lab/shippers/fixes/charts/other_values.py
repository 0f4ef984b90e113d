"""Checks that an edit of the user's own chart also works with values that were not tested.

A team often installs one chart with several values files, such as one for each environment. An
edit of the chart's templates or defaults reaches all of them, although the lab has tested only one.
There are three checks:

- `check_branches` reads the templates, for a key that other values would render twice.
- `file_without_pod_edits` renders each file, for a new config in an unchanged pod.
- `check_values_files` renders each file, for a config that has become invalid.
"""

import difflib
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import yaml

from lab.core import paths
from lab.core.errors import Refused
from lab.deployments.inputs.sources.manifests import shown_path
from lab.deployments.inputs.sources.overlay import real_path
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import Changes, NotExpressible, read_exact
from lab.shippers.fixes.charts.template_text import has_own_text, indent_of
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import PodEdit
from lab.shippers.fixes.objects import pod_changes
from lab.shippers.fixes.text.classic_sections import BLOCK_KEYWORD

RenderWithFile = Callable[[Changes, Path], ShipperConfig]
"""This renders the chart with changes, and with one values file in place of the input's."""

_KEY_OF_LINE = re.compile(r" *([\w./-]+)(?::|\s|$)")
"""This captures `timeout` in YAML's `timeout: 5s`, and `Flush` in Fluent Bit's `Flush 5`."""
_VALUES_FILE_PATTERNS = ("*values*.y*ml", "values/*.y*ml", "ci/*.y*ml")


def values_files_in(chart: Path | None) -> list[Path]:
    """Return the values files in the folder of the user's own chart, apart from its defaults."""
    if not chart:
        return []
    files = {file for pattern in _VALUES_FILE_PATTERNS for file in chart.glob(pattern)}
    return sorted(files - {chart / "values.yaml"})


def given_values_names(source: ShipperInput) -> list[str]:
    """Return all names that -f may mean, since `a,b` is one file or two. Some may not exist."""
    return [name for entry in source.values for name in (entry, *entry.split(","))]


def untested_values_files(source: ShipperInput, chart: Path | None) -> list[Path]:
    """Return the other values files in the chart, and in the folder of the last one given."""
    given = [real_path(paths.expand_user(name)) for name in given_values_names(source) if name]
    excluded = [*given, chart / "values.yaml"] if chart else given

    files = values_files_in(chart)
    if given:
        files += _similar_files_beside(given[-1])
    untested = [file for file in dict.fromkeys(files) if real_path(file) not in excluded]
    return [file for file in untested if file.is_file()]


def _similar_files_beside(file: Path) -> list[Path]:
    if file.parent.name == "values":
        return sorted(file.parent.glob("*.y*ml"))
    if file.name.startswith("values"):
        return sorted(file.parent.glob("values*.y*ml"))
    return []


def check_branches(changes: Changes) -> None:
    """Refuse a new key in a template if a branch or a loop beside it can set that key too.

    For example, a new `timeout: 1h` would be a duplicate wherever `slow` is set:

        timeout: 1h
        {{- if .Values.slow }}
        timeout: 5m
        {{- end }}

    Raises:
        NotExpressible: some values would render the key twice.
    """
    for path, text in changes.items():
        if not path.is_file():
            continue
        lines = text.splitlines()
        for index in _changed_indexes(read_exact(path).splitlines(), lines):
            key = _KEY_OF_LINE.match(lines[index])
            if not key or key[1] == "-":  # A list may have any number of dashes.
                continue
            if action := _block_that_may_set(key[1], lines, index):
                raise NotExpressible(
                    f"with other values, `{action}` in {shown_path(path)} can set `{key[1]}` too"
                )


def _changed_indexes(old_lines: list[str], new_lines: list[str]) -> Iterator[int]:
    matcher = difflib.SequenceMatcher(None, old_lines, new_lines, autojunk=False)
    for tag, _, _, start, end in matcher.get_opcodes():
        if tag != "equal":
            yield from range(start, end)


def _block_that_may_set(key: str, lines: list[str], key_index: int) -> str | None:
    """Return the opening action, such as `{{ if .Values.tls }}`, of a block that may set a key."""
    indent = indent_of(lines[key_index])
    open_blocks: list[str] = []
    for index in _sibling_lines(lines, key_index):
        open_blocks = _blocks_open_after(lines[index], open_blocks)
        if index != key_index and open_blocks and _may_set_key(lines[index], key, indent):
            return open_blocks[0]
    return None


def _blocks_open_after(line: str, open_blocks: list[str]) -> list[str]:
    for keyword in BLOCK_KEYWORD.finditer(line):
        if keyword[1] == "end":
            open_blocks = open_blocks[:-1]
        else:
            action, _, _ = line[keyword.start() :].partition("}}")
            open_blocks = [*open_blocks, action + "}}"]
    return open_blocks


def _may_set_key(line: str, key: str, indent: int) -> bool:
    margin = " " * indent
    patterns = (
        margin + re.escape(key) + r"(?::|\s|$)",  # timeout: 5m
        margin + r"\{\{[^}]*\}\}(?::| +\S)",  # {{ $key }}: {{ $value }}
        rf".*toYaml.*\bn?indent {indent}\b",  # {{ toYaml .extra | nindent 4 }}
    )
    return any(re.match(pattern, line, re.IGNORECASE) for pattern in patterns)


def _sibling_lines(lines: list[str], key_index: int) -> range:
    """Return the mapping or section around a line, which ends at lines with less indentation."""
    indent = indent_of(lines[key_index])
    start = 0
    for index, line in enumerate(lines):
        is_content = has_own_text(line) and not line.lstrip().startswith("#")
        if is_content and indent_of(line) < indent:
            if index > key_index:
                return range(start, index)
            start = index + 1
    return range(start, len(lines))


def file_without_pod_edits(
    files: Sequence[Path], changes: Changes, edits: Sequence[PodEdit], render: RenderWithFile
) -> Path | None:
    """Return a values file with which the chart renders the new config, but not the new pod.

    Such a config could keep its buffer in a folder for which the pod has no volume.
    """
    if not edits:
        return None
    for file in files:
        with suppress(Refused):  # A file that does not render is left to `check_values_files`.
            before = render({}, file)
            after = render(changes, file)
            if _config_texts(before) == _config_texts(after):
                continue
            missing_changes = (pod_changes(after, edit) for edit in edits)
            if any(missing_changes):
                return file
    return None


def _config_texts(config: ShipperConfig) -> list[str]:
    return [file.text for file in config.files]


def check_values_files(files: Sequence[Path], changes: Changes, render: RenderWithFile) -> None:
    """Render the chart with each of these values files, before and after the changes.

    Raises:
        NotExpressible: one of the files gave a valid config before, and does not afterwards.
    """
    for file in files:
        if _gives_valid_config(render, changes, file):
            continue
        if _gives_valid_config(render, {}, file):
            raise NotExpressible(f"the edited chart gives no valid config with {shown_path(file)}")


def _gives_valid_config(render: RenderWithFile, changes: Changes, values_file: Path) -> bool:
    try:
        config = render(changes, values_file)
    except Refused:
        return False
    return not any(map(_has_repeated_key, _config_texts(config)))


def _has_repeated_key(text: str) -> bool:
    """Return whether a YAML mapping has a key twice, which the programs refuse."""
    try:
        pending = list(yaml.compose_all(text, yaml.SafeLoader))
    except yaml.YAMLError:  # Fluent Bit's classic syntax is not YAML, and may repeat keys.
        return False

    seen_ids = set()  # An alias leads to a node again.
    while pending:
        node = pending.pop()
        if id(node) in seen_ids:
            continue
        seen_ids.add(id(node))

        if isinstance(node, yaml.SequenceNode):
            pending += node.value
        elif isinstance(node, yaml.MappingNode):
            # The merge key `<<` may repeat.
            keys = [str(key.value) for key, _ in node.value]
            if any(key not in ("", "<<") and keys.count(key) > 1 for key in keys):
                return True
            pending += [value for _, value in node.value]
    return False
