"""Reads rules from Prometheus' rule files, from `PrometheusRule` objects, and from folders of both.

This module checks the fields, and names the line of a wrong one. Prometheus checks the expressions.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Self, TypeVar

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationError, model_validator
from ruamel.yaml.error import MarkedYAMLError

from lab.core.errors import Command, Refused
from lab.core.text import decode_unicode
from lab.experiments.yaml_source import (
    PARSER_ERRORS,
    refuse_excessive_aliases,
    scalars_as_text_parser,
    to_plain_data,
)

DEFAULT_INTERVAL_S = 30.0
"""kube-prometheus-stack evaluates a group without an `interval` this often."""

FILE_BYTES_MAX = 5_000_000
"""Chosen: a file of this size has about 5,000 rules, and takes half a minute to parse."""

RULE_SUFFIXES = frozenset({".yaml", ".yml", ".json", ".rules"})
_GROUPS_PATTERN = re.compile(r"""\bgroups["']?\s*:""")
_SECONDS_BY_UNIT = {"y": 31536000, "w": 604800, "d": 86400, "h": 3600, "m": 60, "s": 1, "ms": 0.001}
_DURATION_PATTERN = re.compile("".join(rf"(?:(\d{{1,9}}){unit})?" for unit in _SECONDS_BY_UNIT))
_TEMPLATE_ADVICE = "correct the YAML; render a chart first: " + Command("helm template CHART")


def parse_duration_s(text: object) -> float:
    """Return the seconds of a duration such as `1h30m`, or raise `ValueError`."""
    if text in (None, "0"):
        return 0.0
    match = _DURATION_PATTERN.fullmatch(str(text))
    if not text or not match:
        raise ValueError(f"{text!r} is not a duration such as 30s, 5m or 1h30m")
    amounts = zip(match.groups("0"), _SECONDS_BY_UNIT.values(), strict=True)
    return sum(int(amount) * unit_s for amount, unit_s in amounts)


_Seconds = Annotated[float, BeforeValidator(parse_duration_s)]
_LabelName = Annotated[str, Field(pattern=r"^[a-zA-Z_][a-zA-Z0-9_]*$")]


class _Fields(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)

    labels: dict[_LabelName, str | None] | None = None


class _GroupFields(_Fields):
    name: str
    interval: _Seconds = 0
    query_offset: _Seconds = 0
    limit: int = 0
    rules: list[Any] | None = None
    partial_response_strategy: str | None = None  # Only Thanos reads this field.


class _RuleFields(_Fields):
    alert: str | None = None
    record: str | None = Field(None, pattern=r"^[a-zA-Z_:][a-zA-Z0-9_:]*$")
    expr: str
    for_s: _Seconds = Field(0, alias="for")
    keep_firing_for: _Seconds = 0
    annotations: dict[str, str | None] | None = None

    @model_validator(mode="after")
    def _require_one_name(self) -> Self:
        if bool(self.alert) == bool(self.record):
            raise ValueError("a rule needs either `alert` or `record`")
        return self


_Model = TypeVar("_Model", bound=_Fields)


@dataclass(frozen=True, eq=False)
class Rule:
    """Holds an alerting or a recording rule, with the settings of its group.

    Args:
        name: the name of the alert, or of the recorded metric.
        source: the file and the line, as in "rules.yaml:12".
        limit: an evaluation with more series than this fails.
    """

    name: str
    is_alert: bool
    expression: str
    source: str
    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    for_s: float
    keep_firing_for_s: float
    interval_s: float
    query_offset_s: float
    limit: int | None


def load_rules(paths: Sequence[Path], interval_s: float = DEFAULT_INTERVAL_S) -> list[Rule]:
    """Return the rules of these files and folders. `interval_s` is for groups that have none.

    Raises:
        Refused: a path has no rules, a file or a rule is wrong, or no rule is an alert.
    """
    rules_by_file: dict[Path, list[Rule]] = {}
    for path in paths:
        files = [path]
        if path.is_dir():
            files = [
                file for file in sorted(path.rglob("*")) if file.suffix.lower() in RULE_SUFFIXES
            ]

        found = {file.resolve(): list(_read_file(file, interval_s)) for file in files}
        if not any(found.values()):
            cause = "it has neither `groups` with rules nor a PrometheusRule"
            advice = "save those of your cluster: " + Command(
                "kubectl get prometheusrules --all-namespaces --output yaml > rules.yaml"
            )
            raise Refused(f"read the rules in {path}", cause, advice)
        rules_by_file |= found

    rules = [rule for of_file in rules_by_file.values() for rule in of_file]
    if not any(rule.is_alert for rule in rules):
        raise Refused("test the rules", "all are recording rules", "add the files with your alerts")
    return rules


