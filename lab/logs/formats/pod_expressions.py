"""Decides whether a condition in Vector's VRL or the Collector's OTTL is true for the lab's pods.

Both languages write conditions almost as Python does, so a condition is translated token by token:

    .kubernetes.pod_namespace == "shop" && !exists(.level)
    path0 == 'shop' and not exists(path7)

Python's parser builds the syntax tree, which is interpreted here and never executed. A path to a
pod's metadata gets the value of the lab's pods. Any other path, such as `.level`, is unknown.
"""

import ast
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.logs.formats.pod_rules import (
    PodCondition,
    PodField,
    Truth,
    all_hold,
    compiled,
    negate,
    pod_field,
    undecidable,
)
from lab.logs.writer_pods import WriterPods

_UNKNOWN = object()
"""This is a value that the lab does not know. None, in contrast, is known to be missing."""

_CONDITION_CHARACTERS_MAX = 4000
_STRING = r'"(?:[^"\\]|\\.)*"'
_TOKEN = re.compile(
    r"(?P<skipped>#.*|\s+|!(?=\()(?<=\w!))"  # a comment, space, or the ! in string!(...)
    rf"|(?P<string>{_STRING})|[rs]'(?P<raw>[^']*)'"  # "shop" or r'^shop'
    rf"|(?P<path>(?:[A-Za-z_]\w*)?(?:\.\w+|\.{_STRING}|\[{_STRING}\])+)"  # .a."b" or a["b"]
    r"|[!=<>]=|&&|\|\||\w+|."  # an operator, a word, or any other character
)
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
    fields: dict[str, PodField]
    texts: tuple[str, ...]


def expression_test(source: str) -> PodCondition:
    """Return the test that a condition is true."""
    translation = _translate(source)
    fields = tuple(dict.fromkeys(translation.fields.values()))
    if len(source) > _CONDITION_CHARACTERS_MAX:
        return undecidable(fields)
    try:
        tree = ast.parse(translation.code, mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return undecidable(fields)

    def holds(writers: WriterPods) -> Truth:
        values = {name: field.value_of(writers) for name, field in translation.fields.items()}
        try:
            return _truth_of(tree, values)
        except RecursionError:
            return None

    return PodCondition(holds, fields, translation.texts)


def _translate(source: str) -> _Translation:
    words: list[str] = []
    fields = {}
    texts = []
    for token in _TOKEN.finditer(source):
        if token["path"]:
            name = f"path{len(words)}"
            words.append(name)
            if field := pod_field(token["path"]):
                fields[name] = field
        elif token["string"] or token["raw"] is not None:
            text = _unquote(token["string"]) if token["string"] else token["raw"]
            texts.append(text)
            # A string with a variable becomes an undefined name, whose value is unknown.
            words.append("variable" if "${" in text else repr(text))
        elif not token["skipped"]:
            words.append(_PYTHON_WORDS.get(token[0], token[0]))
    return _Translation(" ".join(words), fields, tuple(texts))


def _unquote(string: str) -> str:
    return re.sub(r'\\(["\\])', r"\1", string[1:-1])


def _truth_of(node: ast.expr, values: Mapping[str, str | None]) -> Truth:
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
