"""Merges the files of a shipper's config into one tree that remembers where each setting is.

The tree serves both to read a setting and to propose a change of it:

    flush = root["service"]["flush"]
    flush.seconds(default=1.0)  # 5.0
    flush.set(1)                # [ConfigEdit("/etc/main.yaml", "set", ("service", "flush"), 1)]

The parser builds the tree with `merge`, `ensure_child` and `append`. In contrast, `set`, `add` and
`remove` change nothing: they return edits, which `lab shipper fix` applies to the files.
A *role*, such as "host", tells the reader what kind of value to invent for an unset variable.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, Literal

from lab.core.units import parse_size
from lab.deployments.formats.reader import Reader
from lab.deployments.formats.roles import Role
from lab.deployments.formats.text import Text, where

KeyPath = tuple[str | int, ...]
"""A key path leads through mappings and lists to a value, with each key spelt as in the file."""


@dataclass(frozen=True, slots=True)
class ConfigEdit:
    """Changes one setting of a parsed config file.

    A classic file of Fluent Bit has the same paths as its YAML form, such as
    `("pipeline", "inputs", 0, "DB")`. The number counts the sections of that kind in this file.

    Args:
        file: the file's path in the container.
        action: `set` replaces or creates the value and its missing parents, and `remove` deletes
            the key if it exists. `append` adds the value to a list that lacks it, and creates the
            list if needed. `drop` deletes the value from a list.
        path: the place of the value or the list.
        value: a scalar, or a mapping or list of scalars.
    """

    file: str
    action: Literal["set", "remove", "append", "drop"]
    path: KeyPath
    value: Any = None


@dataclass(frozen=True, slots=True, repr=False)
class Syntax:
    """Says how a program reads its files.

    Args:
        names: turns a key of a file into the names of nested settings. For example, "Mem_Buf_Limit"
            is ["mem_buf_limit"] in Fluent Bit, and "queue.disk" is ["queue", "disk"] in Filebeat.
        has_dotted_keys: whether new nested keys are written as one key with dots.
    """

    reader: Reader
    names: Callable[[str], list[str]] = lambda key: [key]
    has_dotted_keys: bool = False


@dataclass(slots=True, repr=False, eq=False)
class Setting:
    """Holds a value, a list or a group of settings.

    After merging `queue: {size: 1}` of a.yaml and `queue: {disk: 2}` of b.yaml, the setting queue
    has both children and both places, while its `file` and `value` are those of b.yaml.
    Indexing never fails and adds nothing: a setting that the config lacks has `exists` false.

    Args:
        file: the last file that has the setting, or the file that would get it.
        path: the setting's place in that file.
        value: what that file has there.
        children: the settings below this one, from all files.
        places: each file and path at which the setting is written.
        is_written: false for a group of the program's built-in defaults, which `lab shipper fix`
            must write out in full before it can edit them.
    """

    syntax: Syntax
    file: str
    path: KeyPath = ()
    value: Any = None
    children: dict[str | int, "Setting"] = field(default_factory=dict)
    places: list[tuple[str, KeyPath]] = field(default_factory=list)
    is_written: bool = True

    def merge(self, value: Any, file: str, path: KeyPath = ()) -> "Setting":
        """Merge what a file has at a path into this setting, and return the setting."""
        if value is None and self.exists:  # An empty key, such as `queue:`, overrides nothing.
            return self

        # Groups are merged, and all other values are replaced.
        merges_groups = isinstance(value, dict) and isinstance(self.value, dict | None)
        if not merges_groups:
            self.children = {}
        self.file = file
        self.path = path
        self.value = value
        self.places.append((file, path))

        if isinstance(value, dict):
            for key, item in value.items():
                self.ensure_child(key).merge(item, file, (*path, _plain_key(key)))
        elif isinstance(value, list):
            for index, item in enumerate(value):
                self.ensure_child(index).merge(item, file, (*path, index))
        return self

    def append(self, entry: "Setting") -> None:
        """List a setting below this one. The entry keeps its own file and path for edits."""
        self.children[len(self.children)] = entry

    def ensure_child(self, key: str | int) -> "Setting":
        """Return the child for a key as a file spells it. Add the child if it is missing."""
        names: list[str | int] = [key]
        if isinstance(key, str):
            names = [Text(name, where(key)) for name in self.syntax.names(key)]

        setting = self
        for name in names:
            setting = setting.children.setdefault(name, setting[name])
        return setting

    def plain(self) -> Any:
        """Return the merged value as dicts and lists, with a `Text` for each key and scalar."""
        if isinstance(self.value, list):
            return [child.plain() for child in self.children.values()]
        if self.children:
            return {name: child.plain() for name, child in self.children.items()}
        return self.value

    def __getitem__(self, name: str | int) -> "Setting":
        if name in self.children:
            return self.children[name]
        return Setting(self.syntax, self.file, self._path_for_new_child(name))

    def _path_for_new_child(self, name: str | int) -> KeyPath:
        """Return ("queue", "disk"), or with dotted keys ("queue.disk",) if no file has `queue`."""
        is_missing_group = bool(self.path) and not self.places
        if self.syntax.has_dotted_keys and is_missing_group:
            *parents, group = self.path
            return (*parents, f"{group}.{name}")
        return (*self.path, _plain_key(name))

    def __iter__(self) -> Iterator["Setting"]:
        """Yield the entries of a list or a group, or else the single value."""
        is_scalar = not self.children and not isinstance(self.value, dict | list | None)
        return iter([self] if is_scalar else self.children.values())

    @property
    def exists(self) -> bool:
        return self.value is not None or bool(self.children)

    def text(self, role: Role = "") -> str:
        """Return the value with its variables expanded, or an empty text."""
        return str(self.syntax.reader.value(self.value, role)).strip()

    def texts(self, role: Role = "") -> list[str]:
        return [entry.text(role) for entry in self]

    def flag(self, *, default: bool = False) -> bool:
        return self.syntax.reader.flag(self.text("tuning") or None, default=default)

    def seconds(self, default: float) -> float:
        return self.syntax.reader.seconds(self.value, default)

    def number(self, default: float) -> float:
        """Return the value as a number, which may have a unit such as `M`, `MB` or `MiB`."""
        size = parse_size(self.text("tuning"))
        return default if size is None else size

    def state_path(self) -> str:
        """Return the value as the absolute path of a file or folder with state, or ""."""
        if not self.text("state"):
            return ""
        return str(self.syntax.reader.path(self.value, role="state"))

    def set(self, value: Any, *, unless: bool = False) -> list[ConfigEdit]:
        """Return the edit that sets a value, or no edit if `unless` is true."""
        return [] if unless else [ConfigEdit(self.file, "set", self.path, value)]

    def add(self, value: Any) -> list[ConfigEdit]:
        """Return the edit that sets a value, unless the setting already has one."""
        return self.set(value, unless=self.exists)

    def remove(self) -> list[ConfigEdit]:
        """Return the edits that delete the setting, with all that is below it, from every file."""
        places = [place for setting in self.walk() for place in setting.places]

        # Deleting ("queue",) also deletes ("queue", "disk") in the same file. A key that is spelt
        # "queue.disk" is not below it in the file, and needs an edit of its own.
        edits = []
        for file, path in places:
            parents = (path[:length] for length in range(len(path)))
            if not any((file, parent) in places for parent in parents):
                edits.append(ConfigEdit(file, "remove", path))
        return edits

    def walk(self) -> Iterator["Setting"]:
        yield self
        for child in self.children.values():
            yield from child.walk()


def _plain_key(key: str | int) -> str | int:
    """Turn a `Text` into a plain string, and keep the index of a list."""
    return str(key) if isinstance(key, str) else key
