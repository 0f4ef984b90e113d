"""Reduces a Python or YAML file to what affects a run, so that a comment changes no digest.

A study stores a digest of each file that its runs depend on, and refuses to continue if one
differs. The result is a dump of what the parser finds, and stored digests need this exact form.
"""

import ast
import functools
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

YAML_EVENT_ATTRIBUTES = ("anchor", "tag", "implicit", "value")


def read_without_comments(file: Path) -> bytes:
    """Return a file's content without comments, docstrings and layout.

    For example, `x = 1  # one` and `x=1` give the same bytes in a Python file. Invalid files and
    files of other formats are returned as they are.
    """
    return _without_comments(file.read_bytes(), file.suffix)


@functools.cache
def _without_comments(content: bytes, suffix: str) -> bytes:
    try:
        if suffix == ".py":
            return ascii(_simplify_syntax_tree(ast.parse(content))).encode()
        if suffix in {".yaml", ".yml"}:
            return ascii(_parse_yaml_events(content)).encode()
    except (SyntaxError, ValueError, YAMLError):
        pass  # The program that runs the file reports the error.
    return content


def _parse_yaml_events(content: bytes) -> list[object]:
    """Return the parser's events. Unlike loading, parsing expands no alias and takes every tag."""
    events: list[object] = []
    for event in YAML(typ="safe", pure=True).parse(content):
        attributes = [getattr(event, name, None) for name in YAML_EVENT_ATTRIBUTES]
        events.append([type(event).__name__, *attributes])
    return events


def _simplify_syntax_tree(node: object) -> object:
    """Return a syntax tree as plain lists and dicts, without its docstrings."""
    if isinstance(node, list):
        return [_simplify_syntax_tree(child) for child in node if not _is_docstring(child)]
    if not isinstance(node, ast.AST):
        return node

    # Empty fields are left out, because each version of Python adds some.
    fields = {
        name: _simplify_syntax_tree(value)
        for name, value in ast.iter_fields(node)
        if value not in (None, [])
    }
    return [type(node).__name__, fields]


def _is_docstring(node: object) -> bool:
    """Return whether a statement is a bare constant, which has no effect wherever it stands."""
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
