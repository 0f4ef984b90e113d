"""Turns a condition of Filebeat into a predicate on a pod, which is true, false or unknown.

A condition is a tree of operators, such as `{not: {equals: {kubernetes.namespace: shop}}}`. Each
comparison in it becomes a regular expression, and any other operator has an unknown result.
"""

import re
from collections.abc import Iterator
from typing import Any

from lab.core.trees import strings
from lab.deployments.formats.pod_rules import (
    PodCondition,
    all_of,
    any_of,
    field_matches,
    undecidable,
)
from lab.deployments.formats.text import listed, section, sections

_ANY_VALUE = ""  # The empty pattern is found in every text.


def parse_condition(condition: Any) -> PodCondition:
    """Convert a condition. If it has several operators, all must be true."""
    parts = []
    for operator, operand in section(condition).items():
        if operator in ("and", "or"):
            combine = all_of if operator == "and" else any_of
            parts.append(combine(list(map(parse_condition, sections(operand)))))
        elif operator == "not":
            parts.append(parse_condition(operand).negated())
        elif operator == "has_fields":
            parts += [field_matches(path, _ANY_VALUE) for path in strings(operand)]
        elif operator in ("equals", "contains", "regexp"):
            for path, value in _leaves(operand):
                parts.append(field_matches(path, _as_pattern(operator, value)))
        else:
            parts.append(undecidable())
    return all_of(parts) if parts else undecidable()


def _as_pattern(operator: str, value: str) -> str:
    # A variable stays unescaped, so that `field_matches` sees it and leaves the result unknown.
    if operator == "regexp" or "${" in value:
        return value
    return f"^{re.escape(value)}$" if operator == "equals" else re.escape(value)


def _leaves(tree: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield each value of a tree with its dotted path: ("kubernetes.namespace", "shop")."""
    if isinstance(tree, dict):
        for key, child in tree.items():
            yield from _leaves(child, f"{path}.{key}" if path else key)
    else:
        for value in listed(tree):
            yield path, str(value)
