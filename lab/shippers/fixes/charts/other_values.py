"""Checks that an edit of a chart's own files also works with other values than the tested ones."""

import contextlib
import difflib
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import yaml

from lab.core.errors import Refused
from lab.logs.formats.text import TextFile
from lab.logs.inputs.manifests import shown_path
from lab.shippers.fixes.changes import Changes, NotExpressible, read_exact

_KEY = re.compile(r"( *)([\w./-]+)(?::|\s|$)")
_ONLY_ACTIONS = re.compile(r"\s*(?:\{\{(?:(?!\}\}).)*\}\}\s*)+")
_BLOCK = re.compile(r"\{\{-?\s*(if|with|range|define|block|end)\b")
_VALUES_FILES = ("*values*.y*ml", "values/*.y*ml", "ci/*.y*ml")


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


def check_values_files(chart: Path, changes: Changes, render: Callable[[Changes, Path], Sequence[TextFile]]) -> None:
    """Render the chart with each values file in its folder, before and after the changes. `render` returns the shipper's config.

    Raises:
        NotExpressible: one of them gave a valid config before, and does not afterwards.
    """
    for file in sorted({file for pattern in _VALUES_FILES for file in chart.glob(pattern)} - {chart / "values.yaml"}):
        if not _is_valid(render, changes, file) and _is_valid(render, {}, file):
            raise NotExpressible(f"the edited chart gives no valid config with {shown_path(file)}")


def _is_valid(render: Callable[[Changes, Path], Sequence[TextFile]], changes: Changes, values: Path) -> bool:
    try:
        return not any(key for file in render(changes, values) for key in _repeated_keys(file.text))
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
