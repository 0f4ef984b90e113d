"""Parses and edits the config file of a shipper, in the syntax that the file has.

The Collector and Filebeat use plain YAML. Fluent Bit has its classic syntax, and a YAML form.
"""

from collections.abc import Sequence
from typing import Any

from lab.deployments.formats.fluent_bit import FLUENT_BIT
from lab.deployments.formats.tree import ConfigEdit
from lab.shippers.fixes.text.classic_sections import is_classic, parse_classic
from lab.shippers.fixes.text.classic_text import edit_classic
from lab.shippers.fixes.text.fluent_bit_yaml import edit_fluent_bit_yaml, parse_as_strings
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml


def parse_config(program: str, text: str) -> dict[str, Any]:
    """Return the tree that the path of a `ConfigEdit` walks. All scalars of Fluent Bit are texts.

    The tree is empty if the file is not a mapping. Use `parse_yaml` for the files of Filebeat that
    are a list of inputs.

    Raises:
        Refused: the text is not valid YAML.
    """
    if program != FLUENT_BIT.name:
        tree = parse_yaml(text)
    elif is_classic(text):
        tree = parse_classic(text)
    else:
        tree = parse_as_strings(text)
    return tree if isinstance(tree, dict) else {}


def edit_config(program: str, text: str, edits: Sequence[ConfigEdit]) -> str:
    """Return a file's text after the edits. The caller selects the edits that belong to the file.

    Raises:
        Refused: an edit does not fit the file, or would change another setting too.
    """
    for edit in edits:
        if program != FLUENT_BIT.name:
            text = edit_yaml(text, edit.action, edit.path, edit.value)
        elif _needs_classic_editor(edit.file, text):
            text = edit_classic(text, edit.action, edit.path, edit.value)
        else:
            text = edit_fluent_bit_yaml(text, edit)
    return text


def _needs_classic_editor(file_name: str, text: str) -> bool:
    if not is_classic(text):
        return False
    # An empty config does not show its syntax, so the file's name decides.
    is_empty = not parse_classic(text)
    return not (is_empty and file_name.endswith((".yaml", ".yml")))
