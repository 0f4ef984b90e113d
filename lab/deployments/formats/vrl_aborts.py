"""Finds the condition under which a script in Vector's VRL aborts, which drops the log line.

    ns = .kubernetes.pod_namespace
    if ns == "kube-system" { abort }

This script keeps the lines of a pod unless `.kubernetes.pod_namespace == "kube-system"`. Here `ns`
is an *alias*: a variable that is assigned only once, and can be replaced by its value. A block
aborts if any of its statements does, and an `if` aborts if the branch that it selects does.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from lab.deployments.formats.pod_expressions import parse_expression
from lab.deployments.formats.pod_rules import (
    ALWAYS,
    PodCondition,
    all_of,
    any_of,
    pod_field,
    undecidable,
)

_STRING = r'"(?:[^"\\]|\\.)*"'
_WORD = re.compile(
    r"#.*"  # a comment
    rf"|{_STRING}|[rst]'[^']*'"  # "text" or r'regex'
    r"|\w+!\("  # the start of a call such as string!(
    rf"|(?:\.{_STRING}|[\w.])+"  # a name, or a path such as .labels."a/b"
    r"|[!=<>]=|&&|\|\||\?\?|\n|\S"  # an operator, a line break, or any other character
)
_STATEMENT_ENDS = ("\n", ";")
_CONTINUING_WORDS = ("&&", "||", "??", "=", "==", "!=", "else")  # These continue in the next line.
_WORDS_MAX = 5000
_ALIAS_CHARACTERS_MAX = 5000

_Words = Sequence[str]
_Aliases = dict[str, str]
"""This maps a variable to the source of its value: {"ns": "(.kubernetes.pod_namespace)"}."""


def script_keeps(source: str) -> PodCondition:
    """Return the condition that a script does not abort. It is true, false or unknown for a pod."""
    words = [word for word in _WORD.findall(source) if not word.startswith("#")]
    if len(words) > _WORDS_MAX:
        return undecidable()
    try:
        keeps = _block_aborts(words, _find_aliases(words)).negated()
    except RecursionError:
        return undecidable()

    may_end_early = "return" in words
    changes_metadata = any(map(_holds_pod_metadata, _assigned_names(words)))
    if may_end_early or changes_metadata:
        return undecidable(keeps.fields)  # The fields still tell the user what the script reads.
    return keeps


def _block_aborts(block: _Words, aliases: _Aliases) -> PodCondition:
    aborting = (statement for statement in _statements(block) if "abort" in statement)
    return any_of([_statement_aborts(statement, aliases) for statement in aborting])


def _statement_aborts(statement: _Words, aliases: _Aliases) -> PodCondition:
    if statement[0] == "abort":
        return ALWAYS
    if statement[0] == "{":
        body, _ = _split_block(statement)
        return _block_aborts(body, aliases)
    if statement[0] != "if" or "{" not in statement:
        return undecidable()

    opening = statement.index("{")
    condition = parse_expression(_to_source(statement[1:opening], aliases))
    body, rest = _split_block(statement[opening:])
    else_body = rest[1:]  # This follows `else`, and is a block or another `if`.

    then_aborts = all_of([condition, _block_aborts(body, aliases)])
    else_aborts = all_of([condition.negated(), _block_aborts(else_body, aliases)])
    return any_of([then_aborts, else_aborts])


def _with_depths(words: _Words) -> Iterator[tuple[str, int]]:
    """Yield each word with the number of brackets that are open after it."""
    depth = 0
    for word in words:
        if word in ("{", "(", "[") or word.endswith("!("):
            depth += 1
        elif word in ("}", ")", "]"):
            depth -= 1
        yield word, depth


def _statements(block: _Words) -> list[list[str]]:
    """Split a block at each `;` or line break that is outside of brackets and ends a statement."""
    statements: list[list[str]] = [[]]
    for word, depth in _with_depths(block):
        # An `else` at the start of a line continues the previous statement.
        if word == "else" and not statements[-1] and len(statements) > 1:
            statements.pop()

        current = statements[-1]
        if word not in _STATEMENT_ENDS or depth:
            current.append(word)
        elif current and current[-1] not in _CONTINUING_WORDS:
            statements.append([])
    return [statement for statement in statements if statement]


def _split_block(words: _Words) -> tuple[_Words, _Words]:
    """Split `{ abort } else { ... }` into the block's content, `abort`, and the words after it."""
    for index, (_, depth) in enumerate(_with_depths(words)):
        if depth == 0:
            return words[1:index], words[index + 1 :]
    return words[1:], []


def _assigned_names(words: _Words) -> Iterator[str]:
    """Yield the variable or field of each assignment, and both names of `value, error = ...`."""
    for index, word in enumerate(words):
        if word == "=":
            last_three_words = words[max(index - 3, 0) : index]
            match last_three_words:
                case [value, ",", error]:
                    yield from (value, error)
                case [*_, name]:
                    yield name


def _find_aliases(words: _Words) -> _Aliases:
    """Return the variables and fields that are assigned only once, and outside of any block."""
    assignments = Counter(_assigned_names(words))
    aliases: _Aliases = {}
    for name, *rest in _statements(words):
        if rest[:1] == ["="] and assignments[name] == 1:
            # Aliases of aliases could grow without limit. A condition with an alias that is cut is
            # unknown, because `parse_expression` takes fewer characters than are left.
            aliases[name] = f"({_to_source(rest[1:], aliases)})"[:_ALIAS_CHARACTERS_MAX]
    return aliases


def _holds_pod_metadata(name: str) -> bool:
    if name in (".", ".kubernetes"):
        return True
    return name.startswith(".") and pod_field(name) is not None


def _to_source(words: _Words, aliases: _Aliases) -> str:
    return " ".join(aliases.get(word, word) for word in words)
