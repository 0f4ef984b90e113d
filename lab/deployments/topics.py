"""Matches topics with wildcards, and merges the Kafka outputs whose lines cannot be told apart.

The lab has one broker, and knows an output only by its topics. A config may compute a topic at run
time, which is written with a wildcard, as in `logs-*`.

Outputs that get the same lines have the same *route*, such as Fluent Bit's `Match kube.*`.
`sources_by_route` maps each route to patterns for the sources of its lines, as in
`{"kube.*": ["kube.*"]}`. If the sources of two routes overlap, they can get the same line.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import combinations, product

from lab.deployments.deployment import EVERY_LINE, Output

_UNKNOWN_ROUTE = ""
_ANY_SOURCE = "*"
_POD_LOGS_SOURCE = "pods"  # This stands for all of `_KUBELET_FOLDERS`.
_KUBELET_FOLDERS = ("/var/log/pods/*", "/var/log/containers/*")


def topic_pattern(topic: str) -> str:
    r"""Return the regular expression for a topic with wildcards: `logs\-.*` for `logs-*`."""
    literal_parts = re.split(r"\*+", topic)
    pattern = ".*".join(map(re.escape, literal_parts))
    if topic.startswith("*"):
        # Kafka's own topics start with two underscores, and must not match.
        return f"(?!__){pattern}"
    return pattern


def merge_kafka_outputs(
    outputs: Sequence[Output], *, load_balanced: bool = False
) -> tuple[Output, ...]:
    """Merge the outputs that can share a topic, so that each result can be counted by itself.

    If the outputs are `load_balanced`, each line goes to only one of them, so all are merged.
    """
    if load_balanced and outputs:
        return (_merge(outputs),)

    merged: list[Output] = []
    for output in outputs:
        inseparable = [other for other in merged if _shared_topic(other, output)]
        merged = [other for other in merged if other not in inseparable]
        merged.append(_merge([*inseparable, output]))
    return tuple(merged)


def _merge(outputs: Sequence[Output]) -> Output:
    topics = dict.fromkeys(topic for output in outputs for topic in output.topics)
    return Output(tuple(topics), merged_route(outputs))


def merged_route(outputs: Iterable[Output]) -> str:
    """Return the route of outputs that are counted as one. It is unknown if theirs differ."""
    routes = {output.route for output in outputs}
    if EVERY_LINE in routes:
        return EVERY_LINE
    return routes.pop() if len(routes) == 1 else _UNKNOWN_ROUTE


def lines_of_files(patterns: Iterable[str]) -> list[str]:
    """Return the sources of a route that reads these files, for `sources_by_route`.

    The kubelet's folders all have the same lines, so `/var/log/containers/*.log` becomes "pods".
    """
    sources = []
    for pattern in patterns:
        is_pod_log = any(patterns_overlap(pattern, folder) for folder in _KUBELET_FOLDERS)
        sources.append(_POD_LOGS_SOURCE if is_pod_log else pattern)
    return sources


def pairs_with_same_lines(
    outputs: Sequence[Output], sources_by_route: Mapping[str, Sequence[str]]
) -> Iterator[tuple[Output, Output]]:
    """Yield the pairs of outputs that can get the same line."""
    for first, second in combinations(outputs, 2):
        first_sources = sources_by_route.get(first.route, [_ANY_SOURCE])
        second_sources = sources_by_route.get(second.route, [_ANY_SOURCE])
        if any(patterns_overlap(*patterns) for patterns in product(first_sources, second_sources)):
            yield first, second


def shared_topic_sentences(
    outputs: Sequence[Output], sources_by_route: Mapping[str, Sequence[str]]
) -> Iterator[str]:
    """Yield a sentence for each topic in which one output can hide the loss of another."""
    for first, second in pairs_with_same_lines(outputs, sources_by_route):
        topic = _shared_topic(first, second)
        if topic:
            yield (
                f"Two outputs can write to the topic {topic} of the lab's one broker, so they are "
                "counted together. If both get the same lines, one hides the other's loss; "
                "for the test, give them different topics."
            )


def _shared_topic(first: Output, second: Output) -> str:
    """Return a topic of the first output to which the second can write too, or ""."""
    for topic, second_topic in product(first.topics, second.topics):
        if patterns_overlap(topic, second_topic):
            return topic
    return ""


def patterns_overlap(first: str, second: str) -> bool:
    """Return whether some text matches both patterns, as `logs-eu` does `logs-*` and `*-eu`."""
    if "*" not in first or "*" not in second:
        return fnmatchcase(first, second) or fnmatchcase(second, first)

    # Each pattern's wildcard can take the other's middle, so only the starts and ends must agree.
    first_start, *_, first_end = first.split("*")
    second_start, *_, second_end = second.split("*")
    starts_agree = first_start.startswith(second_start) or second_start.startswith(first_start)
    ends_agree = first_end.endswith(second_end) or second_end.endswith(first_end)
    return starts_agree and ends_agree
