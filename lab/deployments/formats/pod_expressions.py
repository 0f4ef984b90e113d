"""Decides whether a condition in Vector's VRL or the Collector's OTTL is true for the lab's pods.

Both languages write conditions almost as Python does, so a condition is translated token by token:

    .kubernetes.pod_namespace == "shop" && !exists(.level)
    path0 == 'shop' and not exists(path1)

Python's parser builds the syntax tree, which is interpreted here and never executed. A path to a
pod's metadata gets the value of the lab's pods. Any other path, such as `.level`, is unknown.
"""

import ast
import itertools
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.deployments.formats.pod_rules import (
    PodCondition,
    PodField,
    Truth,
    all_hold,
    compiled,
    negate,
    pod_field,
    undecidable,
)
from lab.deployments.writer_pods import WriterPods

_UNKNOWN = object()
"""This is a value that the lab does not know. None, in contrast, is known to be missing."""

_CONDITION_CHARACTERS_MAX = 4000
_STRING = r'"(?:[^"\\]|\\.)*"'
_TOKEN = re.compile(
    rf"""
      (?P<skipped> \#.* | \s+ | (?<=\w)!(?=\() )  # a comment, space, or the ! in string!(...)
    | (?P<string> {_STRING} )                     # "shop"
    | [rs]' (?P<raw>[^']*) '                      # r'^shop'
    | (?P<path> (?:[A-Za-z_]\w*)? (?: \.\w+ | \.{_STRING} | \[{_STRING}\] )+ )  # .a."b" or a["b"]
    | [!=<>]= | && | \|\| | \w+ | .               # an operator, a word, or any other character
    """,
    re.VERBOSE,
)
_UNDEFINED_NAME = "variable"  # It replaces a string with a ${VARIABLE}, so its value is unknown.
_PYTHON_WORDS = {
    "&&": "and",
    "||": "or",
    "!": "not",
    "true": "True",
    "false": "False",
    "null": "None",
    "nil": "None",
}
_TEXT_FUNCTIONS = {
    "contains": str.__contains__,
    "starts_with": str.startswith,
    "ends_with": str.endswith,
}


@dataclass(frozen=True, slots=True)
class _Translation:
    """Holds a condition as Python code, the metadata behind names like path0, and its strings."""

    code: str
    fields_by_name: dict[str, PodField]
    string_literals: tuple[str, ...]


def parse_expression(source: str) -> PodCondition:
    """Convert a condition. What the lab cannot interpret has an unknown result."""
    translation = _translate(source)
    fields = tuple(dict.fromkeys(translation.fields_by_name.values()))
    if len(source) > _CONDITION_CHARACTERS_MAX:
        return undecidable(fields)
    try:
        tree = ast.parse(translation.code, mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return undecidable(fields)

    def holds(writers: WriterPods) -> Truth:
        values = {
            name: field.value_of(writers) for name, field in translation.fields_by_name.items()
        }
        try:
            return _truth_of(tree, values)
        except RecursionError:
            return None

    return PodCondition(holds, fields, translation.string_literals)


def _translate(source: str) -> _Translation:
    words = []
    fields_by_name = {}
    literals = []
    path_numbers = itertools.count()
    for token in _TOKEN.finditer(source):
        match token.lastgroup:
            case "path":
                name = f"path{next(path_numbers)}"
                words.append(name)
                if field := pod_field(token["path"]):
                    fields_by_name[name] = field
            case "string" | "raw":
                text = _unquote(token["string"]) if token["string"] else token["raw"]
                literals.append(text)
                words.append(_UNDEFINED_NAME if "${" in text else repr(text))
            case None:
                words.append(_PYTHON_WORDS.get(token[0], token[0]))
    return _Translation(" ".join(words), fields_by_name, tuple(literals))


def _unquote(string: str) -> str:
    return re.sub(r'\\(["\\])', r"\1", string[1:-1])


def _truth_of(node: ast.expr, values: Mapping[str, str | None]) -> Truth:
    """Return True or False, or None for any value that is not known to be a boolean."""
    value = _evaluate(node, values)
    return value if isinstance(value, bool) else None


def _evaluate(node: ast.expr, values: Mapping[str, str | None]) -> Any:
    """Return the value of an expression, or `_UNKNOWN`."""
    match node:
        case ast.Constant(value=constant):
            return constant
        case ast.Name(id=name):
            return values.get(name, _UNKNOWN)
        case ast.List(elts=elements):
            items = [_evaluate(element, values) for element in elements]
            return _UNKNOWN if _UNKNOWN in items else items
        case ast.Call(func=ast.Name(id=name), args=argument_nodes, keywords=[]):
            arguments = [_evaluate(argument, values) for argument in argument_nodes]
            return _UNKNOWN if _UNKNOWN in arguments else _call(name, arguments)
        case _:
            truth = _apply_operator(node, values)
            return _UNKNOWN if truth is None else truth


def _apply_operator(node: ast.expr, values: Mapping[str, str | None]) -> Truth:
    match node:
        case ast.Compare(left=left, ops=[ast.Eq() | ast.NotEq() as operator], comparators=[right]):
            first = _evaluate(left, values)
            second = _evaluate(right, values)
            is_equal = None if _UNKNOWN in (first, second) else first == second
            return is_equal if isinstance(operator, ast.Eq) else negate(is_equal)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            return negate(_truth_of(operand, values))
        case ast.BoolOp(op=ast.And(), values=operands):
            return all_hold(_truth_of(operand, values) for operand in operands)
        case ast.BoolOp(op=ast.Or(), values=operands):
            all_fail = all_hold(negate(_truth_of(operand, values)) for operand in operands)
            return negate(all_fail)
    return None


def _call(function: str, arguments: list[Any]) -> Any:
    """Return the result of a function of VRL or OTTL, or `_UNKNOWN` for any other call."""
    result: Any = _UNKNOWN
    match function, arguments:
        case "exists", [value]:
            result = value is not None
        case "is_null", [value]:
            result = value is None
        case "string" | "to_string", [str(text)]:
            result = text
        case "includes", [list(items), value]:
            result = value in items
        case "match" | "IsMatch", [str() | None as value, str(pattern)]:
            if expression := compiled(pattern):
                result = value is not None and bool(expression.search(value))
        case _, [str(text), str(part)] if function in _TEXT_FUNCTIONS:
            result = _TEXT_FUNCTIONS[function](text, part)
    return result
