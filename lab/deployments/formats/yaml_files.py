"""Parses YAML and JSON files, and explains their syntax errors.

`yaml_documents` returns typed values, for Kubernetes manifests. `yaml_tree` and `yaml_config`
return strings that know their line, for a shipper's config. No error quotes a value of the file,
because it could be a password.
"""

import re
from collections.abc import Callable
from typing import Any

import yaml

from lab.core.errors import Refused
from lab.deployments.formats.text import NESTING_MAX, Text, TextFile, listed, mistake, section

ALIAS_VALUES_MAX = 50_000
"""YAML aliases may add this many values to a file. A few nested ones can expand to billions."""

# PyYAML reads YAML 1.1 as Kubernetes does (0644 is octal), and its C parser is fast enough for the
# output of `kubectl get`.
_Loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_TYPED_TAGS = {f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool")}
_QUOTED_TEXT = re.compile(r""" ?(['"]).{2,}\1""")
_TEMPLATE = re.compile(r"(?m)^ *(?:- +)?(?:[\w./-]+: +)?(?:\{\{.*?\}\}|\{%.*?%\})")
"""This matches a value that starts with a Helm or Jinja expression: `name: {{ .Values.name }}`."""


def yaml_documents(file: TextFile) -> list[Any]:
    """Return the non-empty documents of a YAML or JSON file, typed as Kubernetes reads them."""
    constructor = yaml.constructor.SafeConstructor()

    def typed_value(node: yaml.ScalarNode) -> Any:
        # YAML 1.1 reads 12:30 as a number in base 60, but Kubernetes keeps it as text.
        if node.tag not in _TYPED_TAGS or ":" in node.value:
            return node.value
        try:
            return constructor.construct_object(node)
        except (ValueError, LookupError):
            return node.value

    return _YamlParser(file, value_of=typed_value, key_of=lambda node: node.value).documents()


def yaml_config(file: TextFile) -> dict[str, Any]:
    """Return the tree of a YAML or JSON config, and refuse one that is not a mapping."""
    tree = yaml_tree(file) or {}
    if not isinstance(tree, dict):
        cause = "it has no settings of the form `name: value`"
        raise mistake(file.label, cause, "write it as a YAML mapping")
    return tree


def yaml_tree(file: TextFile) -> Any:
    """Return the first document of a YAML or JSON file as a tree, or None if there is none."""

    def text_of(node: Any) -> Text:
        return Text(node.value, file.at(node.start_mark.line + 1))

    documents = _YamlParser(file, value_of=text_of, key_of=text_of).documents()
    return documents[0] if documents else None


class _YamlParser:
    """Turns PyYAML's nodes into dicts and lists. Two given functions convert values and keys."""

    def __init__(
        self, file: TextFile, value_of: Callable[[Any], Any], key_of: Callable[[Any], str]
    ) -> None:
        self._file = file
        self._value_of = value_of
        self._key_of = key_of
        # Without aliases, a file has no more values than characters.
        self._values_left = len(file.text) + ALIAS_VALUES_MAX

    def documents(self) -> list[Any]:
        try:
            _check_nesting(self._file)
            nodes = list(yaml.compose_all(self._file.text, _Loader))
        except yaml.YAMLError as error:
            raise _syntax_error(self._file, error) from None

        documents = [self._convert(node, 0) for node in nodes]
        return [document for document in documents if document is not None]

    def _convert(self, node: Any, depth: int) -> Any:
        self._values_left -= 1
        if self._values_left < 0 or depth > NESTING_MAX:  # Only aliases can add depth by now.
            cause = "its YAML aliases refer to themselves or expand to too many values"
            raise Refused(f"read {self._file.label}", cause, "use fewer aliases")

        if isinstance(node, yaml.ScalarNode):
            return None if node.tag.endswith(":null") else self._value_of(node)
        if isinstance(node, yaml.SequenceNode):
            return [self._convert(item, depth + 1) for item in node.value]
        return self._convert_mapping(node, depth)

    def _convert_mapping(self, node: yaml.MappingNode, depth: int) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        for key, item in node.value:
            if not isinstance(key, yaml.ScalarNode):
                # `_syntax_error` recognises the usual cause, a template such as {{ .Values.a }}.
                problem = "a key must be text"
                error = yaml.MarkedYAMLError(problem=problem, problem_mark=key.start_mark)
                raise _syntax_error(self._file, error)

            value = self._convert(item, depth + 1)
            if key.tag.endswith(":merge"):
                # With `<<: [*a, *b]`, the mapping's own keys win over a's, and a's over b's.
                inherited: dict[str, Any] = {}
                for base in reversed(listed(value)):
                    inherited |= section(base)
                mapping = inherited | mapping
            else:
                mapping[self._key_of(key)] = value
        return mapping


def _check_nesting(file: TextFile) -> None:
    """Refuse deep nesting in a first pass, because composing the nodes would overflow the stack."""
    depth = 0
    for event in yaml.parse(file.text, _Loader):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1

        if depth > NESTING_MAX:
            cause = f"it is nested more than {NESTING_MAX} levels deep"
            raise Refused(f"read {file.at(event.start_mark.line + 1)}", cause, "simplify it")


def _syntax_error(file: TextFile, error: Exception) -> Refused:
    mark = getattr(error, "problem_mark", None)
    if mark is None:
        cause = "it has control characters, which YAML does not allow"
        return Refused(f"read {file.label}", cause, "remove them")
    if pasting_error := pasting_mistake(file, mark.line + 1):
        return pasting_error

    lines = file.text.split("\n")
    number = min(mark.line + 1, len(lines))
    cause, advice = _likely_cause(error, lines[number - 1], mark.column)
    return Refused(f"read {file.at(number)}", cause, advice)


def _likely_cause(error: Exception, line: str, column: int) -> tuple[str, str]:
    """Return the cause of a syntax error in this line, and the advice."""
    if _TEMPLATE.search(line):
        cause = "it is a template that was not filled in"
        return cause, "give the chart's folder, or the rendered file"
    if "\t" in line.removesuffix(line.lstrip()):
        cause = "the line is indented with a tab, and YAML allows only spaces"
        return cause, "indent it with spaces"

    # Remove what PyYAML quotes from the file, because it could be a password.
    problem = _QUOTED_TEXT.sub("", str(getattr(error, "problem", "")))

    # "did not find expected key" points to the indentation, but "expected ',' or ']'" does not.
    is_at_line_start = not line[:column].strip()
    if is_at_line_start and "expected" in problem and "','" not in str(error):
        cause = "the indentation does not match the lines above"
        return cause, "give the keys of one group the same indentation"
    advice = "correct this line or the one above; special characters need quotes"
    return f"it is not valid YAML: {problem}", advice


def pasting_mistake(file: TextFile, line_number: int) -> Refused | None:
    """Return an error if this line or the one above shows that it was pasted from a web page."""
    lines = file.text.split("\n")
    for number in (line_number, line_number - 1):
        if not 1 <= number <= len(lines):
            continue
        failure = f"read {file.at(number)}"
        if lines[number - 1].startswith("```"):
            return Refused(failure, "it is a code fence of Markdown", "remove the lines with ```")
        if "\u00a0" in lines[number - 1]:
            cause = "it has a non-breaking space (U+00A0)"
            return Refused(failure, cause, "replace it by a normal space")
    return None
