"""Edits a YAML text in place, so that its comments, order, quotes and line ends stay."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import yaml

from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, yaml_documents
from lab.logs.formats.tree import KeyPath
from lab.shippers.fixes.text.line_ends import like_original, to_unix
from lab.shippers.fixes.text.trees import Action, Step, cannot_change, edit_tree, same, steps_between
from lab.shippers.fixes.text.yaml_nodes import BLOCK_HEADER, Node, after, content_start, line_end, read_roots
from lab.shippers.fixes.text.yaml_splices import insert_entry, remove_entry, replace_value
from lab.shippers.fixes.text.yaml_style import Style, verbatim

_NULLS = ("", "~", "null", "Null", "NULL")


def parse_yaml(text: str, document: int = 0) -> Any:
    """Return a document as Kubernetes reads it, or None if there is none. Empty documents are not counted, as in `yaml_documents`.

    Raises:
        Refused: the text is not valid YAML.
    """
    documents = _documents(to_unix(text))
    return documents[document] if document < len(documents) else None


def edit_yaml(text: str, action: Action, path: KeyPath, value: Any = None, *, document: int = 0) -> str:
    """Return the text after an edit, with only those lines changed that must change.

    `ConfigEdit` describes the actions, and `document` counts as in `parse_yaml`. An edit below an alias or a merge key changes a copy
    of the shared value.

    Raises:
        Refused: the text is not valid YAML, the path does not fit the document, or the edit would change another value too.
    """
    unix = to_unix(text)
    documents = _documents(unix) or [None]
    if not 0 <= document < len(documents):
        raise cannot_change(path, f"the file has no document number {document + 1}")
    wanted = edit_tree(documents[document], action, path, value)
    steps = list(steps_between(documents[document], wanted))
    if not steps:
        return text
    documents[document] = wanted
    for candidate in _candidates(unix, steps, document):
        with suppress(Refused):
            if same(_documents(candidate), documents):
                return like_original(text, candidate)
    raise _why_not(unix, path, steps, document)


def _documents(text: str) -> list[Any]:
    return yaml_documents(TextFile("", "the YAML text", text))


def _root(roots: list[Node], document: int) -> Node | None:
    """Return the root of a document, or the last empty root if all documents are empty."""
    filled = [root for root in roots if root.kind != "scalar" or root.style or root.text not in _NULLS]
    return filled[document] if document < len(filled) else next(reversed(roots), None)


def _candidates(text: str, steps: list[Step], document: int) -> Iterator[str]:
    """Yield possible results, beginning with the neatest.

    A literal block's value depends on what follows it. It can therefore need a final line break in the file, or quotes instead.
    """
    is_open = bool(text) and not text.endswith("\n")
    for blocks in (True, False):
        for start in dict.fromkeys([text, _with_last_block_stripped(text)]) if is_open else [text]:
            result = start
            try:
                for step in steps:
                    result = _apply(result, step, document, blocks=blocks)
            except yaml.YAMLError:
                continue
            yield from [result.removesuffix("\n"), result] if is_open else [result]


def _with_last_block_stripped(text: str) -> str:
    """Return a text without a final line break, in which a block at the very end keeps its value if more lines follow."""
    nodes = [node for root in read_roots(text)[-1:] for node in root.walk()]
    if not nodes or not nodes[-1].is_block_scalar or nodes[-1].text.endswith("\n"):
        return text
    start = content_start(text, nodes[-1])
    end = after(BLOCK_HEADER, text, start)
    return text[:start] + text[start:end].replace("+", "").replace("-", "") + "-" + text[end:]


def _apply(text: str, step: Step, document: int, *, blocks: bool) -> str:
    """Return the text after one step, with a final line break."""
    (_, path, value), root = step, _root(read_roots(text), document)
    text += "\n" if text and not text.endswith("\n") else ""
    if root is None or not path:
        return _replace_root(text, root, value, Style(blocks=blocks))
    style, parent, lead = Style.of(text, root, blocks=blocks), root, None
    for key in path[:-1]:
        if (index := parent.index_of(key)) is None:
            if (inherited := parent.inherited(key)) is None:
                return text
            return _apply(insert_entry(text, parent, key, verbatim(inherited), style), step, document, blocks=blocks)
        entry = parent.entries[index]
        if entry.value.target:
            return _apply(replace_value(text, parent, entry, verbatim(entry.value.target), style), step, document, blocks=blocks)
        parent, lead = entry.value, entry.lead
    return _apply_to_entry(text, parent, lead, step, style)


def _apply_to_entry(text: str, parent: Node, lead: int | None, step: Step, style: Style) -> str:
    """Return the text after a step on an entry of `parent`. A step that does not fit changes nothing, so the final check fails."""
    action, path, value = step
    index = parent.index_of(path[-1])
    if action == "remove":
        return text if index is None else remove_entry(text, parent, index, lead)
    if action == "set" and index is not None:
        return replace_value(text, parent, parent.entries[index], value, style)
    return insert_entry(text, parent, path[-1], value, style) if parent.entries else text


def _replace_root(text: str, root: Node | None, value: Any, style: Style) -> str:
    lines = "\n".join(style.block_collection(value, 0)) if isinstance(value, dict | list) and value else style.inline(value)
    if root is None or root.start == root.end:
        return f"{text}{lines}\n"
    end = line_end(text, root.end)
    kept = (text[: root.start] + text[root.end : end].lstrip()).rstrip(" ")
    return kept + ("\n" if kept and not kept.endswith("\n") else "") + lines + text[end:]


def _why_not(text: str, path: KeyPath, steps: list[Step], document: int) -> Refused:
    root = _root(read_roots(text), document)
    shared = {id(node.target) for node in root.walk() if node.target} if root else set()
    for action, keys, _ in steps:
        nodes = [root] if root else []
        for key in keys if root else ():
            parent = nodes[-1].target or nodes[-1]
            if action == "remove" and len(nodes) == len(keys) and isinstance(key, str) and parent.inherited(key):
                return cannot_change(path, f"`{key}` comes from a merge key (<<)", "write the merged keys out")
            if sum(bool(entry.key and entry.key.text == key) for entry in parent.entries) > 1:
                return cannot_change(path, f"the key `{key}` appears twice", "remove one of them")
            if (index := parent.index_of(key)) is None:
                break
            nodes.append(parent.entries[index].value)
        else:
            nodes += [node for last in nodes[-1:] for node in last.walk()]
        if anchor := next((node.anchor for node in nodes if id(node) in shared), ""):
            cause = f"the anchor &{anchor} shares it with another place, which would change too"
            return cannot_change(path, cause, f"replace each *{anchor} by a copy of the value")
    return cannot_change(path, "the YAML around it has a form that the lab cannot edit without changing another value")
