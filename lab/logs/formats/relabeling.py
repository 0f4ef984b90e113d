"""Finds the rules by which Alloy and Promtail select pods, and applies them as Prometheus's relabeling does.

A route is the list of rules between the discovery of pods and one reader of logs. A pod's lines arrive if all rules of some route keep it.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.pod_rules import FieldKind, PodField, PodRule, PodTest, compiled, with_underscores
from lab.logs.formats.text import NESTING_MAX, Text, TextFile, listed, section, sections, strings, where, yaml_tree
from lab.logs.writer_pods import WriterPods

Rule = Mapping[str, Any]
"""This is a rule as Promtail writes it. A value that Alloy computes is `_COMPUTED`."""
_COMPUTED = "${computed}"
_META = "__meta_kubernetes_"
_META_FIELDS: dict[str, FieldKind] = {
    "namespace": "namespace",
    "pod_label_(.+)": "label",
    "pod_annotation_(.+)": "annotation",
    "pod_container_name": "container",
    "pod_controller_kind": "controller kind",
    "pod_controller_name": "controller name",
}
_PRESENT = re.compile(rf"{_META}pod_(label|annotation)present_(.+)")
_POD_LOGS = re.compile(r"/log/(?:pods|containers|\*)")
_ALLOY_TOKEN = re.compile(r'(?s)//[^\n]*|/\*.*?\*/|"(?:[^"\\\n]|\\.)*"|`[^`]*`|[\w.]+|\n|\S')
_ROUTES_MAX, _COMPONENTS_MAX = 50, 10


def relabeling_routes(files: Iterable[TextFile]) -> list[list[PodRule]]:
    """Return the routes of all configs among these files. A route that the lab cannot follow has no rules."""
    root, routes = _Block(Text("")), []
    for file in files:
        if "loki.source." in file.text or "discovery." in file.text:
            _parse_alloy(file, root)
        if re.search(r"(?m)^scrape_configs:", file.text):
            with suppress(Refused):
                routes += [route for job in sections(section(yaml_tree(file)).get("scrape_configs")) for route in _promtail_routes(job)]
    return [list(_pod_rules(route)) for route in [*routes, *_alloy_routes(root)]]


def _promtail_routes(job: Rule) -> Iterator[list[Rule]]:
    if any(map(_POD_LOGS.search, strings(job.get("static_configs")))):
        yield []
    for discovery in (one for one in sections(job.get("kubernetes_sd_configs")) if one.get("role") == "pod"):
        namespaces = section(discovery, "namespaces").get("names")
        yield [*_discovery_rules(namespaces, sections(discovery.get("selectors"))), *sections(job.get("relabel_configs"))]


def _discovery_rules(namespaces: Any, selectors: Sequence[Rule]) -> Iterator[Rule]:
    """Yield the limits of a discovery as rules. Of a label selector, only the requirements that a label has one value count."""
    if names := list(strings(namespaces)):
        yield {"source_labels": [f"{_META}namespace"], "regex": "|".join(names), "action": Text("keep", where(names))}
    for selector in (text for one in selectors for text in strings(one.get("label"))):
        for key, value in re.findall(r"(?:^|,)\s*([\w./-]+)\s*==?\s*([\w.-]+)\s*(?=,|$)", selector):
            yield {"source_labels": [f"{_META}pod_label_{key}"], "regex": re.escape(value), "action": Text("keep", where(selector))}


@dataclass(slots=True)
class _Block:
    """Holds a block of Alloy's syntax, with the tokens of each attribute."""

    kind: Text
    label: str = ""
    attributes: dict[str, list[Text]] = field(default_factory=dict)
    children: list["_Block"] = field(default_factory=list)

    def values(self, kind: str) -> list[Rule]:
        """Return the attributes of its blocks of this kind."""
        blocks = (block for block in self.children if block.kind == kind)
        return [{Text(name, one.kind.where): _literal(tokens) for name, tokens in one.attributes.items()} for one in blocks]


def _parse_alloy(file: TextFile, root: _Block) -> None:
    stack, statement, depth, line = [root], list[Text](), 0, 1
    for match in _ALLOY_TOKEN.finditer(file.text + "\n"):
        word, line = Text(match[0], file.at(line)), line + match[0].count("\n")
        is_attribute = statement[1:2] == ["="]
        if word.startswith(("//", "/*")) or (word == "\n" and depth):
            continue
        if word == "{" and statement and not is_attribute and len(stack) < NESTING_MAX:
            stack[-1].children.append(_Block(statement[0], "".join(statement[1:2]).strip('"')))
            stack, statement = [*stack, stack[-1].children[-1]], []
        elif word in ("\n", "}") and not depth:
            if is_attribute:
                stack[-1].attributes[statement[0]] = statement[2:]
            stack, statement = stack[:-1] if word == "}" and len(stack) > 1 else stack, []
        else:
            depth = max(0, depth + (word in ("(", "[", "{")) - (word in (")", "]", "}")))
            statement.append(word)


def _literal(tokens: Sequence[Text]) -> Any:
    """Return the text or the list of texts that these tokens spell."""
    items = [token for token in tokens if token not in ("[", ",", "]")]
    if not all(len(token) > 1 and token[0] in '"`' for token in items):
        return _COMPUTED
    texts = [Text(one[1:-1] if one[0] == "`" else re.sub(r'\\(["\\])', r"\1", one[1:-1]), one.where) for one in items]
    return texts[0] if len(tokens) == len(texts) == 1 else texts


