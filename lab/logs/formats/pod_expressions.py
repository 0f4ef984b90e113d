"""Applies a condition in Vector's VRL or in the Collector's OTTL to a pod.

Conditions in both languages differ from Python's only in their tokens. They are parsed as Python and interpreted here, never executed.
"""

import ast
import re
from collections.abc import Mapping
from typing import Any

from lab.logs.formats.pod_rules import PodField, PodTest, Unknown, all_hold, compiled, pod_field
from lab.logs.writer_pods import WriterPods

_CHARACTERS_MAX = 4000
_STRING = r'"(?:[^"\\]|\\.)*"'
_TOKEN = re.compile(
    rf"(?P<skipped>#.*|\s+|!(?=\()(?<=\w!))|(?P<string>{_STRING})|[rs]'(?P<raw>[^']*)'"
    rf"|(?P<path>(?:[A-Za-z_]\w*)?(?:\.\w+|\.{_STRING}|\[{_STRING}\])+)|[!=<>]=|&&|\|\||\w+|."
)
_IN_PYTHON = {"&&": "and", "||": "or", "!": "not", "true": "True", "false": "False", "null": "None", "nil": "None"}
_TEXT_TESTS = {"contains": str.__contains__, "starts_with": str.startswith, "ends_with": str.endswith}


def expression_test(source: str) -> PodTest:
    """Return the test that a condition is true. Whatever the lab cannot interpret has an unknown result."""
    fields: dict[str, PodField] = {}
    words, texts = list[str](), list[str]()
    for token in _TOKEN.finditer(source):
        if token["path"]:
            words.append(name := f"path{len(words)}")
            fields |= {name: field} if (field := pod_field(token["path"])) else {}
        elif token["string"] or token["raw"] is not None:
            texts.append(re.sub(r'\\(["\\])', r"\1", token["string"][1:-1]) if token["string"] else token["raw"])
            words.append("variable" if "${" in texts[-1] else repr(texts[-1]))
        elif not token["skipped"]:
            words.append(_IN_PYTHON.get(token[0], token[0]))
    used = tuple(dict.fromkeys(fields.values()))
    try:
        tree = ast.parse(" ".join(words) if len(source) <= _CHARACTERS_MAX else "", mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return PodTest(fields=used)

    def holds(writers: WriterPods) -> bool | None:
        try:
            return _truth(tree, {name: field.value_of(writers) for name, field in fields.items()})
        except RecursionError:
            return None

    return PodTest(holds, used, tuple(texts))


def _truth(node: ast.expr, values: Mapping[str, str | None]) -> bool | None:
    return value if isinstance(value := _value(node, values), bool) else None


def _negated(result: bool | None) -> bool | None:
    return None if result is None else not result


def _value(node: ast.expr, values: Mapping[str, str | None]) -> Any:
    result = None
    match node:
        case ast.Constant(value=constant):
            return constant
        case ast.Name(id=name):
            return values.get(name, Unknown.VALUE)
        case ast.List(elts=items):
            found = [_value(item, values) for item in items]
            return Unknown.VALUE if Unknown.VALUE in found else found
        case ast.Call(func=ast.Name(id=name), args=arguments, keywords=[]):
            return _call(name, [_value(argument, values) for argument in arguments])
        case ast.Compare(left=left, ops=[ast.Eq() | ast.NotEq() as operator], comparators=[right]):
            sides = _value(left, values), _value(right, values)
            result = None if Unknown.VALUE in sides else (sides[0] == sides[1]) == isinstance(operator, ast.Eq)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            result = _negated(_truth(operand, values))
        case ast.BoolOp(op=ast.And(), values=operands):
            result = all_hold(_truth(operand, values) for operand in operands)
        case ast.BoolOp(op=ast.Or(), values=operands):
            result = _negated(all_hold(_negated(_truth(operand, values)) for operand in operands))
    return Unknown.VALUE if result is None else result


def _call(name: str, arguments: list[Any]) -> Any:
    match name, [] if Unknown.VALUE in arguments else arguments:
        case "exists" | "is_null", [value]:
            return (value is None) == (name == "is_null")
        case "string" | "to_string", [str(text)]:
            return text
        case "includes", [list(items), value]:
            return value in items
        case "match" | "IsMatch", [str() | None as value, str(pattern)] if expression := compiled(pattern):
            return value is not None and bool(expression.search(value))
        case _, [str(text), str(part)] if name in _TEXT_TESTS:
            return _TEXT_TESTS[name](text, part)
    return Unknown.VALUE
