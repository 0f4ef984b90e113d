"""Turns a condition in Vector's VRL or the Collector's OTTL into a test of a pod.

Conditions in both languages differ from Python's only in their tokens. So the tokens are
translated, and each path into the record becomes a name: `.kubernetes.pod_namespace == "shop"`
becomes `path0 == 'shop'`. Python's parser builds the syntax tree, which is interpreted here and
never executed. Whatever the lab cannot interpret has the unknown result None. The tested pods are
the *writers*, the lab's pods that write the test's lines.
"""

import ast
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.logs.formats.pod_rules import (
    PodField,
    PodTest,
    Unknown,
    all_hold,
    compiled,
    negate,
    pod_field,
)
from lab.logs.writer_pods import WriterPods

_CONDITION_CHARACTERS_MAX = 4000
_STRING = r'"(?:[^"\\]|\\.)*"'
_TOKEN = re.compile(
    r"(?P<skipped>#.*|\s+|!(?=\()(?<=\w!))"  # The ! in `string!(` is no negation.
    rf"|(?P<string>{_STRING})|[rs]'(?P<raw>[^']*)'"
    rf"|(?P<path>(?:[A-Za-z_]\w*)?(?:\.\w+|\.{_STRING}|\[{_STRING}\])+)"
    r"|[!=<>]=|&&|\|\||\w+|."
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
    """Holds a condition as Python code, the pod's fields by their names in it, and its strings."""

    code: str
    fields: dict[str, PodField]
    texts: tuple[str, ...]


def expression_test(source: str) -> PodTest:
    """Return the test that a condition is true."""
    translation = _translate(source)
    fields = tuple(dict.fromkeys(translation.fields.values()))
    if len(source) > _CONDITION_CHARACTERS_MAX:
        return PodTest(fields=fields)
    try:
        tree = ast.parse(translation.code, mode="eval").body
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return PodTest(fields=fields)

    def holds(writers: WriterPods) -> bool | None:
        values = {name: field.value_of(writers) for name, field in translation.fields.items()}
        try:
            return _truth_of(tree, values)
        except RecursionError:
            return None

    return PodTest(holds, fields, translation.texts)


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


def _truth_of(node: ast.expr, values: Mapping[str, str | None]) -> bool | None:
    value = _evaluate(node, values)
    return value if isinstance(value, bool) else None


def _evaluate(node: ast.expr, values: Mapping[str, str | None]) -> Any:
    """Return the value of an expression, or `Unknown.VALUE`."""
    truth = None
    match node:
        case ast.Constant(value=constant):
            return constant
        case ast.Name(id=name):
            return values.get(name, Unknown.VALUE)
        case ast.List(elts=elements):
            items = [_evaluate(element, values) for element in elements]
            return Unknown.VALUE if Unknown.VALUE in items else items
        case ast.Call(func=ast.Name(id=name), args=arguments, keywords=[]):
            return _call_if_known(name, [_evaluate(argument, values) for argument in arguments])

        case ast.Compare(left=left, ops=[ast.Eq() | ast.NotEq() as operator], comparators=[right]):
            is_equal = _are_equal(_evaluate(left, values), _evaluate(right, values))
            truth = is_equal if isinstance(operator, ast.Eq) else negate(is_equal)
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            truth = negate(_truth_of(operand, values))
        case ast.BoolOp(op=ast.And(), values=operands):
            truth = all_hold(_truth_of(operand, values) for operand in operands)
        case ast.BoolOp(op=ast.Or(), values=operands):
            all_fail = all_hold(negate(_truth_of(operand, values)) for operand in operands)
            truth = negate(all_fail)
    return Unknown.VALUE if truth is None else truth


def _are_equal(left: object, right: object) -> bool | None:
    return None if Unknown.VALUE in (left, right) else left == right


def _call_if_known(function: str, arguments: list[Any]) -> Any:
    result: Any = Unknown.VALUE
    if Unknown.VALUE in arguments:
        return result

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
