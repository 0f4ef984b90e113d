"""Merges the files of a config into one tree of settings, which know their places. The plan reads it, and the fixes edit it."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

from lab.core.units import parse_size
from lab.logs.formats.reader import Reader, Role
from lab.logs.formats.text import Text, where

KeyPath = tuple[str | int, ...]
"""This leads through mappings and lists to a value, with each key spelt as in the file."""


@dataclass(frozen=True, slots=True)
class ConfigEdit:
    """Changes one setting of a parsed config file.

    A classic file of Fluent Bit has the same paths as its YAML form, such as `("service", "Flush")` and `("pipeline", "inputs", 0, "DB")`,
    where the number counts the sections of that kind in this file.

    Args:
        file: the file's path in the container.
        action: `set` replaces or creates the value and its missing parents, and `remove` deletes the key if it exists. `append` adds
            the value to a list that lacks it, and creates the list if needed. `drop` deletes the value from a list.
        path: the place of the value or the list.
        value: a scalar, or a mapping or list of them.
    """

    file: str
    action: Literal["set", "remove", "append", "drop"]
    path: KeyPath
    value: Any = None


@dataclass(frozen=True, slots=True, repr=False)
class Syntax:
    """Says how a program reads its files.

    Args:
        reader: expands the variables.
        names: returns the usual spelling of a key, or several names if the key stands for nested ones.
        has_dotted_keys: whether new nested keys are written as one key with dots.
    """

    reader: Reader
    names: Callable[[str], list[str]] = lambda key: [key]
    has_dotted_keys: bool = False


@dataclass(slots=True, repr=False, eq=False)
class Setting:
    """Holds a value, a list or a group of settings. Indexing gives the settings below it, also those that the config lacks.

    Args:
        syntax: the program's syntax.
        file: the file that has it, or that would get it.
        path: its place in that file.
        value: what that file has there.
        children: the settings below it, from all files.
        places: each file and path at which it is written.
        is_written: false for a group of defaults that the program has built in, and that the file would have to spell out.
    """

    syntax: Syntax
    file: str
    path: KeyPath = ()
    value: Any = None
    children: dict[str | int, "Setting"] = field(default_factory=dict)
    places: list[tuple[str, KeyPath]] = field(default_factory=list)
    is_written: bool = True

    def load(self, value: Any, file: str, path: KeyPath = ()) -> "Setting":
        """Merge what a file has at a path into this setting, and return it. Groups are merged, and other values are replaced."""
        if value is None and self.exists:
            return self
        if not (isinstance(value, dict) and isinstance(self.value, dict | None)):
            self.children = {}
        self.file, self.path, self.value = file, path, value
        self.places.append((file, path))
        for key, item in value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ():
            self.below(key).load(item, file, (*path, str(key) if isinstance(key, str) else key))
        return self

    def below(self, key: str | int) -> "Setting":
        """Return the setting for a key as a file spells it, and add it to the tree if it is new."""
        setting = self
        for name in [Text(part, where(key)) for part in self.syntax.names(key)] if isinstance(key, str) else [key]:
            setting = setting.children.setdefault(name, setting[name])
        return setting

    def plain(self) -> Any:
        """Return its merged value, in which each key and each scalar is a `Text` with its file and line."""
        if isinstance(self.value, list):
            return [child.plain() for child in self.children.values()]
        return {name: child.plain() for name, child in self.children.items()} or self.value

    def __getitem__(self, name: str | int) -> "Setting":
        if name in self.children:
            return self.children[name]
        if self.syntax.has_dotted_keys and self.path and not self.places:
            return Setting(self.syntax, self.file, (*self.path[:-1], f"{self.path[-1]}.{name}"))
        return Setting(self.syntax, self.file, (*self.path, str(name) if isinstance(name, str) else name))

    def __iter__(self) -> Iterator["Setting"]:
        """Yield the entries of a list or a group, or else the single value."""
        return iter(self.children.values() if self.children or isinstance(self.value, dict | list | None) else [self])

    @property
    def exists(self) -> bool:
        """Return whether the config gives it a value."""
        return self.value is not None or bool(self.children)

    def text(self, role: Role = "") -> str:
        """Return its value with the variables expanded, or an empty text."""
        return str(self.syntax.reader.value(self.value, role)).strip()

    def texts(self, role: Role = "") -> list[str]:
        """Return the entries of a list, or the single value."""
        return [entry.text(role) for entry in self]

    def flag(self, *, default: bool = False) -> bool:
        """Return its value as a boolean."""
        return self.syntax.reader.flag(self.text("tuning") or None, default=default)

    def seconds(self, default: float) -> float:
        """Return its value as a duration."""
        return self.syntax.reader.seconds(self.value, default)

    def number(self, default: float) -> float:
        """Return its value as a number, which may have a unit such as `M`, `MB` or `MiB`."""
        return default if (size := parse_size(self.text("tuning"))) is None else size

    def state_path(self) -> str:
        """Return its value as the absolute path of a file or folder with state, or an empty text."""
        return str(self.syntax.reader.path(self.value, role="state")) if self.text("state") else ""

    def set(self, value: Any, *, unless: bool = False) -> list[ConfigEdit]:
        """Return the edit that gives it a value, or none if today's value is good enough."""
        return [] if unless else [ConfigEdit(self.file, "set", self.path, value)]

    def add(self, value: Any) -> list[ConfigEdit]:
        """Return the edit that gives it a value, or none if it has one."""
        return self.set(value, unless=self.exists)

    def remove(self) -> list[ConfigEdit]:
        """Return the edits that delete it, with all that is below it, from every file."""
        places = [place for setting in self.walk() for place in setting.places]
        outermost = [(file, path) for file, path in places if not any((file, path[:length]) in places for length in range(len(path)))]
        return [ConfigEdit(file, "remove", path) for file, path in outermost]

    def walk(self) -> Iterator["Setting"]:
        """Yield it and all settings below it."""
        yield self
        for child in self.children.values():
            yield from child.walk()
