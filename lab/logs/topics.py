"""Matches topics with wildcards, and finds the outputs whose lines cannot be told apart by their topics."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from itertools import combinations

from lab.logs.deployment import EVERY_LINE, Output


def topic_pattern(topic: str) -> str:
    """Return the regular expression for a topic with wildcards. It never matches Kafka's own topics, which start with `__`."""
    pattern = ".*".join(map(re.escape, re.split(r"\*+", topic)))
    return f"(?!__){pattern}" if topic.startswith("*") else pattern


def separate_outputs(outputs: Sequence[Output], *, share_lines: bool = False) -> tuple[Output, ...]:
    """Merge the outputs that can write to the same topic. If the config gives each line to only one of them, merge all."""
    separate: list[Output] = []
    for output in outputs:
        group = [*(other for other in separate if share_lines or _shared_topic(other, output)), output]
        routes = {one.route for one in group}
        route = EVERY_LINE if EVERY_LINE in routes else output.route if len(routes) == 1 else ""
        topics = tuple(dict.fromkeys(topic for one in group for topic in one.topics))
        separate = [*(other for other in separate if other not in group), Output(topics, route)]
    return tuple(separate)


def lines_of_files(patterns: Iterable[str]) -> list[str]:
    """Return the entry of `Settings.lines_by_route` for the lines of these files. The kubelet's folders all have the same lines."""
    folders = ("/var/log/pods/*", "/var/log/containers/*")
    return ["pods" if any(patterns_overlap(pattern, folder) for folder in folders) else pattern for pattern in patterns]


def pairs_with_same_lines(outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]) -> Iterator[tuple[Output, Output]]:
    """Yield the pairs of outputs that can get the same line."""
    for pair in combinations(outputs, 2):
        first, second = (lines_by_route.get(output.route, ["*"]) for output in pair)
        if any(patterns_overlap(mine, theirs) for mine in first for theirs in second):
            yield pair


def shared_topic_sentences(outputs: Sequence[Output], lines_by_route: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield a sentence for each topic in which one output can hide the loss of another."""
    for topic in filter(None, (_shared_topic(*pair) for pair in pairs_with_same_lines(outputs, lines_by_route))):
        yield (
            f"Two outputs can write to the topic {topic} of the lab's one broker, so they are counted together. If both get the same "
            "lines, one hides the other's loss; for the test, give them different topics."
        )


def _shared_topic(one: Output, other: Output) -> str:
    return next((mine for mine in one.topics for theirs in other.topics if patterns_overlap(mine, theirs)), "")


def patterns_overlap(one: str, other: str) -> bool:
    """Return whether some text matches both patterns, in which `*` is a wildcard."""
    if "*" not in one or "*" not in other:
        return fnmatchcase(one, other) or fnmatchcase(other, one)
    starts, ends = (sorted((topic.split("*")[place] for topic in (one, other)), key=len) for place in (0, -1))
    return starts[1].startswith(starts[0]) and ends[1].endswith(ends[0])
