"""Lists the ways to edit a part of the config that a template writes, with the values alone."""

import re
import textwrap
from collections.abc import Iterator
from typing import Any

from lab.logs.formats.fluent_bit import FLUENT_BIT
from lab.logs.formats.tree import ConfigEdit
from lab.shippers.fixes.charts.layers import ValueChange, Values, Way
from lab.shippers.fixes.charts.tree_search import as_texts
from lab.shippers.fixes.text.classic_sections import is_classic, scalar_text
from lab.shippers.fixes.text.classic_text import edit_classic
from lab.shippers.fixes.text.config_text import edit_config, parse_config
from lab.shippers.fixes.text.trees import has_key, value_at

_CLASSIC_HEADER = "[SERVICE]\n"
"""The editor of classic files needs a section around the settings. Any kind of section will do."""


def printed_value_ways(program: str, edit: ConfigEdit, tree: Any, values: Values) -> Iterator[Way]:
    """Yield a way for each line like `Retry_Limit {{ .Values.retries }}` with the edit's key."""
    if edit.action != "set" or not isinstance(edit.value, str | int):
        return

    key = re.escape(str(edit.path[-1]))
    line = rf"(?m)^[ \t]*(?i:{key}):?[ \t]+\"?\{{\{{-?\s*\$?\.Values\.([\w.]+)"
    lower_path = tuple(part.lower() if isinstance(part, str) else part for part in edit.path)
    rendered = value_at(as_texts(tree), lower_path)

    for name in re.findall(line, values.chart.templates):
        path = tuple(name.split("."))
        current = value_at(values.effective, path)
        # A set value that differs from the rendered one belongs to another section.
        if not current or as_texts(current) == rendered:
            # As a text, `off` and 0 pass a template's `if`, and a large number gets no exponent.
            yield [ValueChange("set", path, _as_printed(program, edit.value))]


def _as_printed(program: str, value: str | int) -> str:
    if isinstance(value, bool) and program != FLUENT_BIT.name:
        return str(value).lower()
    return scalar_text(value)


def text_hook_ways(program: str, edit: ConfigEdit, config: str, values: Values) -> Iterator[Way]:
    """Yield a way for each text value that the chart prints into the edit's section of `config`."""
    tree = parse_config(program, config)
    is_classic_file = program == FLUENT_BIT.name and is_classic(config)

    for hook in values.text_hooks():
        depth = len(hook.place)
        keys = edit.path[depth:]
        if hook.file != edit.file or hook.place != edit.path[:depth] or not keys:
            continue

        old_text = str(values.written(hook.value) or "")
        key = str(keys[0])
        is_in_section = has_key(as_texts(value_at(tree, hook.place)), key.lower())
        is_in_hook = re.search(rf"(?im)^{re.escape(key)}[:\s]", old_text)
        if is_in_section and not is_in_hook:
            continue  # The template writes this key, and a second one would not replace it.

        if is_classic_file:
            section = _CLASSIC_HEADER + textwrap.indent(old_text, " " * 4)
            edited = edit_classic(section, edit.action, ("service", *keys), edit.value)
            new_text = textwrap.dedent(edited.removeprefix(_CLASSIC_HEADER))
        else:
            # An empty text does not show its syntax, so the editor goes by the file's name.
            inner_edit = ConfigEdit("hook.yaml", edit.action, keys, edit.value)
            new_text = edit_config(program, old_text, [inner_edit])

        yield [ValueChange("set", hook.value, new_text)]
