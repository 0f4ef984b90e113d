"""Applies Prometheus's relabeling rules to the lab's pods, to learn whether they are dropped.

Kubernetes service discovery gives each pod labels such as `__meta_kubernetes_namespace`. Each rule
in turn then changes the labels, or keeps or drops the pod. These two rules keep the namespace shop:

    - {source_labels: [__meta_kubernetes_namespace], target_label: ns}
    - {source_labels: [ns], regex: shop, action: keep}

The *writers* are the lab's pods, which write the log lines of a test.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Self

from lab.deployments.formats.alloy_syntax import COMPUTED
from lab.deployments.formats.pod_rules import (
    FieldKind,
    PodCondition,
    PodField,
    PodRule,
    Truth,
    compiled,
    with_underscores,
)
from lab.deployments.formats.text import Text, listed, where
from lab.deployments.writer_pods import WriterPods

META_PREFIX = "__meta_kubernetes_"
_KIND_BY_META_PATTERN: dict[str, FieldKind] = {
    "namespace": "namespace",
    "pod_label_(?P<key>.+)": "label",
    "pod_annotation_(?P<key>.+)": "annotation",
    "pod_container_name": "container",
    "pod_controller_kind": "controller kind",
    "pod_controller_name": "controller name",
}
_PRESENCE_LABEL = re.compile(rf"{META_PREFIX}pod_(label|annotation)present_(.+)")
"""A label such as `..._pod_labelpresent_app` is "true" if the pod has the label app."""

_UNKNOWN: Final = None  # The lab does not know this value or result. A missing label is "".
_Labels = dict[str, str | None]


@dataclass(frozen=True, slots=True)
class Rule:
    """Holds a relabeling rule, and its file and line. `regex` is None if the rule sets none."""

    place: str
    action: str
    source_labels: list[str]
    regex: str | None
    separator: str = ";"
    target_label: str = ""
    replacement: str = "$1"

    @classmethod
    def read(cls, settings: Mapping[str, Any]) -> Self:
        def text(key: str, if_absent: str = "") -> str:
            return str(settings.get(key, if_absent) or "")  # A key without a value is empty.

        return cls(
            place=where(settings) or where(settings.get("action")),
            action=text("action").lower() or "replace",
            source_labels=[str(label) for label in listed(settings.get("source_labels"))],
            regex=text("regex") if "regex" in settings else None,
            separator=text("separator", if_absent=";"),
            target_label=text("target_label"),
            replacement=text("replacement", if_absent="$1"),
        )

    def compile_regex(self) -> re.Pattern[str] | None:
        """Return None if Python may misread the regex."""
        return compiled("(.*)" if self.regex is None else self.regex)

    def expand_replacement(self, match: re.Match[str]) -> str:
        """Return the replacement, with the match's groups in place of `$1` or `${name}`."""
        groups = {str(number): text for number, text in enumerate((match[0], *match.groups()))}
        groups |= match.groupdict()

        def group_text(reference: re.Match[str]) -> str:
            return groups.get(reference["braced"] or reference["bare"]) or ""

        return re.sub(r"\$\{(?P<braced>\w+)\}|\$(?P<bare>\w+)", group_text, self.replacement)


def pod_rules(rules: Sequence[Rule]) -> Iterator[PodRule]:
    """Yield a condition for each rule that keeps or drops a pod by its metadata."""
    # A rule may read a label that an earlier rule has made from the metadata, such as `ns` above.
    fields_by_label: dict[str, list[PodField]] = {}
    for index, rule in enumerate(rules):
        earlier_rules = rules[:index]
        fields = []
        for label in rule.source_labels:
            fields += fields_by_label.get(label) or _source_fields(label, earlier_rules)

        if rule.action in ("keep", "drop") and fields:
            # The lab searches the patterns for values that would pass, starting at this rule.
            patterns = tuple(step.regex or "" for step in (rule, *reversed(earlier_rules)))
            keeps = PodCondition(
                holds=partial(_keeps, rule, earlier_rules),
                fields=tuple(dict.fromkeys(fields)),
                texts=patterns,
            )
            yield PodRule(Text(f"{rule.action} rule", rule.place), keeps)
        elif rule.target_label:
            fields_by_label.setdefault(rule.target_label, []).extend(fields)


