"""Finds the relabeling rules by which Alloy and Promtail select the pods whose logs they read.

A *route* is the list of rules between the discovery of pods and one reader of logs. A pod's lines
arrive if all rules of some route keep the pod. A route without rules keeps every pod, so the lab
also uses an empty route where it cannot follow the config. `relabel_rules.py` applies the rules.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.core.errors import Refused
from lab.core.trees import strings
from lab.deployments.formats.alloy_syntax import Block, parse_into
from lab.deployments.formats.pod_rules import PodRule
from lab.deployments.formats.relabel_rules import META_PREFIX, Rule, pod_rules
from lab.deployments.formats.text import Text, TextFile, section, sections, where
from lab.deployments.formats.yaml_files import yaml_tree

_Route = list[Rule]
_KEEPS_EVERY_POD: _Route = []

_ALLOY_CONFIG = re.compile(r"loki\.source\.|discovery\.")
_PROMTAIL_CONFIG = re.compile(r"(?m)^scrape_configs:")
_POD_LOGS = re.compile(r"/log/(?:pods|containers|\*)")
_EQUALITY_SELECTOR = re.compile(r"(?:^|,)\s*([\w./-]+)\s*==?\s*([\w.-]+)\s*(?=,|$)")
"""In the label selector "app=shop,tier!=db", this finds only ("app", "shop")."""
_OPAQUE_SOURCE = re.compile(
    r"import\.|remotecfg|loki\.source\.(?:podlogs|docker)|otelcol\.receiver\.file"
)
"""These blocks of Alloy may read the pods' logs by rules that the lab cannot follow."""
_ROUTES_MAX = 50  # Components that refer to each other could multiply the routes without limit.
_COMPONENTS_PER_ROUTE_MAX = 10  # This ends the search if components refer to each other.


def relabeling_routes(files: Iterable[TextFile]) -> list[list[PodRule]]:
    """Return the routes of all Alloy and Promtail configs among these files."""
    alloy_config = Block(kind=Text(""))  # Alloy's files can refer to each other, so they merge.
    routes: list[_Route] = []
    for file in files:
        if _ALLOY_CONFIG.search(file.text):
            parse_into(alloy_config, file)
        if _PROMTAIL_CONFIG.search(file.text):
            with suppress(Refused):  # A file that is not valid YAML has no routes.
                routes += _promtail_routes(section(yaml_tree(file)))

    routes += _alloy_routes(alloy_config)
    return [list(pod_rules(route)) for route in routes]


def _promtail_routes(config: dict[str, Any]) -> Iterator[_Route]:
    for job in sections(config.get("scrape_configs")):
        if any(map(_POD_LOGS.search, strings(job.get("static_configs")))):
            yield _KEEPS_EVERY_POD  # The job reads the pods' files without a discovery.

        rules = [Rule.read(rule) for rule in sections(job.get("relabel_configs"))]
        for discovery in sections(job.get("kubernetes_sd_configs")):
            if discovery.get("role") == "pod":
                namespaces = section(discovery, "namespaces").get("names")
                yield _discovery_rules(namespaces, sections(discovery.get("selectors"))) + rules


def _discovery_rules(namespaces: Any, selectors: Sequence[dict[str, Any]]) -> list[Rule]:
    """Return `keep` rules that select the same pods as a discovery's namespaces and selectors."""
    rules = []
    if names := list(strings(namespaces)):
        rules.append(_keep_rule(where(names), "namespace", regex="|".join(names)))

    for selector in strings([entry.get("label") for entry in selectors]):
        for key, value in _EQUALITY_SELECTOR.findall(selector):
            rules.append(_keep_rule(where(selector), f"pod_label_{key}", regex=re.escape(value)))
    return rules


def _keep_rule(place: str, meta_label: str, regex: str) -> Rule:
    return Rule(place, action="keep", source_labels=[META_PREFIX + meta_label], regex=regex)


def _alloy_routes(scope: Block) -> Iterator[_Route]:
    components = {f"{block.kind}.{block.label}": block for block in scope.children}
    for block in scope.children:
        if block.kind == "declare":  # A custom component has components of its own.
            yield from _alloy_routes(block)
        elif block.kind in ("loki.source.file", "loki.source.kubernetes"):
            yield from _routes_to(block, components, _COMPONENTS_PER_ROUTE_MAX)
        elif _OPAQUE_SOURCE.match(block.kind):
            yield _KEEPS_EVERY_POD


def _routes_to(block: Block, components: Mapping[str, Block], steps_left: int) -> list[_Route]:
    """Follow a component's targets back to the discoveries, and collect the rules on the way."""
    if block.kind == "discovery.kubernetes":
        if block.value("role") != "pod":
            return []
        namespaces = [entry.get("names") for entry in block.values_of_children("namespaces")]
        return [_discovery_rules(namespaces, block.values_of_children("selectors"))]

    # These are the tokens of a value such as `concat(discovery.relabel.pods.output, [...])`.
    tokens = block.attributes.get("targets") or block.attributes.get("path_targets") or []
    routes: list[_Route] = []
    if not tokens or any(map(_POD_LOGS.search, tokens)):  # No discovery selects the pods.
        routes.append(_KEEPS_EVERY_POD)

    for name in _referenced_components(tokens):
        if name in components and steps_left:
            routes += _routes_to(components[name], components, steps_left - 1)
        else:  # The lab cannot follow this reference.
            routes.append(_KEEPS_EVERY_POD)

    rules = [Rule.read(rule) for rule in block.values_of_children("rule")]
    return [route + rules for route in routes[:_ROUTES_MAX]]


def _referenced_components(tokens: Sequence[str]) -> list[str]:
    """Return a name such as discovery.relabel.pods for each `discovery.relabel.pods.output`."""
    references = [token for token in tokens if re.fullmatch(r"\w+(?:\.\w+){2,}", token)]
    return list(dict.fromkeys(reference.rpartition(".")[0] for reference in references))
