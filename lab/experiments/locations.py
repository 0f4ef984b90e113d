"""Defines the location of a value within an experiment.

Users write a location with dots, as in `--set faults.0.heal_at_s=30`. The code uses a tuple, in
which text names a field and a number selects an item of a list.
"""

import re
from collections.abc import Iterable, Mapping

Location = tuple[int | str, ...]
"""The keys that lead from the top of the file to a value, such as `("faults", 0, "heal_at_s")`."""

DEPLOYMENT = ("workload", "deployment")
"""This group has a short form: `deployment: ./chart` means `deployment: {path: ./chart}`."""


def parse_location(field: str) -> Location:
    """Return the location of a field; `faults[0].heal_at_s` is `faults.0.heal_at_s`."""
    keys = re.sub(r"\[(\d+)\]", r".\1", field.strip()).split(".")
    return tuple(int(key) if key.isdecimal() else key for key in keys)


def format_location(location: Location) -> str:
    """Return a location as users write it, such as `faults.0.heal_at_s`."""
    return ".".join(map(str, location))


def is_within(location: Location, parent: Location) -> bool:
    """Return whether `location` is `parent` itself, or any field or item below `parent`."""
    return location[: len(parent)] == parent


def overlaps(location: Location, others: Iterable[Location]) -> bool:
    """Return whether one of `others` is `location`, a group above it, or a value below it."""
    return any(is_within(location, other) or is_within(other, location) for other in others)


def find_origin(location: Location, origins: Mapping[Location, str]) -> str:
    """Return where a value was written, or else the nearest group above it, such as `line 12`."""
    while location and location not in origins:
        location = location[:-1]
    return origins.get(location, "line 1")
