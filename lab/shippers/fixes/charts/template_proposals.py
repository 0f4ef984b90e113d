"""Proposes changes of a chart's values for a part of the config that a template writes.

A vendor's template cannot be edited, but it may offer one of two ways to change a section:

    [OUTPUT]
        Retry_Limit {{ .Values.retries }}          <- a printed value
        {{ .Values.extraOutput | nindent 4 }}      <- a text hook, which takes whole lines
"""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from lab.deployments.formats.fluent_bit import FLUENT_BIT
from lab.deployments.formats.tree import ConfigEdit, KeyPath
from lab.shippers.fixes.charts.layers import Proposal, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.tree_search import normalized, normalized_at
from lab.shippers.fixes.text.classic_sections import is_classic, scalar_text
from lab.shippers.fixes.text.classic_text import edit_classic
from lab.shippers.fixes.text.config_text import edit_config, parse_config
from lab.shippers.fixes.text.trees import has_key, value_at


def printed_value_proposals(
    program: str, edit: ConfigEdit, config_tree: Any, values: ReleaseValues
) -> Iterator[Proposal]:
    """Propose to set `retries` if the edited key has a line like `KEY {{ .Values.retries }}`."""
    if edit.action != "set" or not isinstance(edit.value, str | int):
        return

    rendered = normalized_at(config_tree, edit.path)
    for path in _values_printed_for(str(edit.path[-1]), values.chart.templates):
        current = value_at(values.effective, path)
        # A set value that differs from the rendered one belongs to another section.
        if not current or normalized(current) == rendered:
            yield [ValueChange("set", path, _as_printed(program, edit.value))]


def _values_printed_for(key: str, templates: str) -> list[KeyPath]:
    """Return `[("retries",)]` for the key "limit" and the line `limit: "{{ .Values.retries }}"`."""
    key_and_gap = rf"^[ \t]*(?i:{re.escape(key)}):?[ \t]+"
    printed_value = r'"?\{\{-?\s*\$?\.Values\.([\w.]+)'
    names = re.findall(key_and_gap + printed_value, templates, re.MULTILINE)
    return [tuple(name.split(".")) for name in names]


def _as_printed(program: str, value: str | int) -> str:
    """Return the value as a string, which Helm prints unchanged: "true", or "on" for Fluent Bit.

    False or 0 would fail a template's `if`, and a large number would get an exponent.
    """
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
        if not hook.covers(edit.file, edit.path) or edit.path == hook.config_path:
            continue
        path_in_hook = edit.path[len(hook.config_path) :]
        hook_text = str(values.as_written(hook.value_path) or "")
        section = value_at(config_tree, hook.config_path)
        if _is_written_by_template(str(path_in_hook[0]), section, hook_text):
            continue  # A second line with the same key would not replace the template's.

        if is_classic_file:
            new_text = _edit_classic_lines(hook_text, replace(edit, path=path_in_hook))
        else:
            # An empty text does not show its syntax, so a file name tells the editor to use YAML.
            yaml_edit = replace(edit, file="hook.yaml", path=path_in_hook)
            new_text = edit_config(program, hook_text, [yaml_edit])
        yield [ValueChange("set", hook.value_path, new_text)]


def _is_written_by_template(key: str, section: Any, hook_text: str) -> bool:
    """Return whether the rendered section has a key that the hook's text has not given it."""
    is_in_hook = re.search(rf"(?im)^{re.escape(key)}[:\s]", hook_text)
    return has_key(normalized(section), key.lower()) and not is_in_hook


def _edit_classic_lines(lines: str, edit: ConfigEdit) -> str:
    """Edit lines such as `Flush 5`. The editor needs a section around them, and any will do."""
    header = "[SERVICE]\n"
    section = header + textwrap.indent(lines, " " * 4)
    edited = edit_classic(section, edit.action, ("service", *edit.path), edit.value)
    return textwrap.dedent(edited.removeprefix(header))
