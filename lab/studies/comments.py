"""Reduces a YAML or Python file to what affects a run, so that its comments and layout do not change its digest."""

import ast
import functools
from pathlib import Path

from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError


def read_without_comments(file: Path) -> bytes:
    """Return the content of a file without comments, docstrings and layout. Other formats and invalid files stay as they are."""
    return _without_comments(file.read_bytes(), file.suffix)


@functools.cache
def _without_comments(content: bytes, suffix: str) -> bytes:
    try:
        if suffix == ".py":
            return ascii(_syntax_tree(ast.parse(content))).encode()
        if suffix in {".yaml", ".yml"}:
            return ascii(_yaml_events(content)).encode()
    except (SyntaxError, ValueError, YAMLError):  # The program that runs the file reports the error.
        return content
    return content


def _yaml_events(content: bytes) -> list[object]:
    """Return what the parser finds. Unlike loading, this expands no alias and accepts every tag."""
    events = YAML(typ="safe", pure=True).parse(content)
    return [[type(event).__name__, *(getattr(event, name, None) for name in ("anchor", "tag", "implicit", "value"))] for event in events]


def _syntax_tree(node: object) -> object:
    """Return a syntax tree as lists. Empty fields are left out, because each version of Python adds some."""
    if isinstance(node, list):
        return [_syntax_tree(child) for child in node if not (isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant))]
    if isinstance(node, ast.AST):
        return [type(node).__name__, {name: _syntax_tree(value) for name, value in ast.iter_fields(node) if value not in (None, [])}]
    return node
