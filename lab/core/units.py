"""Parses the times, shares and sizes that users write in fields, limits and options, and finds the unit of a field or series."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal

_NUMBER = r"(?:[0-9]{1,15}(?:\.[0-9]+)?|\.[0-9]+)"
_TIME_PARTS = "".join(rf"(?:({_NUMBER}) ?{symbol} ?)?" for symbol in ("h", "m(?:in)?(?!s)", "s", "ms"))
_DURATION_PATTERN = f"^(?=[0-9.]){_TIME_PARTS}$"
"""The parts of a time must go from the largest to the smallest, and each may appear once."""
_MS_PER_TIME_PART = (3_600_000, 60_000, 1000, 1)
_SHARE_PATTERN = f"^({_NUMBER}) ?%$"
_SIZE_PATTERN = f"^({_NUMBER}) ?(?:([kKMGT])(i?))?B?$"
_SIZE_EXPONENTS = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4}


def parse_duration_s(text: str) -> float | None:
    """Convert a time with units to seconds, such as `1h30m` to 5400. Return None for any other text."""
    duration_ms = _exact_duration_ms(text)
    return None if duration_ms is None else float(duration_ms / 1000)


def parse_duration_ms(text: str) -> float | None:
    """Convert a time with units to milliseconds, such as `0.1 s` to 100. Return None for any other text."""
    duration_ms = _exact_duration_ms(text)
    return None if duration_ms is None else float(duration_ms)


def parse_share(text: str) -> float | None:
    """Convert a percentage to a ratio, such as `5 %` to 0.05. Return None for any other text."""
    match = _match(_SHARE_PATTERN, text)
    return None if match is None else float(Decimal(match[1]) / 100)


def parse_size(text: str) -> float | None:
    """Convert a number that may have a unit such as `M`, `MB` or `MiB` to bytes. Return None for any other text."""
    if (match := _match(_SIZE_PATTERN, text)) is None:
        return None
    count, prefix, binary_mark = match.groups(default="")
    base = 1024 if binary_mark else 1000
    return float(Decimal(count) * base ** _SIZE_EXPONENTS[prefix.lower()])


def _exact_duration_ms(text: str) -> Decimal | None:
    """Add the parts as decimals, so that `1.1 s` is exactly 1100 ms."""
    if (match := _match(_DURATION_PATTERN, text)) is None:
        return None
    parts_ms = [Decimal(count) * part_ms for count, part_ms in zip(match.groups(default="0"), _MS_PER_TIME_PART, strict=True)]
    return sum(parts_ms, Decimal(0))


def _match(pattern: str, text: str) -> re.Match[str] | None:
    """Ignore letter case and the kind of space, because a value that is copied from a report has a no-break space."""
    return re.match(pattern, " ".join(text.split()), re.IGNORECASE | re.ASCII)


@dataclass(frozen=True, slots=True)
class Unit:
    """Describes the unit in which a plain number counts, and the other ways to write such a value.

    Args:
        name: the unit in the plural; empty for a share.
        quantity: what it measures.
        parse: converts text with a unit to a number in this unit, or returns None.
        pattern: matches that text, for the JSON Schema.
        symbols: the usual symbols, for messages.
        examples: values for messages, the most typical one first.
    """

    name: str
    quantity: str
    parse: Callable[[str], float | None]
    pattern: str
    symbols: tuple[str, ...]
    examples: tuple[str, ...]


_TIME_SYMBOLS = ("ms", "s", "min", "h")
SECONDS = Unit("seconds", "time", parse_duration_s, _DURATION_PATTERN, _TIME_SYMBOLS, ("90s", "5m", "30s", "5s", "500ms"))
MILLISECONDS = Unit("milliseconds", "time", parse_duration_ms, _DURATION_PATTERN, _TIME_SYMBOLS, ("100ms", "2s", "5ms", "1m"))
SHARE = Unit("", "share", parse_share, _SHARE_PATTERN, ("%",), ("5 %", "50 %"))
BYTES = Unit("bytes", "size", parse_size, _SIZE_PATTERN, ("kB", "MB", "GB", "Ki", "Mi", "Gi"), ("200Mi", "1GB", "500kB", "1Ki"))

_UNIT_BY_SUFFIX = {
    "_per_s": None,
    "_s": SECONDS,
    "_ms": MILLISECONDS,
    "_bytes": BYTES,
    "_ratio": SHARE,
    "_share": SHARE,
    "_share_at_once": SHARE,
    "_unhealthy_zone_threshold": SHARE,
}
"""The first match wins. The last two entries are released fields whose names do not end with their unit."""


def unit_of_name(name: str) -> Unit | None:
    """Return the unit of a field or series by the end of its name, before any `_max` or `_min`. Counts and rates have none."""
    unqualified = f"_{name}".removesuffix("_max").removesuffix("_min")
    return next((unit for suffix, unit in _UNIT_BY_SUFFIX.items() if unqualified.endswith(suffix)), None)
