"""Finds the series that a valid PromQL expression reads, in order to tell which ones a run lacks.

Only Prometheus 3 has an API for that. A *selector* is a metric's name with its label matchers, as
in `up{job="kubelet"}`.
"""

import re
from typing import NamedTuple

_STRING = r"""(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`)"""
_SPACE = r"(?:\s|\#[^\n]*)*+"
_TOKEN_PATTERN = re.compile(
    rf"""
      {_STRING} | \#[^\n]* | \[[^\]]*\] | \d[\w.]*             # These have no selector.
    | (?i:by|without|on|ignoring|group_left|group_right){_SPACE}\([^)]*\)  # This lists labels.
    | [\w:]++{_SPACE}(?=\(|(?i:by|without)\b)                  # This is a function.
    | (?P<name>[a-zA-Z_:][\w:]*+)?(?:{_SPACE}\{{(?P<matchers>(?:{_STRING}|\#[^\n]*|[^}}])*+)\}})?
    """,
    re.VERBOSE,
)
_MATCHER_PATTERN = re.compile(rf"\#[^\n]*|((\w*)\s*[=!~]*\s*{_STRING})")
_KEYWORDS = frozenset(
    {"and", "or", "unless", "atan2", "bool", "offset", "group_left", "group_right", "inf", "nan"}
)

_OBJECT_METRIC_BY_OCCASIONAL_METRIC = {
    "kube_node_spec_taint": "kube_node_info",
    "kube_pod_container_status_waiting_reason": "kube_pod_container_status_ready",
    "kube_pod_container_status_last_terminated_reason": "kube_pod_container_status_ready",
}
"""An occasional metric has series only while something is wrong. It counts as recorded if the
object that it would describe is."""
_STATE_LABELS = frozenset({"reason", "key", "value", "effect"})


class Selector(NamedTuple):
    """Holds a name, if there is one, and for each matcher its label and its whole text."""

    name: str | None
    matchers: tuple[tuple[str, str], ...]

    def __str__(self) -> str:
        matchers = ",".join(text for _, text in self.matchers)
        return (self.name or "") + (f"{{{matchers}}}" if matchers else "")

    def proof_of_recording(self) -> "Selector":
        """Return the selector that has a series if the run would have recorded this one's."""
        if self.name not in _OBJECT_METRIC_BY_OCCASIONAL_METRIC:
            return self
        matchers = tuple(matcher for matcher in self.matchers if matcher[0] not in _STATE_LABELS)
        return Selector(_OBJECT_METRIC_BY_OCCASIONAL_METRIC[self.name], matchers)


def find_selectors(expression: str) -> list[Selector]:
    """Return the different selectors of an expression, in their order."""
    selectors = []
    for token in _TOKEN_PATTERN.finditer(expression):
        name = token["name"]
        if name and name.lower() in _KEYWORDS:
            name = None

        found = _MATCHER_PATTERN.findall(token["matchers"] or "")
        matchers = tuple((label, text.strip()) for text, label in found if text)
        if name or matchers:
            selectors.append(Selector(name, matchers))
    return list(dict.fromkeys(selectors))