def _alloy_routes(scope: _Block) -> Iterator[list[Rule]]:
    components = {f"{block.kind}.{block.label}": block for block in scope.children}
    for block in scope.children:
        if block.kind == "declare":
            yield from _alloy_routes(block)
        elif block.kind in ("loki.source.file", "loki.source.kubernetes"):
            yield from _routes_to(block, components, _COMPONENTS_MAX)
        elif re.match(r"import\.|remotecfg|loki\.source\.(?:podlogs|docker)|otelcol\.receiver\.file", block.kind):
            yield []


def _routes_to(block: _Block, components: Mapping[str, _Block], steps_left: int) -> list[list[Rule]]:
    if block.kind == "discovery.kubernetes":
        names = [one.get("names") for one in block.values("namespaces")]
        finds_pods = _literal(block.attributes.get("role", [])) == "pod"
        return [list(_discovery_rules(names, block.values("selectors")))] if finds_pods else []
    tokens = block.attributes.get("targets") or block.attributes.get("path_targets") or []
    routes: list[list[Rule]] = [[]] if not tokens or any(map(_POD_LOGS.search, tokens)) else []
    for name in dict.fromkeys(token.rpartition(".")[0] for token in tokens if re.fullmatch(r"\w+(?:\.\w+){2,}", token)):
        routes += _routes_to(components[name], components, steps_left - 1) if name in components and steps_left else [[]]
    return [[*route, *block.values("rule")] for route in routes[:_ROUTES_MAX]]


def _pod_rules(route: Sequence[Rule]) -> Iterator[PodRule]:
    """Yield the rules that keep or drop, each with the metadata from which earlier rules have made its labels."""
    origins: dict[str, list[PodField]] = {}
    texts: list[str] = []
    for index, rule in enumerate(route):
        action = _action(rule)
        fields = [
            one for name in _sources(rule) for one in origins.get(name) or filter(None, [_field(name) or _mapped(name, route[:index])])
        ]
        texts.insert(0, str(rule.get("regex") or ""))
        if action in ("keep", "drop") and fields:
            title = Text(f"{action} rule", where(rule) or where(rule["action"]))
            yield PodRule(title, PodTest(partial(_keeps, route[: index + 1]), tuple(dict.fromkeys(fields)), tuple(texts)))
        elif target := rule.get("target_label"):
            origins[str(target)] = [*origins.get(str(target), ()), *fields]


def _action(rule: Rule) -> str:
    return str(rule.get("action") or "replace").lower()


def _sources(rule: Rule) -> list[str]:
    return [str(name) for name in listed(rule.get("source_labels"))]


def _field(name: str) -> PodField | None:
    for pattern, kind in _META_FIELDS.items():
        if match := re.fullmatch(_META + pattern, _PRESENT.sub(rf"{_META}pod_\1_\2", name)):
            return PodField(kind, re.sub(r"^app_kubernetes_io_", "app.kubernetes.io/", "".join(match.groups())).replace("/part_", "/part-"))
    return None


def _mapped(name: str, earlier: Sequence[Rule]) -> PodField | None:
    """Return the pod's label that `labelmap` has copied to this name."""
    copies = any(_action(rule) == "labelmap" and str(rule.get("regex")).startswith(f"{_META}pod_label_(") for rule in earlier)
    return _field(f"{_META}pod_label_{name}") if copies and not name.startswith("__") else None


def _keeps(rules: Sequence[Rule], writers: WriterPods) -> bool | None:
    """Return whether the last of these rules keeps the writers. A label whose value is unknown is None."""
    labels: dict[str, str | None] = {}
    for kind, entries in (("label", writers.all_labels), ("annotation", writers.annotations)):
        labels |= {f"{_META}pod_{kind}_{with_underscores(key)}": value for key, value in entries.items()}
    for rule in rules[:-1]:
        labels |= _changes(rule, labels, writers)
    text, expression = _source_text(rules[-1], labels, writers), _expression(rules[-1])
    return None if text is None or expression is None else bool(expression.fullmatch(text)) == (_action(rules[-1]) == "keep")


def _changes(rule: Rule, labels: Mapping[str, str | None], writers: WriterPods) -> dict[str, str | None]:
    action, expression, text = _action(rule), _expression(rule), _source_text(rule, labels, writers)
    if action == "labelmap" and expression:
        return {_replacement(rule, match): value for name, value in labels.items() if (match := expression.fullmatch(name))}
    if not (target := str(rule.get("target_label") or "")) or action.endswith("equal"):
        return {}
    if action != "replace" or text is None or expression is None or rule.get("replacement") == _COMPUTED:
        return {target: None}
    return {target: _replacement(rule, match)} if (match := expression.fullmatch(text)) else {}


def _expression(rule: Rule) -> re.Pattern[str] | None:
    return compiled(str(rule.get("regex", "(.*)") or ""))


def _replacement(rule: Rule, match: re.Match[str]) -> str:
    groups = {str(number): text for number, text in enumerate((match[0], *match.groups()))} | match.groupdict()
    return re.sub(r"\$\{(\w+)\}|\$(\w+)", lambda name: groups.get(name[1] or name[2]) or "", str(rule.get("replacement", "$1") or ""))


def _source_text(rule: Rule, labels: Mapping[str, str | None], writers: WriterPods) -> str | None:
    values = [labels[name] if name in labels else _discovered(name, writers) for name in _sources(rule)]
    return None if None in values else str(rule.get("separator", ";") or "").join(map(str, values))


def _discovered(name: str, writers: WriterPods) -> str | None:
    """Return a label that no rule has set. Those of the discovery that the lab does not model are unknown."""
    if found := _field(name):
        value = found.value_of(writers)
        return "" if value is None else "true" if _PRESENT.fullmatch(name) else value
    return None if name.startswith(("__meta_", "__address__", _COMPUTED)) else ""