def _read_file(file: Path, interval_s: float) -> Iterator[Rule]:
    for holder in _find_group_holders(_parse_documents(file)):
        for group_node in _list_in(holder, "groups", file):
            group = _validate(_GroupFields, group_node, file)
            for rule_node in _list_in(group_node, "rules", file):
                fields = _validate(_RuleFields, rule_node, file)
                yield Rule(
                    name=str(fields.alert or fields.record),
                    is_alert=bool(fields.alert),
                    expression=fields.expr,
                    source=_position(file, rule_node),
                    labels=_as_texts(group.labels) | _as_texts(fields.labels),
                    annotations=_as_texts(fields.annotations),
                    for_s=fields.for_s,
                    keep_firing_for_s=fields.keep_firing_for,
                    interval_s=group.interval or interval_s,
                    query_offset_s=group.query_offset,
                    limit=group.limit or None,
                )


def _parse_documents(file: Path) -> list[Any]:
    what = f"read the rules in {file}"
    try:
        with file.open("rb") as stream:
            raw = stream.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        advice = "give --rules a file or a folder that you can read"
        raise Refused(what, error.strerror or str(error), advice) from error
    if len(raw) > FILE_BYTES_MAX:
        raise Refused(what, f"it has more than {FILE_BYTES_MAX / 1e6:g} MB", "split the file")

    text = decode_unicode(raw, what, "save the file as UTF-8")
    if not _GROUPS_PATTERN.search(text):  # A folder of manifests has many other files.
        return []

    try:
        refuse_excessive_aliases(text, what)
        return list(scalars_as_text_parser().load_all(text))
    except MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        cause = f"{file}:{mark.line + 1}: {error.problem or error.context}"
        raise Refused(what, cause, _TEMPLATE_ADVICE) from error
    except PARSER_ERRORS as error:
        raise Refused(what, f"it is not YAML: {error}", _TEMPLATE_ADVICE) from error


def _find_group_holders(documents: Sequence[Any]) -> Iterator[Any]:
    """Yield each rule file and each `spec` of a PrometheusRule, also from a list of objects."""
    for document in documents:
        match document:
            case {"kind": "PrometheusRule", "spec": {"groups": _}}:
                yield document["spec"]
            case {"items": [*objects]}:
                yield from _find_group_holders(objects)
            case {"groups": _}:
                yield document


def _list_in(parent: Any, field: str, file: Path) -> list[Any]:
    entries = parent.get(field) or []
    if not isinstance(entries, list) or not all(isinstance(entry, Mapping) for entry in entries):
        cause = f"{_position(file, parent, field)}: {field} must be a list of entries with fields"
        raise Refused("read the rules", cause, "begin each entry with a dash")
    return entries


def _validate(model: type[_Model], node: Any, file: Path) -> _Model:
    try:
        return model.model_validate(to_plain_data(node))
    except ValidationError as error:
        # A misspelt field is also a missing one, but only the former has a line.
        mistake = min(error.errors(), key=lambda found: found["type"] == "missing")
        field = str(mistake["loc"][0]) if mistake["loc"] else None
        message = mistake["msg"].removeprefix("Value error, ")
        if mistake["type"] == "extra_forbidden":
            message = "Prometheus has no such field"
        cause = ": ".join(filter(None, [_position(file, node, field), field, message]))
        raise Refused("read the rules", cause, "correct this line") from error


def _position(file: Path, node: Any, field: str | None = None) -> str:
    """Return "FILE:LINE" for a field, or for its entry if the entry lacks that field."""
    line, *_ = (node.lc.data or {}).get(field, [node.lc.line])
    return f"{file}:{line + 1}"


def _as_texts(values: Mapping[str, str | None] | None) -> dict[str, str]:
    return {name: value or "" for name, value in (values or {}).items()}
