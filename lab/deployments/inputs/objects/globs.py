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
    Only the first pair of braces between two slashes is expanded.
    """
    path_parts = path.split("/")
    end = len(path_parts)

    # Since `**` can stop anywhere, keep all positions in the path that the pattern can reach so
    # far. For a/b/c, the pattern a/**/c reaches {1}, then {1, 2, 3}, and then {3}.
    positions = {0}
    for pattern_part in pattern.split("/"):
        if pattern_part == "**":
            positions = set(range(min(positions), end + 1))
        else:
            before_end = [at for at in positions if at < end]
            positions = {at + 1 for at in before_end if _matches_name(pattern_part, path_parts[at])}
        if not positions:
            return False
    return end in positions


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
