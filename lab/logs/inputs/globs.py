"""Matches paths against the glob patterns of shippers' configs, without touching the disk."""

import re
from fnmatch import fnmatchcase

_ALTERNATIVES = re.compile(r"(?P<before>[^{]*)\{(?P<options>[^{}]*)\}(?P<after>.*)")
"""This splits a name such as `app.{log,txt}.1` at its braces."""


def is_within(path: str, folder: str) -> bool:
    """Return whether a path is the folder itself, or lies below it."""
    return (path.rstrip("/") + "/").startswith(folder.rstrip("/") + "/")


def matches(pattern: str, path: str) -> bool:
    """Return whether a path matches a glob pattern, as /var/log/a/0.log does /var/**/*.{log,txt}.

    `*` stays within one folder, `**` spans any number of folders, and `{a,b}` offers a choice.
    """
    names = path.split("/")

    # Since `**` can end anywhere, keep every count of names that the parts so far can consume.
    consumed = {0}
    for part in pattern.split("/"):
        if part == "**":
            consumed = set(range(min(consumed), len(names) + 1))
        else:
            unfinished = consumed - {len(names)}
            consumed = {count + 1 for count in unfinished if _matches_name(part, names[count])}
        if not consumed:
            return False
    return len(names) in consumed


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
