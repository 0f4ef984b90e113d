"""Proposes changes of the values for a part of the config that a template writes.

A vendor's template cannot be edited, but it may take a value for the setting, as in
`Retry_Limit {{ .Values.retries }}`. Or it may print a text hook (see `hooks`) into the section.
"""

import re
import textwrap
from collections.abc import Iterator
from typing import Any

from lab.logs.formats.fluent_bit import FLUENT_BIT
from lab.logs.formats.tree import ConfigEdit
from lab.shippers.fixes.charts.layers import Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.tree_search import as_texts, text_at
from lab.shippers.fixes.text.classic_sections import is_classic, scalar_text
from lab.shippers.fixes.text.classic_text import edit_classic
from lab.shippers.fixes.text.config_text import edit_config, parse_config
from lab.shippers.fixes.text.trees import has_key, value_at

_CLASSIC_HEADER = "[SERVICE]\n"
"""The editor of classic files needs a section around the settings. Any kind of section will do."""


def printed_value_proposals(
    program: str, edit: ConfigEdit, config_tree: Any, values: ReleaseValues
) -> Iterator[Proposal]:
    """Yield a proposal for each template line that has the edit's key and prints a value."""
    if edit.action != "set" or not isinstance(edit.value, str | int):
        return

    key = re.escape(str(edit.path[-1]))
    key_with_value = rf"(?m)^[ \t]*(?i:{key}):?[ \t]+\"?\{{\{{-?\s*\$?\.Values\.([\w.]+)"
    rendered = text_at(config_tree, edit.path)

    for name in re.findall(key_with_value, values.chart.templates):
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


def text_hook_proposals(
    program: str, edit: ConfigEdit, config_text: str, values: ReleaseValues
) -> Iterator[Proposal]:
    """Yield a proposal for each text hook that the chart prints into the edited section."""
    config_tree = parse_config(program, config_text)
    is_classic_file = program == FLUENT_BIT.name and is_classic(config_text)

    for hook in values.text_hooks():
        keys = edit.path[len(hook.config_path) :]
        if not hook.covers(edit.file, edit.path) or not keys:
            continue

        old_text = str(values.as_written(hook.value_path) or "")
        key = str(keys[0])
        is_in_section = has_key(as_texts(value_at(config_tree, hook.config_path)), key.lower())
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

        yield [ValueChange("set", hook.value_path, new_text)]
