"""Formats numbers, times and names for the terminal, the reports and the verdict's reasons.

A missing value (None) is shown as a dash, never as 0.
"""

import re
from collections.abc import Sequence

from lab.core.requests import TIMEOUT_MS

NBSP = "\u00a0"
"""The no-break space keeps a number and its unit on one line."""

_BYTE_UNITS = ("B", "kB", "MB", "GB", "TB")

_PLURAL_UNITS = ("nodes", "pods", "members", "links", "deploys", "backends")
"""These units lose their last letter after the number 1."""

_ROUNDS_TO_1000 = 999.5
"""From this value on, three significant figures would need an exponent."""

_MINUTES_FROM_S = 120
_HOURS_FROM_S = 5970
"""From 99.5 minutes on, a number of minutes no longer fits into two digits."""


def number(value: float | None, unit: str = "") -> str:
    """Format a value and its unit, with three significant figures.

    Some units are converted, and any other is appended as it is:

        number(1500, "ms")           1.5 s
        number(12_000, "answer ms")  >10 s    (a user's waiting time, which ends at the time-out)
        number(2_500_000, "B/s")     2.5 MB/s
        number(0.25, "share")        25 %
        number(1234.5, "lines")      1,234 lines
    """
    if value is None:
        return "-"

    match unit:
        case "answer ms" if value >= TIMEOUT_MS:
            return f">{_format_milliseconds(TIMEOUT_MS)}"
        case "ms" | "answer ms":
            return _format_milliseconds(value)
        case "B" | "B/s":
            return _format_bytes(value) + unit.removeprefix("B")
        case "share":
            return _format_share(value)
        case _:
            return _format_unconverted(value, unit)


def _format_milliseconds(value_ms: float) -> str:
    if abs(value_ms) >= _ROUNDS_TO_1000:
        return _format_unconverted(value_ms / 1000, "s")
    return f"{value_ms:.3g}{NBSP}ms"


def _format_bytes(size: float) -> str:
    for unit in _BYTE_UNITS:
        if abs(size) < _ROUNDS_TO_1000 or unit == _BYTE_UNITS[-1]:
            break
        size /= 1000
    return _format_unconverted(size, unit)


def _format_share(share: float) -> str:
    percent = 100 * share
    if 0 < percent < 1:  # A small share must not look like none.
        return f"{percent:.2g}{NBSP}%"
    if 99.5 <= percent < 100:  # Nor must a large one look like all.
        return f"{min(percent, 99.9):.1f}{NBSP}%"
    return f"{percent:.0f}{NBSP}%"


def _format_unconverted(value: float, unit: str) -> str:
    if value == 1 and unit in _PLURAL_UNITS:
        return f"1{NBSP}{unit[:-1]}"

    digits = f"{value:,.0f}" if abs(value) >= _ROUNDS_TO_1000 else f"{value:.3g}"
    return f"{digits}{NBSP}{unit}".rstrip(NBSP)


def format_range(low: float, high: float, unit: str) -> str:
    """Format a range as `2 ms to 33 ms`, or as a single value if both ends look the same."""
    low_text = number(low, unit)
    high_text = number(high, unit)
    if low_text == high_text:
        return low_text
    return f"{low_text} to {high_text}"


def seconds(value: float | None) -> str:
    """Format a time or duration to a tenth of a second, as in `12.0 s`."""
    if value is None:
        return "-"
    return f"{value:.1f}{NBSP}s"


def offset(value_s: float | None, decimals: int = 0) -> str:
    """Format the time from an event, as `+21 s` or `-58 s`. A time that rounds to 0 has no sign."""
    if value_s is None:
        return "-"
    if round(value_s, decimals) == 0:
        return f"{0:.{decimals}f}{NBSP}s"
    return f"{value_s:+.{decimals}f}{NBSP}s"


def strip_invalid_xml_characters(text: str) -> str:
    """Remove most control characters and halves of surrogate pairs, which XML 1.0 forbids."""
    return re.sub(r"[^\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]", "", text)


def long_duration(duration_s: float) -> str:
    """Format a duration roughly, as `90 s`, `8 minutes` or `2.5 hours`."""
    if duration_s < _MINUTES_FROM_S:
        return f"{duration_s:.0f} s"
    if duration_s < _HOURS_FROM_S:
        return f"{duration_s / 60:.2g} minutes"
    if duration_s < 60 * _HOURS_FROM_S:
        return f"{duration_s / 3600:.2g} hours"
    return f"{duration_s / 3600:,.0f} hours"


def format_minutes_seconds(duration_s: float) -> str:
    """Format a duration as `2:05`. A negative duration is shown as `0:00`."""
    total_s = max(round(duration_s), 0)
    minutes, rest_s = divmod(total_s, 60)
    return f"{minutes}:{rest_s:02}"


def phase_label(phase: str) -> str:
    """Return the name under which a phase is shown to users."""
    # The recovery phase begins after a fixed time, when the worst may be still to come.
    return "observation" if phase == "recovery" else phase


def join_with_and(parts: Sequence[str]) -> str:
    """Join parts as `a, b and c`."""
    if len(parts) <= 1:
        return "".join(parts)
    all_but_last = ", ".join(parts[:-1])
    return f"{all_but_last} and {parts[-1]}"


def format_links(links: Sequence[int]) -> str:
    """Format the ascending numbers of the cascade's links, as `link 3` or `links 2 and 4 to 10`."""
    parts: list[str] = []
    for group in _group_consecutive(links):
        if len(group) > 2:
            parts.append(f"{group[0]} to {group[-1]}")
        else:
            parts.extend(map(str, group))

    noun = "link" if len(links) == 1 else "links"
    return f"{noun} {join_with_and(parts)}"


def _group_consecutive(numbers: Sequence[int]) -> list[list[int]]:
    """Split ascending numbers at their gaps: [2, 4, 5, 6] becomes [[2], [4, 5, 6]]."""
    groups: list[list[int]] = []
    for current in numbers:
        if groups and current == groups[-1][-1] + 1:
            groups[-1].append(current)
        else:
            groups.append([current])
    return groups


def pluralize(count: int, noun: str) -> str:
    """Format a count with its noun, as in `1 node` and `2,000 nodes`."""
    if count == 1:
        return f"{count:,} {noun}"
    return f"{count:,} {noun}s"


def unwrap(docstring: str | None) -> str:
    """Return a docstring as one line, so that users do not see where the source breaks it."""
    return " ".join((docstring or "").split())


def short_node(node: str) -> str:
    """Return a node's name without the cluster's prefix, such as `worker2` or `control`."""
    return node.removeprefix("cascade-lab-").removesuffix("-plane")
