"""Matches paths against the glob patterns of shippers' configs, without touching the disk."""

import re
from fnmatch import fnmatchcase

_ALTERNATIVES = re.compile(r"(?P<before>[^{]*)\{(?P<options>[^{}]*)\}(?P<after>.*)")


def is_within(path: str, folder: str) -> bool:
    """Return whether a path is the folder itself, or lies below it."""
    return (path.rstrip("/") + "/").startswith(folder.rstrip("/") + "/")


def matches(pattern: str, path: str) -> bool:
    """Return whether a path matches a glob pattern.

    `*` stays within one folder, `**` spans any number of folders, and `{a,b}` offers a choice.

    The pattern is read one part at a time. Since `**` can end anywhere, the match keeps every
    position in the path that the parts so far can reach. It succeeds if the end is among them.
    """
    names = path.split("/")
    positions = {0}
    for part in pattern.split("/"):
        if not positions:
            return False
        if part == "**":
            positions = set(range(min(positions), len(names) + 1))
        else:
            remaining = positions - {len(names)}
            positions = {index + 1 for index in remaining if _matches_name(part, names[index])}
    return len(names) in positions


def _matches_name(part: str, name: str) -> bool:
    braces = _ALTERNATIVES.fullmatch(part)
    if not braces:
        return fnmatchcase(name, part)
    options = braces["options"].split(",")
    return any(fnmatchcase(name, braces["before"] + option + braces["after"]) for option in options)


def fixed_folder(pattern: str) -> str:
    """Return the deepest folder without a wildcard: `/var/log` for `/var/log/app-*/0.log`."""
    before_wildcard = re.split(r"[*?\[{]", pattern)[0]
    return before_wildcard.rpartition("/")[0] or "/"