def _source_fields(label: str, earlier_rules: Sequence[Rule]) -> list[PodField]:
    field = _discovered_field(label) or _mapped_field(label, earlier_rules)
    return [field] if field else []


def _discovered_field(label: str) -> PodField | None:
    """Return the metadata behind a discovered label: `..._pod_label_app` is the label app."""
    label = _PRESENCE_LABEL.sub(rf"{META_PREFIX}pod_\1_\2", label)
    for pattern, kind in _KIND_BY_META_PATTERN.items():
        if match := re.fullmatch(META_PREFIX + pattern, label):
            return PodField(kind, _with_punctuation(match.groupdict().get("key", "")))
    return None


def _with_punctuation(key: str) -> str:
    """Restore a well-known label: app_kubernetes_io_part_of is app.kubernetes.io/part-of."""
    key = re.sub(r"^app_kubernetes_io_", "app.kubernetes.io/", key)
    return key.replace("/part_", "/part-")


def _mapped_field(label: str, earlier_rules: Sequence[Rule]) -> PodField | None:
    """Return the pod's label that an earlier `labelmap` has copied to this name."""
    if label.startswith("__"):
        return None
    for rule in earlier_rules:
        if rule.action == "labelmap" and (rule.regex or "").startswith(f"{META_PREFIX}pod_label_("):
            return _discovered_field(f"{META_PREFIX}pod_label_{label}")
    return None


def _keeps(rule: Rule, earlier_rules: Sequence[Rule], writers: WriterPods) -> Truth:
    """Relabel the writers by the earlier rules, and return whether this rule keeps them."""
    labels: _Labels = {}
    for kind, entries in (("label", writers.all_labels), ("annotation", writers.annotations)):
        for key, value in entries.items():
            labels[f"{META_PREFIX}pod_{kind}_{with_underscores(key)}"] = value
    for earlier_rule in earlier_rules:
        labels |= _changed_labels(earlier_rule, labels, writers)

    text = _source_text(rule, labels, writers)
    regex = rule.compile_regex()
    if text is _UNKNOWN or regex is None:
        return _UNKNOWN
    matches = bool(regex.fullmatch(text))
    return matches if rule.action == "keep" else not matches


def _changed_labels(rule: Rule, labels: _Labels, writers: WriterPods) -> _Labels:
    """Return the labels that a rule sets. If the lab cannot compute a value, it is `_UNKNOWN`."""
    regex = rule.compile_regex()
    if rule.action == "labelmap" and regex:
        copies = {}
        for name, value in labels.items():
            if match := regex.fullmatch(name):
                copies[rule.expand_replacement(match)] = value
        return copies

    # The actions keepequal and dropequal only read their target.
    if not rule.target_label or rule.action.endswith("equal"):
        return {}

    text = _source_text(rule, labels, writers)
    is_modelled = rule.action == "replace" and rule.replacement != COMPUTED
    if not is_modelled or text is _UNKNOWN or regex is None:
        return {rule.target_label: _UNKNOWN}
    match = regex.fullmatch(text)
    return {rule.target_label: rule.expand_replacement(match)} if match else {}


def _source_text(rule: Rule, labels: _Labels, writers: WriterPods) -> str | None:
    """Return the joined values of a rule's source labels, or `_UNKNOWN` if one is unknown."""
    values = []
    for label in rule.source_labels:
        value = labels[label] if label in labels else _discovered_value(label, writers)
        if value is _UNKNOWN:
            return _UNKNOWN
        values.append(value)
    return rule.separator.join(values)


def _discovered_value(label: str, writers: WriterPods) -> str | None:
    field = _discovered_field(label)
    if field is None:
        # The discovery sets more labels than the lab models.
        return _UNKNOWN if label.startswith(("__meta_", "__address__", COMPUTED)) else ""

    value = field.value_of(writers)
    if value is None:  # The writers lack this label or annotation.
        return ""
    return "true" if _PRESENCE_LABEL.fullmatch(label) else value
