"""Parses the times, shares and sizes that users write, such as `1h30m`, `5 %` and `200Mi`.

The name of a field, option or series ends with the unit in which its plain numbers count, as in
`delay_ms`. `unit_of_name` finds that unit, whose parser converts any other spelling.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal

# The patterns are also published in the JSON Schema of an experiment.
_NUMBER = r"(?:[0-9]{1,15}(?:\.[0-9]+)?|\.[0-9]+)"
_SHARE_PATTERN = f"^({_NUMBER}) ?%$"
_SIZE_PATTERN = f"^({_NUMBER}) ?(?:([kKMGT])(i?))?B?$"
_EXPONENT_BY_SIZE_PREFIX = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4}

_MS_BY_TIME_SYMBOL = {
    "h": 3_600_000,
    "m(?:in)?(?!s)": 60_000,  # This matches "m" and "min", but not the start of "ms".
    "s": 1000,
    "ms": 1,
}
_TIME_PARTS = "".join(rf"(?:({_NUMBER}) ?{symbol} ?)?" for symbol in _MS_BY_TIME_SYMBOL)
_DURATION_PATTERN = f"^(?=[0-9.]){_TIME_PARTS}$"
"""A time has at least one part. Each part may appear once, from the largest to the smallest."""


def parse_duration_s(text: str) -> float | None:
    """Convert a time to seconds, such as `1h30m` to 5400. Return None for any other text."""
    duration_ms = _exact_duration_ms(text)
    return None if duration_ms is None else float(duration_ms / 1000)


def parse_duration_ms(text: str) -> float | None:
    """Convert a time to milliseconds, such as `0.1 s` to 100. Return None for any other text."""
    duration_ms = _exact_duration_ms(text)
    return None if duration_ms is None else float(duration_ms)


def parse_share(text: str) -> float | None:
    """Convert a percentage to a ratio, such as `5 %` to 0.05. Return None for any other text."""
    match = _match_loosely(_SHARE_PATTERN, text)
    return None if match is None else float(Decimal(match[1]) / 100)


def parse_size(text: str) -> float | None:
    """Convert a size to bytes, such as `2k`, `2kB` or `2KiB`. Return None for any other text."""
    match = _match_loosely(_SIZE_PATTERN, text)
    if match is None:
        return None

    count, prefix, binary_mark = match.groups(default="")
    base = 1024 if binary_mark else 1000
    exponent = _EXPONENT_BY_SIZE_PREFIX[prefix.lower()]
    return float(Decimal(count) * base**exponent)


def _exact_duration_ms(text: str) -> Decimal | None:
    """Add up the parts of a time as decimals, so that `1.1 s` is exactly 1100 ms."""
    match = _match_loosely(_DURATION_PATTERN, text)
    if match is None:
        return None

    total_ms = Decimal(0)
    for count, unit_ms in zip(match.groups(default="0"), _MS_BY_TIME_SYMBOL.values(), strict=True):
        total_ms += Decimal(count) * unit_ms
    return total_ms


def _match_loosely(pattern: str, text: str) -> re.Match[str] | None:
    """Match a text, whatever its letter case and its kind of spaces."""
    # A value that was copied from a report has a no-break space.
    with_plain_spaces = " ".join(text.split())
    return re.match(pattern, with_plain_spaces, re.IGNORECASE | re.ASCII)


@dataclass(frozen=True, slots=True)
class Unit:
    """Describes the unit in which a plain number counts, and the other ways to write such a value.

    Args:
        name: the unit in the plural, or "" for a share.
        quantity: what the unit measures.
        parse: converts text with a symbol to a number in this unit, or returns None.
        pattern: a regular expression for such text, for the JSON Schema.
        symbols: the usual symbols, for messages.
        examples: values for messages, the most typical one first.
    """

    name: str
    quantity: str
    parse: Callable[[str], float | None]
    pattern: str
    symbols: tuple[str, ...]
    examples: tuple[str, ...]


SECONDS = Unit(
    name="seconds",
    quantity="time",
    parse=parse_duration_s,
    pattern=_DURATION_PATTERN,
    symbols=("ms", "s", "min", "h"),
    examples=("90s", "5m", "30s", "5s", "500ms"),
)
MILLISECONDS = Unit(
    name="milliseconds",
    quantity="time",
    parse=parse_duration_ms,
    pattern=_DURATION_PATTERN,
    symbols=SECONDS.symbols,
    examples=("100ms", "2s", "5ms", "1m"),
)
SHARE = Unit(
    name="",
    quantity="share",
    parse=parse_share,
    pattern=_SHARE_PATTERN,
    symbols=("%",),
    examples=("5 %", "50 %"),
)
BYTES = Unit(
    name="bytes",
    quantity="size",
    parse=parse_size,
    pattern=_SIZE_PATTERN,
    symbols=("kB", "MB", "GB", "Ki", "Mi", "Gi"),
    examples=("200Mi", "1GB", "500kB", "1Ki"),
)

_UNIT_BY_SUFFIX = {
    "_per_s": None,  # The first match wins, so a rate is not taken for a time.
    "_s": SECONDS,
    "_ms": MILLISECONDS,
    "_bytes": BYTES,
    "_ratio": SHARE,
    "_share": SHARE,
    # These two released fields have names that do not end with their unit.
    "_share_at_once": SHARE,
    "_unhealthy_zone_threshold": SHARE,
}


def unit_of_name(name: str) -> Unit | None:
    """Return the unit of a field or series, such as `BYTES` for `log_backlog_bytes_max`.

    Counts and rates have no unit.
    """
    # The underscore in front lets a name match that is nothing but its unit, such as `share`.
    unqualified = f"_{name}".removesuffix("_max").removesuffix("_min")
    for suffix, unit in _UNIT_BY_SUFFIX.items():
        if unqualified.endswith(suffix):
            return unit
    return None
