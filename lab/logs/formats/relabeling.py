"""Finds the rules by which Alloy and Promtail select pods, and applies them to the lab's pods.

Both programs use Prometheus's *relabeling*. The discovery gives each pod labels such as
`__meta_kubernetes_namespace`, and each rule in turn changes the labels, or keeps or drops the pod.
Here, a *route* is the list of rules between the discovery of pods and one reader of logs. A pod's
lines arrive if all rules of some route keep the pod. So an empty route keeps every pod, and also
stands for a route that the lab cannot follow. The *writers* are the pods that write a test's lines.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.alloy_syntax import COMPUTED, Block, parse_into
from lab.logs.formats.pod_rules import (
    FieldKind,
    PodField,
    PodRule,
    PodTest,
    compiled,
    with_underscores,
)
from lab.logs.formats.text import Text, TextFile, listed, section, sections, strings, where
from lab.logs.formats.yaml_files import yaml_tree
from lab.logs.writer_pods import WriterPods

_Rule = Mapping[str, Any]
"""This is a rule as Promtail writes it: {"source_labels": [...], "regex": ..., "action": ...}."""
_Labels = dict[str, str | None]  # None is a value that the lab does not know.

_META = "__meta_kubernetes_"
_META_FIELDS: dict[str, FieldKind] = {
    "namespace": "namespace",
    "pod_label_(.+)": "label",
    "pod_annotation_(.+)": "annotation",
    "pod_container_name": "container",
    "pod_controller_kind": "controller kind",
    "pod_controller_name": "controller name",
}
_PRESENCE_LABEL = re.compile(rf"{_META}pod_(label|annotation)present_(.+)")
_POD_LOGS = re.compile(r"/log/(?:pods|containers|\*)")
_EQUALITY_SELECTOR = re.compile(r"(?:^|,)\s*([\w./-]+)\s*==?\s*([\w.-]+)\s*(?=,|$)")
_OPAQUE_SOURCE = re.compile(
    r"import\.|remotecfg|loki\.source\.(?:podlogs|docker)|otelcol\.receiver\.file"
)
"""These blocks of Alloy may read the pods' logs by rules that the lab cannot follow."""
_ROUTES_MAX = 50
_COMPONENTS_PER_ROUTE_MAX = 10  # This ends the search if components refer to each other.


def relabeling_routes(files: Iterable[TextFile]) -> list[list[PodRule]]:
    """Return the routes of all Alloy and Promtail configs among these files."""
    alloy_config = Block(Text(""))
    routes: list[list[_Rule]] = []
    for file in files:
        if "loki.source." in file.text or "discovery." in file.text:
            parse_into(alloy_config, file)
        if re.search(r"(?m)^scrape_configs:", file.text):
            with suppress(Refused):
                routes += _promtail_routes(section(yaml_tree(file)))

    routes += _alloy_routes(alloy_config)
    return [list(_pod_rules(route)) for route in routes]


def _promtail_routes(config: dict[str, Any]) -> Iterator[list[_Rule]]:
    for job in sections(config.get("scrape_configs")):
        if any(map(_POD_LOGS.search, strings(job.get("static_configs")))):
            yield []

        for discovery in sections(job.get("kubernetes_sd_configs")):
            if discovery.get("role") == "pod":
                namespaces = section(discovery, "namespaces").get("names")
                limits = _discovery_rules(namespaces, sections(discovery.get("selectors")))
                yield [*limits, *sections(job.get("relabel_configs"))]


def _discovery_rules(namespaces: Any, selectors: Sequence[_Rule]) -> Iterator[_Rule]:
    """Yield the limits of a discovery as rules. In a selector, only KEY=VALUE counts."""
    if names := list(strings(namespaces)):
        yield _keep_rule(f"{_META}namespace", "|".join(names), where(names))

    for selector in strings([entry.get("label") for entry in selectors]):
        for key, value in _EQUALITY_SELECTOR.findall(selector):
            yield _keep_rule(f"{_META}pod_label_{key}", re.escape(value), where(selector))


def _keep_rule(label: str, regex: str, place: str) -> _Rule:
    return {"source_labels": [label], "regex": regex, "action": Text("keep", place)}


def _alloy_routes(scope: Block) -> Iterator[list[_Rule]]:
    components = {f"{block.kind}.{block.label}": block for block in scope.children}
    for block in scope.children:
        if block.kind == "declare":
            yield from _alloy_routes(block)
        elif block.kind in ("loki.source.file", "loki.source.kubernetes"):
            yield from _routes_to(block, components, _COMPONENTS_PER_ROUTE_MAX)
        elif _OPAQUE_SOURCE.match(block.kind):
            yield []


def _routes_to(block: Block, components: Mapping[str, Block], steps_left: int) -> list[list[_Rule]]:
    """Follow a component's targets back to the discoveries, and collect the rules on the way."""
    if block.kind == "discovery.kubernetes":
        if block.value("role") != "pod":
            return []
        namespaces = [entry.get("names") for entry in block.values_of_children("namespaces")]
        return [list(_discovery_rules(namespaces, block.values_of_children("selectors")))]

    targets = block.attributes.get("targets") or block.attributes.get("path_targets") or []
    routes: list[list[_Rule]] = []
    if not targets or any(map(_POD_LOGS.search, targets)):
        routes.append([])

    # A reference such as discovery.relabel.pods.output is a component's name and one more word.
    references = (token for token in targets if re.fullmatch(r"\w+(?:\.\w+){2,}", token))
    for name in dict.fromkeys(reference.rpartition(".")[0] for reference in references):
        if name in components and steps_left:
            routes += _routes_to(components[name], components, steps_left - 1)
        else:
            routes.append([])

    rules = block.values_of_children("rule")
    return [[*route, *rules] for route in routes[:_ROUTES_MAX]]


