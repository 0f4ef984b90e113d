"""Reads rules from Prometheus' rule files, from `PrometheusRule` objects, and from folders of both.

This module checks the fields, and names the line of a wrong one. Prometheus checks the expressions.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Annotated, Any, Self, TypeVar

from pydantic import BaseModel, BeforeValidator, Field, ValidationError, model_validator
from ruamel.yaml.error import MarkedYAMLError

from lab.core.errors import Command, Refused
from lab.core.text import decode_unicode
from lab.experiments import yaml_source

DEFAULT_INTERVAL_S = 30.0
"""kube-prometheus-stack evaluates a group without an `interval` this often."""

FILE_BYTES_MAX = 5_000_000
"""Chosen: a file of this size has about 5,000 rules."""

_SUFFIXES = frozenset({".yaml", ".yml", ".json", ".rules"})
_SECONDS_BY_UNIT = {"y": 31536000, "w": 604800, "d": 86400, "h": 3600, "m": 60, "s": 1, "ms": 0.001}
_DURATION_PATTERN = re.compile("0|" + "".join(rf"(?:(\d{{1,9}}){u})?" for u in _SECONDS_BY_UNIT))


def _parse_duration_s(text: object) -> float:
    match = _DURATION_PATTERN.fullmatch(str(text or ""))
    if not match:
        raise ValueError(f"{text!r} is not a duration such as 30s, 5m or 1h30m")
    amounts = zip(match.groups("0"), _SECONDS_BY_UNIT.values(), strict=True)
    return sum(int(amount) * unit_s for amount, unit_s in amounts)


_Seconds = Annotated[float, BeforeValidator(_parse_duration_s)]
_Texts = Annotated[dict[str, str], BeforeValidator(lambda texts: texts or {})]
_Model = TypeVar("_Model", bound=BaseModel)


class Group(BaseModel, extra="forbid"):
    """Holds the settings of a rule's group."""

    name: str
    interval: _Seconds = 0
    labels: _Texts = {}

    # These fields are valid, but the lab does not apply them.
    limit: int | None = None
    query_offset: _Seconds = 0
    partial_response_strategy: str | None = None


class Rule(BaseModel, extra="forbid"):
    """Holds an alerting or a recording rule. `source` is its place, as in "rules.yaml:12"."""

    source: str
    group: Group
    alert: str | None = None
    record: str | None = Field(None, pattern=r"^[a-zA-Z_:][a-zA-Z0-9_:]*$")
    expr: str
    for_s: _Seconds = Field(0, alias="for")
    keep_firing_for_s: _Seconds = Field(0, alias="keep_firing_for")
    labels: _Texts = {}
    annotations: _Texts = {}

    @model_validator(mode="after")
    def _require_one_name(self) -> Self:
        if bool(self.alert) == bool(self.record):
            raise ValueError("a rule needs either `alert` or `record`")
        return self


def load_rules(paths: Sequence[Path]) -> list[Rule]:
    """Return the rules of these files and folders, or raise `Refused` for the first mistake."""
    rules_by_file: dict[Path, list[Rule]] = {}
    for path in paths:
        files = [path]
        if path.is_dir():
            files = [file for file in sorted(path.rglob("*")) if file.suffix.lower() in _SUFFIXES]

        found = {file.resolve(): list(_read_file(file)) for file in files}
        if not any(found.values()):
            cause = "it has neither `groups` with rules nor a PrometheusRule"
            save = Command("kubectl get prometheusrules --all-namespaces -o yaml > rules.yaml")
            raise Refused(f"read the rules in {path}", cause, "save your cluster's: " + save)
        rules_by_file |= found

    rules = [rule for of_file in rules_by_file.values() for rule in of_file]
    if not any(rule.alert for rule in rules):
        raise Refused("test the rules", "all are recording rules", "add the files with your alerts")
    return rules


def _read_file(file: Path) -> Iterator[Rule]:
    for holder in _find_group_holders(_parse_documents(file)):
        for group_node in _list_in(holder, "groups", file):
            group = _validate(Group, group_node, file)
            for node in _list_in(group_node, "rules", file):
                yield _validate(Rule, node, file, source=_position(file, node), group=group)


def _parse_documents(file: Path) -> list[Any]:
    what = f"read the rules in {file}"
    advice = "correct the YAML; a chart must be rendered first: " + Command("helm template CHART")
    try:
        if file.stat().st_size > FILE_BYTES_MAX:
            raise Refused(what, f"it has more than {FILE_BYTES_MAX / 1e6:g} MB", "split the file")
        text = decode_unicode(file.read_bytes(), what, "save the file as UTF-8")
        if not re.search(r"""\bgroups["']?\s*:""", text):  # A folder may have other manifests.
            return []
        yaml_source.refuse_excessive_aliases(text, what)
        return list(yaml_source.scalars_as_text_parser().load_all(text))
    except OSError as error:
        raise Refused(what, str(error.strerror), "give --rules a file or a folder") from error
    except MarkedYAMLError as error:
        line = (error.problem_mark or error.context_mark).line + 1
        raise Refused(what, f"{file}:{line}: {error.problem or error.context}", advice) from error
    except yaml_source.PARSER_ERRORS as error:
        raise Refused(what, f"it is not YAML: {error}", advice) from error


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


def _validate(model: type[_Model], node: Any, file: Path, **more_fields: object) -> _Model:
    try:
        fields = {name: value for name, value in node.items() if name != "rules"}
        return model.model_validate(yaml_source.to_plain_data(fields) | more_fields)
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
