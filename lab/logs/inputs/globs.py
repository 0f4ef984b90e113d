"""Matches paths against the glob patterns of shippers' configs."""

import re
from fnmatch import fnmatchcase


def is_within(path: str, folder: str) -> bool:
    """Return whether a path is a folder or lies below it."""
    return f"{path.rstrip('/')}/".startswith(f"{folder.rstrip('/')}/")


def matches(pattern: str, path: str) -> bool:
    """Return whether a path matches a pattern. `*` stays within one folder, `**` spans any number, and `{a,b}` offers a choice."""
    names = path.split("/")
    reached = {0}
    for part in pattern.split("/"):
        if part == "**":
            reached = set(range(min(reached), len(names) + 1)) if reached else reached
        else:
            choice = re.fullmatch(r"([^{]*)\{([^{}]*)\}(.*)", part)
            forms = [choice[1] + option + choice[3] for option in choice[2].split(",")] if choice else [part]
            reached = {index + 1 for index in reached if index < len(names) and any(fnmatchcase(names[index], form) for form in forms)}
    return len(names) in reached


def fixed_folder(pattern: str) -> str:
    """Return the folder before the first wildcard of a pattern, or the folder of a plain path."""
    return re.split(r"[*?\[{]", pattern)[0].rpartition("/")[0] or "/"
