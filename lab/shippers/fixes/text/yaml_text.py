"""Edits a YAML text in place, so that its comments, order, quotes and line ends are kept.

For example, `edit_yaml("size: 1  # in GB", "set", ("size",), 2)` returns `"size: 2  # in GB"`.

An edit is first made on the parsed tree. The difference between the old and the new tree is a list
of small steps, and each step becomes one splice of the text. A splice can have side effects, for
example through an anchor. The result is therefore parsed again, and accepted only if it is exactly
the intended tree.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import yaml

from lab.core.errors import Refused
from lab.deployments.formats.text import TextFile
from lab.deployments.formats.tree import KeyPath
from lab.deployments.formats.yaml_files import yaml_documents
from lab.shippers.fixes.text.line_ends import restore_line_ends, to_unix
from lab.shippers.fixes.text.tree_diff import TreeStep, steps_between
from lab.shippers.fixes.text.trees import Action, are_equal, cannot_change, edit_tree
from lab.shippers.fixes.text.yaml_literals import without_chomping
from lab.shippers.fixes.text.yaml_nodes import (
    BLOCK_HEADER,
    YamlEntry,
    YamlNode,
    content_start,
    line_end,
    read_roots,
    skip,
)
from lab.shippers.fixes.text.yaml_obstacles import explain_failure
from lab.shippers.fixes.text.yaml_splices import insert_entry, remove_entry, replace_value
from lab.shippers.fixes.text.yaml_style import Style, has_entries, verbatim_copy

_NULL_SPELLINGS = ("", "~", "null", "Null", "NULL")


def parse_yaml(text: str, document: int = 0) -> Any:
    """Return a document as Kubernetes reads it, or None if the text has no such document.

    `document` counts from 0, and skips empty documents as `yaml_documents` does.

    Raises:
        Refused: the text is not valid YAML.
    """
    documents = _parse_documents(to_unix(text))
    return documents[document] if document < len(documents) else None


def edit_yaml(
    text: str, action: Action, path: KeyPath, value: Any = None, *, document: int = 0
) -> str:
    """Return the text after an edit, with only those lines changed that must change.

    "set" writes a value, "remove" deletes a key, "append" adds an item to a list that lacks it, and
    "drop" deletes an item. `document` counts as in `parse_yaml`. An edit below an alias or a merge
    key changes a copy of the shared value.

    Raises:
        Refused: the text is not valid YAML, the path does not fit the document, or the edit would
            change another value too.
    """
    unix_text = to_unix(text)
    documents = _parse_documents(unix_text) or [None]
    if not 0 <= document < len(documents):
        raise cannot_change(path, f"the file has no document number {document + 1}")

    intended = documents.copy()
    intended[document] = edit_tree(documents[document], action, path, value)
    steps = list(steps_between(documents[document], intended[document]))
    if not steps:
        return text

    for candidate in _candidate_texts(unix_text, steps, document):
        with suppress(Refused):
            if are_equal(_parse_documents(candidate), intended):
                return restore_line_ends(text, candidate)
    raise explain_failure(_read_root(unix_text, document), path, steps)


def _parse_documents(text: str) -> list[Any]:
    return yaml_documents(TextFile("", "the YAML text", text))


def _read_root(text: str, document: int) -> YamlNode | None:
    """Return the root of a document, or the last empty root if all documents are empty."""
    roots = read_roots(text)
    filled_roots = [root for root in roots if not _is_null(root)]
    if document < len(filled_roots):
        return filled_roots[document]
    return roots[-1] if roots else None


def _is_null(node: YamlNode) -> bool:
    return node.kind == "scalar" and not node.style and node.scalar_value in _NULL_SPELLINGS


def _candidate_texts(text: str, steps: list[TreeStep], document: int) -> Iterator[str]:
    """Yield the texts that may be the result of the steps, beginning with the neatest.

    A literal block's value depends on what follows the block, so there are three choices:

    1. Texts with several lines are written as literal blocks, or else in quotes.
    2. If the file ends in a block without a line break, its header stays, or else becomes `|-`.
    3. A file without a final line break stays without one, or else gets one.
    """
    lacks_final_break = bool(text) and not text.endswith("\n")
    starting_texts = [text]
    if lacks_final_break and (stripped := _with_last_block_stripped(text)) != text:
        starting_texts.append(stripped)

    for uses_literals in (True, False):
        for starting_text in starting_texts:
            try:
                result = _apply_steps(starting_text, steps, document, uses_literals=uses_literals)
            except yaml.YAMLError:
                continue

            if lacks_final_break:
                yield result.removesuffix("\n")
            yield result


def _with_last_block_stripped(text: str) -> str:
    """Turn a `|` that ends the file into `|-`, so that its value stays when more lines follow."""
    roots = read_roots(text)
    if not roots:
        return text
    *_, last_node = roots[-1].walk()
    if not last_node.is_block_scalar or last_node.scalar_value.endswith("\n"):
        return text

    start = content_start(text, last_node)
    end = skip(BLOCK_HEADER, text, start)
    return text[:start] + without_chomping(text[start:end]) + "-" + text[end:]


def _apply_steps(text: str, steps: list[TreeStep], document: int, *, uses_literals: bool) -> str:
    for step in steps:
        text = _apply_step(text, step, document, uses_literals=uses_literals)
    return text


def _apply_step(text: str, step: TreeStep, document: int, *, uses_literals: bool) -> str:
    """Return the text after one step, with a final line break.

    A step that does not fit changes nothing, so that the check in `edit_yaml` fails.
    """
    # Parse first, since a new line break would change a final literal block. No position moves.
    root = _read_root(text, document)
    text = _with_final_break(text)
    if root is None or not step.path:
        return _replace_root(text, root, step.value, Style(uses_literals=uses_literals))
    style = Style.detect(text, root, uses_literals=uses_literals)

    parent = root
    holder = None
    for key in step.path[:-1]:
        if unshared := _unshare(text, parent, key, style):
            # All positions have moved, so start again.
            return _apply_step(unshared, step, document, uses_literals=uses_literals)
        index = parent.index_of(key)
        if index is None:
            return text
        holder = parent.entries[index]
        parent = holder.value
    return _splice(text, step, parent, holder, style)


def _splice(
    text: str, step: TreeStep, parent: YamlNode, holder: YamlEntry | None, style: Style
) -> str:
    """Apply a step to `parent`, which is the value of `holder`, or else the document's root."""
    last_key = step.path[-1]
    index = parent.index_of(last_key)
    if index is not None and step.action == "remove":
        return remove_entry(text, parent, index, holder)
    if index is not None and step.action == "set":
        return replace_value(text, parent, parent.entries[index], step.value, style)
    if parent.entries and step.action != "remove":
        return insert_entry(text, parent, last_key, step.value, style)
    return text


def _unshare(text: str, parent: YamlNode, key: str | int, style: Style) -> str | None:
    """Write out a value that comes from an alias or a merge key, or return None for any other.

    With `a: &x {size: 1}`, the entry `b: *x` becomes a mapping with its own `size: 1`.
    """
    index = parent.index_of(key)
    if index is None:
        if inherited := parent.inherited(key):
            return insert_entry(text, parent, key, verbatim_copy(inherited), style)
    elif aliased := parent.entries[index].value.target:
        return replace_value(text, parent, parent.entries[index], verbatim_copy(aliased), style)
    return None


def _with_final_break(text: str) -> str:
    return text + "\n" if text and not text.endswith("\n") else text


def _replace_root(text: str, root: YamlNode | None, value: Any, style: Style) -> str:
    if has_entries(value):
        new_root = "\n".join(style.block_collection(value, column=0))
    else:
        new_root = style.inline(value)
    if root is None or root.is_omitted:
        return f"{text}{new_root}\n"

    # A comment after the old root moves above the new one: `{}  # none` gives `# none` and `a: 1`.
    end = line_end(text, root.end)
    comment = text[root.end : end].lstrip()
    head = (text[: root.start] + comment).rstrip(" ")
    return _with_final_break(head) + new_root + text[end:]
