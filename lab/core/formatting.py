"""Formats numbers and names for people."""

from collections.abc import Sequence

from lab.core.requests import TIMEOUT_MS

NBSP = "\u00a0"
"""This no-break space keeps a number and its unit on one line."""

_BYTE_UNITS = ("B", "kB", "MB", "GB", "TB")


def number(value: float | None, unit: str = "") -> str:
    """Format a value with three significant figures and its unit. A share becomes a percentage, and None becomes a dash.

    The unit `answer ms` is for users' waiting times, and gives `>10 s` if there was no response within the time-out.
    """
    if value is None:
        return "-"
    match unit:
        case "ms" | "answer ms":
            return f">{_format_ms(TIMEOUT_MS)}" if unit != "ms" and value >= TIMEOUT_MS else _format_ms(value)
        case "B" | "B/s":
            return _format_bytes(value) + unit.removeprefix("B")
        case "share":
            return f"{100 * value:.2g}{NBSP}%" if 0 < 100 * value < 1 else f"{100 * value:.0f}{NBSP}%"
        case "nodes" | "pods" | "members" | "links" | "deploys" | "backends" if value == 1:
            return f"1{NBSP}{unit[:-1]}"
        case _:
            return f"{_format_three_digits(value)}{NBSP}{unit}".rstrip(NBSP)


def format_range(low: float, high: float, unit: str) -> str:
    """Format a range as `2 ms to 33 ms`, or as a single value if both ends look the same."""
    first, last = number(low, unit), number(high, unit)
    return first if first == last else f"{first} to {last}"


def seconds(value: float | None) -> str:
    """Format a time or duration to a tenth of a second."""
    return "-" if value is None else f"{value:.1f}{NBSP}s"


def offset(value_s: float | None, decimals: int = 0) -> str:
    """Format the time from an event with its sign, as `+21 s` or `-58 s`."""
    if value_s is None:
        return "-"
    return f"{value_s:+.{decimals}f}{NBSP}s" if round(value_s, decimals) else f"{0:.{decimals}f}{NBSP}s"


def long_duration(duration_s: float) -> str:
    """Format a duration with two digits, as `90 s`, `8 minutes` or `2.5 hours`."""
    if duration_s < 120:
        return f"{duration_s:.0f} s"
    return f"{duration_s / 60:.2g} minutes" if duration_s < 5970 else f"{duration_s / 3600:.2g} hours"


def phase_label(phase: str) -> str:
    """Return the name under which a phase is shown. `recovery` begins after a fixed time, when the worst may be still to come."""
    return "observation" if phase == "recovery" else phase


def format_minutes_seconds(duration_s: float) -> str:
    """Format a duration as `2:05`. A negative duration is shown as 0."""
    return "{}:{:02}".format(*divmod(max(round(duration_s), 0), 60))


def join_with_and(parts: Sequence[str]) -> str:
    """Join parts as `a, b and c`."""
    return " and ".join([", ".join(parts[:-1]), parts[-1]]) if len(parts) > 1 else "".join(parts)


def format_links(links: Sequence[int]) -> str:
    """Format ascending numbers of links, as in `link 3` and `links 2 and 4 to 10`."""
    rows: list[list[int]] = []
    for link in links:
        if rows and link == rows[-1][-1] + 1:
            rows[-1].append(link)
        else:
            rows.append([link])
    parts: list[str] = []
    for row in rows:
        parts += [f"{row[0]} to {row[-1]}"] if len(row) > 2 else map(str, row)
    return f"{'link' if len(links) == 1 else 'links'} {join_with_and(parts)}"


def pluralize(count: int, noun: str) -> str:
    """Format a count with its noun, as in `1 node` and `2 nodes`."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"


def unwrap(docstring: str | None) -> str:
    """Return a docstring as one line, so that users do not see where the source breaks it."""
    return " ".join((docstring or "").split())


def short_node(node: str) -> str:
    """Return a node's name without the cluster's prefix, such as `worker2` or `control`."""
    return node.removeprefix("cascade-lab-").removesuffix("-plane")


def _format_three_digits(value: float) -> str:
    if abs(value) >= 1000:
        return f"{value:,.0f}"
    return f"{value:.3g}"


def _format_ms(value: float) -> str:
    return f"{value / 1000:.3g}{NBSP}s" if abs(value) >= 1000 else f"{value:.3g}{NBSP}ms"


def _format_bytes(value: float) -> str:
    for unit in _BYTE_UNITS:
        if abs(value) < 1000 or unit == _BYTE_UNITS[-1]:
            break
        value /= 1000
    return f"{value:.3g}{NBSP}{unit}"
