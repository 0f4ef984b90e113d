"""Matches topics with wildcards, and merges the Kafka outputs whose lines cannot be told apart.

The lab has one broker, and knows an output only by its topics. A config may compute a topic at run
time, which is written with a wildcard, as in `logs-*`.

An output's *route* is a key that is equal for outputs with the same lines. `lines_by_route` has
patterns for the sources of each route's lines, such as `["pods", "/var/log/syslog"]`.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import combinations, product

from lab.logs.deployment import EVERY_LINE, Output

_KUBELET_FOLDERS = ("/var/log/pods/*", "/var/log/containers/*")


def topic_pattern(topic: str) -> str:
    r"""Return the regular expression for a topic with wildcards: `logs\-.*` for `logs-*`."""
    literal_parts = re.split(r"\*+", topic)
    pattern = ".*".join(map(re.escape, literal_parts))
    if topic.startswith("*"):
        # Kafka's own topics start with two underscores, and must not match.
        return f"(?!__){pattern}"
    return pattern


def separate_outputs(outputs: Sequence[Output], *, share_lines: bool = False) -> tuple[Output, ...]:
    """Return outputs that can be counted separately, by merging those that can share a topic.

    With `share_lines`, the config gives each line to only one output, so all are merged.
    """
    separate: list[Output] = []
    for output in outputs:
        if share_lines:
            group = [*separate, output]
        else:
            group = [earlier for earlier in separate if _shared_topic(earlier, output)]
            group.append(output)
        topics = tuple(dict.fromkeys(topic for member in group for topic in member.topics))

        separate = [earlier for earlier in separate if earlier not in group]
        separate.append(Output(topics, merged_route(group)))
    return tuple(separate)


def merged_route(outputs: Iterable[Output]) -> str:
    """Return the route of outputs that are counted as one, or "" if it is unknown."""
    routes = {output.route for output in outputs}
    if EVERY_LINE in routes:
        return EVERY_LINE
    return routes.pop() if len(routes) == 1 else ""


def lines_of_files(patterns: Iterable[str]) -> list[str]:
    """Return the sources of a route that reads these files, for `lines_by_route`.

    The kubelet's folders all have the same lines, so `/var/log/containers/*.log` becomes "pods".
    """
    sources = []
    for pattern in patterns:
        is_pod_log = any(patterns_overlap(pattern, folder) for folder in _KUBELET_FOLDERS)
        sources.append("pods" if is_pod_log else pattern)
    return sources


def pairs_with_same_lines(
    outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]
) -> Iterator[tuple[Output, Output]]:
    """Yield the pairs of outputs that can get the same line."""
    for first, second in combinations(outputs, 2):
        first_lines = lines_by_route.get(first.route, ["*"])  # An unknown route may get any line.
        second_lines = lines_by_route.get(second.route, ["*"])
        if any(patterns_overlap(*patterns) for patterns in product(first_lines, second_lines)):
            yield first, second


def shared_topic_sentences(
    outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]
) -> Iterator[str]:
    """Yield a sentence for each topic in which one output can hide the loss of another."""
    for first, second in pairs_with_same_lines(outputs, lines_by_route):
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