def _pod_rules(route: Sequence[_Rule]) -> Iterator[PodRule]:
    """Yield the rules that keep or drop a pod by its metadata.

    Such a rule may look at a label that earlier rules have made, so each label's origin is tracked.
    """
    origins: dict[str, list[PodField]] = {}
    patterns: list[str] = []
    for index, rule in enumerate(route):
        patterns.insert(0, str(rule.get("regex") or ""))
        fields = []
        for label in _source_labels(rule):
            if origins.get(label):
                fields += origins[label]
            elif field := _discovered_field(label) or _mapped_field(label, route[:index]):
                fields.append(field)

        action = _action(rule)
        if action in ("keep", "drop") and fields:
            title = Text(f"{action} rule", where(rule) or where(rule["action"]))
            keeps = partial(_last_rule_keeps, route[: index + 1])
            yield PodRule(title, PodTest(keeps, tuple(dict.fromkeys(fields)), tuple(patterns)))
        elif target := rule.get("target_label"):
            origins.setdefault(str(target), []).extend(fields)


def _action(rule: _Rule) -> str:
    return str(rule.get("action") or "replace").lower()


def _source_labels(rule: _Rule) -> list[str]:
    return [str(label) for label in listed(rule.get("source_labels"))]


def _regex(rule: _Rule) -> re.Pattern[str] | None:
    return compiled(str(rule.get("regex", "(.*)") or ""))


def _discovered_field(label: str) -> PodField | None:
    """Return the metadata from which the discovery makes a label."""
    label = _PRESENCE_LABEL.sub(rf"{_META}pod_\1_\2", label)
    for pattern, kind in _META_FIELDS.items():
        if match := re.fullmatch(_META + pattern, label):
            # The discovery has replaced all punctuation. Restore that of the well-known labels.
            key = re.sub(r"^app_kubernetes_io_", "app.kubernetes.io/", "".join(match.groups()))
            return PodField(kind, key.replace("/part_", "/part-"))
    return None


def _mapped_field(label: str, earlier_rules: Sequence[_Rule]) -> PodField | None:
    """Return the pod's label that an earlier `labelmap` has copied to this name."""
    if label.startswith("__"):
        return None
    for rule in earlier_rules:
        if _action(rule) == "labelmap" and str(rule.get("regex")).startswith(f"{_META}pod_label_("):
            return _discovered_field(f"{_META}pod_label_{label}")
    return None


def _last_rule_keeps(rules: Sequence[_Rule], writers: WriterPods) -> bool | None:
    """Relabel the writers by the earlier rules, and return whether the last rule keeps them."""
    labels: _Labels = {}
    for kind, entries in (("label", writers.all_labels), ("annotation", writers.annotations)):
        for key, value in entries.items():
            labels[f"{_META}pod_{kind}_{with_underscores(key)}"] = value

    *earlier_rules, last_rule = rules
    for rule in earlier_rules:
        labels |= _changed_labels(rule, labels, writers)

    text = _source_text(last_rule, labels, writers)
    regex = _regex(last_rule)
    if text is None or regex is None:
        return None
    matches = bool(regex.fullmatch(text))
    return matches if _action(last_rule) == "keep" else not matches


def _changed_labels(rule: _Rule, labels: _Labels, writers: WriterPods) -> _Labels:
    action = _action(rule)
    regex = _regex(rule)
    if action == "labelmap" and regex:
        copies = {}
        for name, value in labels.items():
            if match := regex.fullmatch(name):
                copies[_replacement(rule, match)] = value
        return copies

    # The actions keepequal and dropequal only read their target.
    target = str(rule.get("target_label") or "")
    if not target or action.endswith("equal"):
        return {}

    text = _source_text(rule, labels, writers)
    is_modelled = action == "replace" and rule.get("replacement") != COMPUTED
    if not is_modelled or text is None or regex is None:
        return {target: None}
    match = regex.fullmatch(text)
    return {target: _replacement(rule, match)} if match else {}


def _replacement(rule: _Rule, match: re.Match[str]) -> str:
    """Return a rule's replacement, with the match's groups in place of `$1` or `${name}`."""
    numbered = {str(number): text for number, text in enumerate((match[0], *match.groups()))}
    groups = numbered | match.groupdict()

    def group_text(reference: re.Match[str]) -> str:
        return groups.get(reference[1] or reference[2]) or ""

    return re.sub(r"\$\{(\w+)\}|\$(\w+)", group_text, str(rule.get("replacement", "$1") or ""))


def _source_text(rule: _Rule, labels: _Labels, writers: WriterPods) -> str | None:
    """Return the joined values of a rule's source labels, or None if one is unknown."""
    values = []
    for label in _source_labels(rule):
        value = labels[label] if label in labels else _discovered_value(label, writers)
        if value is None:
            return None
        values.append(value)
    return str(rule.get("separator", ";") or "").join(values)


def _discovered_value(label: str, writers: WriterPods) -> str | None:
    """Return the value of a label that no rule has set. A missing label is empty."""
    field = _discovered_field(label)
    if field is None:
        # The discovery sets more labels than the lab models.
        return None if label.startswith(("__meta_", "__address__", COMPUTED)) else ""

    value = field.value_of(writers)
    if value is None:
        return ""
    return "true" if _PRESENCE_LABEL.fullmatch(label) else value
