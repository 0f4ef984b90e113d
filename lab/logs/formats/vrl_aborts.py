"""Finds the condition under which a script in Vector's VRL aborts, which drops the line."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from lab.logs.formats.pod_expressions import expression_test
from lab.logs.formats.pod_rules import PodTest, all_of, any_of, pod_field

_STRING = r'"(?:[^"\\]|\\.)*"'
_WORD = re.compile(rf"#.*|{_STRING}|[rst]'[^']*'|\w+!\(|(?:\.{_STRING}|[\w.])+|[!=<>]=|&&|\|\||\?\?|\n|\S")
"""A path such as `.labels."a/b"` is one word, and so is the start of a call such as `string!(`."""
_ENDS_OF_STATEMENT = ("\n", ";")
_CONTINUING = ("&&", "||", "??", "=", "==", "!=", "else")
"""A statement goes on in the next line after one of these."""
_WORDS_MAX = 5000
_ALWAYS = PodTest(lambda _: True)

Words = Sequence[str]


def script_keeps(source: str) -> PodTest:
    """Return the test that the script does not abort. Whatever the lab cannot interpret has an unknown result."""
    words = [word for word in _WORD.findall(source) if not word.startswith("#")]
    if len(words) > _WORDS_MAX:
        return PodTest()
    try:
        keeps = _aborts(words, _aliases(words)).negated()
    except RecursionError:
        return PodTest()
    if "return" in words or _changes_pod_fields(words):
        return PodTest(fields=keeps.fields)
    return keeps


def _aborts(block: Words, aliases: dict[str, str]) -> PodTest:
    return any_of([_statement_aborts(statement, aliases) for statement in _statements(block) if "abort" in statement])


def _statement_aborts(statement: Words, aliases: dict[str, str]) -> PodTest:
    if statement[0] == "abort":
        return _ALWAYS
    if statement[0] == "{":
        body, _ = _split_block(statement)
        return _aborts(body, aliases)
    if statement[0] != "if" or "{" not in statement:
        return PodTest()
    opening = statement.index("{")
    condition = expression_test(_source(statement[1:opening], aliases))
    body, rest = _split_block(statement[opening:])
    otherwise = rest[1:]  # This follows `else`, and is a block or another `if`.
    return any_of([all_of([condition, _aborts(body, aliases)]), all_of([condition.negated(), _aborts(otherwise, aliases)])])


def _with_depths(words: Words) -> Iterator[tuple[str, int]]:
    """Yield each word with the number of brackets that are open after it."""
    depth = 0
    for word in words:
        if word in ("{", "(", "[") or word.endswith("!("):
            depth += 1
        elif word in ("}", ")", "]"):
            depth -= 1
        yield word, depth


def _statements(block: Words) -> list[list[str]]:
    """Split a block into its statements, which have no line breaks outside of brackets."""
    statements: list[list[str]] = [[]]
    for word, depth in _with_depths(block):
        if word == "else" and not statements[-1] and len(statements) > 1:
            statements.pop()
        if word not in _ENDS_OF_STATEMENT or depth:
            statements[-1].append(word)
        elif statements[-1] and statements[-1][-1] not in _CONTINUING:
            statements.append([])
    return [statement for statement in statements if statement]


def _split_block(words: Words) -> tuple[Words, Words]:
    """Return the content of the block with which the words begin, and what follows it."""
    closing = next((index for index, (_, depth) in enumerate(_with_depths(words)) if not depth), len(words))
    return words[1:closing], words[closing + 1 :]


def _assigned(words: Words) -> list[str]:
    """Return the variable or field of each assignment. In `value, error = ...` that is both."""
    names = []
    for index in (index for index, word in enumerate(words) if word == "=" and index):
        names.append(words[index - 1])
        if index > 2 and words[index - 2] == ",":
            names.append(words[index - 3])
    return names


def _aliases(words: Words) -> dict[str, str]:
    """Return the source of the value of each variable or field that is assigned only once, and outside of any block."""
    assignments = Counter(_assigned(words))
    aliases: dict[str, str] = {}
    for name, *rest in _statements(words):
        if rest[:1] == ["="] and assignments[name] == 1:
            aliases[name] = f"({_source(rest[1:], aliases)})"[:_WORDS_MAX]
    return aliases


def _changes_pod_fields(words: Words) -> bool:
    return any(name in (".", ".kubernetes") or pod_field(name) for name in _assigned(words) if name.startswith("."))


def _source(words: Words, aliases: dict[str, str]) -> str:
    return " ".join(aliases.get(word, word) for word in words)
