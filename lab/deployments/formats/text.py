"""Defines strings that know their file and line, and the config trees that are made of them.

A parsed config is a *tree* of plain dicts and lists, with a `Text` for each key and scalar, so an
error can point to the line of any value. A user's config can have any shape, so the functions
that walk a tree never fail: they skip what has an unexpected type.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

from lab.core.errors import Refused
from lab.core.text import decode_unicode

NESTING_MAX = 100
"""Real files are about 15 levels deep. The limit keeps recursive parsers within their stacks."""


class Text(str):
    """A string from a config. `where` is its location, such as "main.conf, line 3".

    String methods such as `lower` return a plain `str`, which has lost the location.
    """

    __slots__ = ("where",)
    where: str

    def __new__(cls, value: str, where: str = "") -> Self:
        text = super().__new__(cls, value)
        text.where = where
        return text


@dataclass(frozen=True, slots=True, repr=False)
class TextFile:
    """Holds a file's path in the container, its name in messages (`label`), and its text."""

    path: str
    label: str
    text: str

    @classmethod
    def in_memory(cls, label: str, text: str) -> Self:
        """Return a text that is no file of the container, such as the output of a program."""
        return cls("", label, text)

    def at(self, line: int) -> str:
        return f"{self.label}, line {line}"

    def lines(self) -> Iterator[Text]:
        """Yield the lines that are neither empty nor comments, with their indentation."""
        for number, line in enumerate(self.text.split("\n"), 1):
            if line.strip() and not line.lstrip().startswith("#"):
                yield Text(line.rstrip(), self.at(number))


def where(value: object) -> str:
    """Return the file and line of a value. A mapping or list has those of its first entry."""
    if isinstance(value, Mapping | list):
        for entry in value:
            if place := where(entry):
                return place
    return value.where if isinstance(value, Text) else ""


def located(tree: Any, place: str) -> Any:
    """Return a tree as if it were read at this place, with a `Text` for each key and scalar."""
    if isinstance(tree, dict):
        return {Text(key, place): located(value, place) for key, value in tree.items()}
    if isinstance(tree, list):
        return [located(item, place) for item in tree]
    return Text(str(tree), place)


def mistake(place: object, cause: str, advice: str) -> Refused:
    """Return the error for a mistake in a config.

    `place` is the wrong part of the tree, or a plain string such as "main.conf, line 3".
    """
    location = place if type(place) is str else where(place)
    return Refused(f"use {location or 'the config'}", cause, advice)


def decode(raw: bytes, label: str) -> str:
    """Decode a file, without a byte order mark and with Unix line ends."""
    advice = "give a chart, manifests or a config file that is saved as UTF-8"
    return decode_unicode(raw, f"read {label}", advice)


def split_first_word(line: str) -> tuple[str, str]:
    """Split "Path  /var/log" into its first word and the rest. A missing part is empty."""
    word, rest, *_ = [*line.split(maxsplit=1), "", ""]
    return word, rest


def list_entries(parts: Iterable[str], place: str) -> list[Text]:
    """Clean the parts of a list that was split at its commas: `["a"` and ` "b"]` become a and b."""
    entries = (part.strip(" \t\n\"'[]") for part in parts)
    return [Text(entry, place) for entry in entries if entry]


def listed(value: Any) -> list[Any]:
    """Return a setting as a list: None becomes [], and a single value becomes [value]."""
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def section(tree: Any, *keys: str) -> dict[str, Any]:
    """Return a nested mapping: `section(tree, "a", "b")` is `tree["a"]["b"]`, or else {}."""
    for key in keys:
        tree = tree.get(key) if isinstance(tree, dict) else None
    return tree if isinstance(tree, dict) else {}


def sections(value: Any) -> list[dict[str, Any]]:
    """Return the mappings in a list."""
    return [item for item in listed(value) if isinstance(item, dict)]
