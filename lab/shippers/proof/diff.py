"""Tells the lines of a unified diff apart, so that they can be coloured."""

from collections.abc import Iterator
from typing import Literal

LineKind = Literal["file", "hunk", "added", "removed", "context"]
_KINDS: dict[str, LineKind] = {"@": "hunk", "+": "added", "-": "removed", " ": "context", "": "context", "\\": "context"}


def diff_lines(diff: str) -> Iterator[tuple[LineKind, str]]:
    """Yield each line without its line end. A removed line can begin like a file's header, so a header must precede a hunk."""
    lines = [line.removesuffix("\r") for line in diff.removesuffix("\n").split("\n")]
    starts = [line[:4] for line in lines]
    headers = {place + step for place in range(len(lines)) if starts[place : place + 3] == ["--- ", "+++ ", "@@ -"] for step in (0, 1)}
    for place, line in enumerate(lines):
        yield "file" if place in headers else _KINDS.get(line[:1], "file"), line
