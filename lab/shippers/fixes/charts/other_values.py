"""Finds a chart's other values files, and checks that an edit of the chart's own files also works with them."""

import contextlib
import difflib
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import yaml

from lab.core import paths
from lab.core.errors import Refused
from lab.logs.deployment import ShipperInput
from lab.logs.inputs.manifests import shown_path
from lab.logs.inputs.overlay import real_path
from lab.shippers.fixes.changes import Changes, NotExpressible, read_exact
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.edits import PodEdit
from lab.shippers.fixes.objects import pod_changes

_KEY = re.compile(r"( *)([\w./-]+)(?::|\s|$)")
_ONLY_ACTIONS = re.compile(r"\s*(?:\{\{(?:(?!\}\}).)*\}\}\s*)+")
_BLOCK = re.compile(r"\{\{-?\s*(if|with|range|define|block|end)\b")
_VALUES_FILES = ("*values*.y*ml", "values/*.y*ml", "ci/*.y*ml")
_Render = Callable[[Changes, Path], ShipperConfig]


def values_files_in(chart: Path | None) -> list[Path]:
    """Return the values files in the folder of the user's own chart, apart from its defaults."""
    return sorted({file for pattern in _VALUES_FILES for file in chart.glob(pattern)} - {chart / "values.yaml"}) if chart else []


def untested_values_files(source: ShipperInput, chart: Path | None) -> list[Path]:
    """Return the values files that the input leaves out: those in the chart's folder, and those like its last one beside that."""
    given = [real_path(paths.expand_user(name)) for entry in source.values for name in (entry, *entry.split(",")) if name]
    found = values_files_in(chart)
    for last in given[-1:]:
        pattern = "*.y*ml" if last.parent.name == "values" else "values*.y*ml" if last.name.startswith("values") else ""
        found += sorted(last.parent.glob(pattern)) if pattern else []
    left_out = (*given, chart and chart / "values.yaml")
    return [file for file in dict.fromkeys(found) if real_path(file) not in left_out and file.is_file()]


def check_branches(changes: Changes) -> None:
    """Refuse a new key in a template if a branch or a loop of the same group can set it too.

    Raises:
        NotExpressible: some values would render the key twice.
    """
    for path in (path for path in changes if path.is_file()):
        old, new = read_exact(path).splitlines(), changes[path].splitlines()
        opcodes = difflib.SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
        for number in (number for tag, _, _, start, end in opcodes if tag != "equal" for number in range(start, end)):
            if (key := _KEY.match(new[number])) and key[2] != "-" and (condition := _rival(new, number, len(key[1]), key[2])):
                raise NotExpressible(f"with other values, `{condition}` in {shown_path(path)} can set `{key[2]}` too")


def _is_content(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#") and not _ONLY_ACTIONS.fullmatch(line)


def _rival(lines: Sequence[str], number: int, indent: int, key: str) -> str:
    """Return the action that opens a block in which the same group gets this key or keys from the values, or an empty text."""
    borders = [at for at, line in enumerate(lines) if _is_content(line) and len(line) - len(line.lstrip(" ")) < indent]
    start, end = max((at for at in borders if at < number), default=-1), min((at for at in borders if at > number), default=len(lines))
    same = re.compile(rf"(?i) {{{indent}}}(?:{re.escape(key)}(?::|\s|$)|\{{\{{[^}}]*\}}\}}(?::| +\S))|.*toYaml.*\bn?indent {indent}\b")
    blocks: list[str] = []
    for at in range(start + 1, end):
        for match in _BLOCK.finditer(lines[at]):
            blocks = blocks[:-1] if match[1] == "end" else [*blocks, lines[at][match.start() :].partition("}}")[0] + "}}"]
        if at != number and blocks and same.match(lines[at]):
            return blocks[0]
    return ""


def check_values_files(files: Sequence[Path], changes: Changes, render: _Render) -> None:
    """Render the chart with each of these values files, before and after the changes.

    Raises:
        NotExpressible: one of them gave a valid config before, and does not afterwards.
    """
    for file in files:
        if not _is_valid(render, changes, file) and _is_valid(render, {}, file):
            raise NotExpressible(f"the edited chart gives no valid config with {shown_path(file)}")


def file_without_pod_edits(files: Sequence[Path], changes: Changes, edits: Sequence[PodEdit], render: _Render) -> Path | None:
    """Return a values file with which the changed chart has the new config, but not the pod that this config needs."""
    for file in files if edits else ():
        with contextlib.suppress(Refused):
            before, after = render({}, file), render(changes, file)
            is_changed = [one.text for one in before.files] != [one.text for one in after.files]
            if is_changed and any(pod_changes(after, edit) for edit in edits):
                return file
    return None


def _is_valid(render: _Render, changes: Changes, values: Path) -> bool:
    try:
        return not any(key for file in render(changes, values).files for key in _repeated_keys(file.text))
    except Refused:
        return False


def _repeated_keys(text: str) -> Iterator[str]:
    """Yield the keys that a mapping has twice, which the programs refuse. A text that is no YAML has none."""
    with contextlib.suppress(yaml.YAMLError):
        nodes, seen = list(yaml.compose_all(text, yaml.SafeLoader)), set()
        while nodes:
            if id(node := nodes.pop()) in seen:
                continue
            seen.add(id(node))
            if isinstance(node, yaml.MappingNode):
                keys = [str(key.value) for key, _ in node.value]
                yield from (key for key in keys if key != "<<" and keys.count(key) > 1)
                nodes += [value for _, value in node.value]
            elif isinstance(node, yaml.SequenceNode):
                nodes += node.value
