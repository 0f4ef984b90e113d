"""Gives a config parser the files, variables and arguments of a log shipper's container.

A parser passes each *raw* setting, as the config writes it, to a method of `Reader`, which expands
the variables and converts the result. With FLUSH=5m, `reader.seconds("${FLUSH}", default=1.0)`
returns 300.0. If the user's manifests leave a variable unset, reading it adds the variable to the
container, with a value that fits its *role* (see `roles.py`).
"""

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any, Protocol

from lab.core.units import parse_duration_s
from lab.deployments.formats.roles import Role, role_at
from lab.deployments.formats.settings import InputFilters, LogPath, Settings
from lab.deployments.formats.text import Text, TextFile, list_entries, listed, mistake, where

FILES_MAX = 200
"""A config with more included files than this most likely includes itself."""
TLS_PATH = re.compile(r"(?<![\w/}*.:-])/[\w./-]{1,200}\.(?:pem|crt|cer|key)\b(?![./])")
"""This finds /certs/ca.pem, but not the end of https://host/ca.pem or of ${DIR}/ca.pem."""

RawValue = Any
"""This is a setting as the config has it, with its file and line and its variables, or None."""
Options = dict[str, RawValue]

_NUMBER = re.compile(r"[0-9]{1,12}(\.[0-9]+)?")
_TRUE_WORDS = ("true", "on", "yes", "1")
_DAY_S = 86_400


class Files(Protocol):
    """Gives access to the files that the container will have."""

    def find(self, pattern: str) -> list[TextFile]:
        """Return the files that match an absolute path or glob pattern."""

    def may_be_in_image(self, path: str) -> bool:
        """Return whether a file that was not found could be a part of the user's image."""

    def missing_object(self, path: str) -> str:
        """Name the Secret or ConfigMap at a path if the manifests lack it, or else return ""."""


class Variables(Protocol):
    """Gives access to the variables that the container will have."""

    def get(self, name: Text, role: Role, default: str | None) -> str:
        """Return a variable's value. Without a value or a default, choose one for its role."""

    def file_content(self, path: Text, role: Role) -> str:
        """Return the content of a file that a config uses like a variable."""


@dataclass(frozen=True, slots=True)
class Surroundings:
    """Tells the parsers of outputs which servers the lab can offer."""

    kafka_only: bool = False  # Unlike `lab shipper test`, an experiment starts no HTTP server.
    shipper_at: Callable[[str], str] = lambda _: ""
    """This describes the aggregator in the user's manifests that has a host name, or returns ""."""


@dataclass(slots=True)
class Reader:
    """Reads one config, and collects the parser's findings in `settings`."""

    variable_pattern: re.Pattern[str]
    """This matches a variable, with the groups `name` and `default`, or `file` for ${file:PATH}.
    A second spelling uses the group `name2`. A match without any group is the escape $$."""
    image_files: Sequence[str]  # The program's official image contains these files.
    files: Files
    variables: Variables
    arguments: Sequence[str] = ()
    working_folder: str = "/"
    image: str = ""
    surroundings: Surroundings = field(default_factory=Surroundings)
    prefers_working_folder: bool = False  # The program looks there first for an included file.

    settings: Settings = field(default_factory=Settings)
    own_variables: Options = field(default_factory=dict, repr=False)  # The config sets them.
    opened: list[TextFile] = field(default_factory=list)

    def open(self, name: RawValue, folder: str = "") -> list[TextFile]:
        """Return the config files that a path or glob pattern names, and add them to `opened`."""
        files = self.open_verbatim(name, folder)
        self.opened += files
        if len(self.opened) > FILES_MAX:
            cause = f"the config includes itself, or more than {FILES_MAX} files"
            raise mistake(name, cause, "remove the include that is repeated")
        return files

    def open_verbatim(self, name: RawValue, folder: str = "") -> list[TextFile]:
        """Return files in which the program expands no variables, such as scripts.

        A relative name starts in `folder`, or in the working folder if none is given.
        """
        path = self.path(name, folder)
        if self.prefers_working_folder and "*" not in path:
            path = self._choose_path(in_working_folder=self.path(name), in_folder=path)

        files = self.files.find(path)
        if files:
            return files

        if "*" in path or "?" in path:
            self._warn_of_unmatched_pattern(name, path)
        else:
            self._check_missing_file(name, path)
        return []

    def _choose_path(self, in_working_folder: Text, in_folder: Text) -> Text:
        """Prefer a file that the lab can see to one in the image, and then the working folder."""
        for path in (in_working_folder, in_folder):
            if self.files.find(path):
                return path

        is_known = self._is_known_image_file(in_working_folder)
        if is_known and self.files.may_be_in_image(in_working_folder):
            return in_working_folder
        return in_folder

    def _is_known_image_file(self, path: str) -> bool:
        return any(fnmatchcase(path, pattern) for pattern in self.image_files)

    def _warn_of_unmatched_pattern(self, name: RawValue, pattern: str) -> None:
        """Warn only if a mount is missing, since a program starts if a pattern matches nothing."""
        if missing_object := self.files.missing_object(pattern):
            place = where(name) or "the arguments"
            self.settings.warnings.append(
                f"No file matches {pattern} ({place}), "
                f"because the input lacks the {missing_object} that is mounted there. "
                f"To test them, add the manifest of the {missing_object}: -f FILE"
            )

    def _check_missing_file(self, name: RawValue, path: str) -> None:
        """Refuse a file that was not found, unless the container's image may have it."""
        if missing := self.files.missing_object(path):
            cause = f"it refers to {path}, but the input lacks the {missing} that is mounted there"
            raise mistake(name, cause, f"add the manifest of the {missing}: -f FILE")
        if self._is_known_image_file(path):
            return

        if not self.files.may_be_in_image(path):
            cause = f"it refers to {self.value(name)}, which does not exist"
            raise mistake(name, cause, "add that file, or correct its name")
        self.settings.warnings.append(
            f"The lab could not check {path} ({where(name)}), which must be a part of the image."
        )

    def value(self, raw: RawValue, role: Role = "", default: str = "") -> Text:
        """Expand a scalar. All scalars are parsed as strings, so any other value is missing."""
        if not isinstance(raw, str):
            return Text(default, where(raw))
        expanded = self.variable_pattern.sub(lambda match: self._expand(match, raw, role), raw)
        return Text(expanded, where(raw))

    def _expand(self, match: re.Match[str], raw: str, setting_role: Role) -> str:
        """Return the text for one match of `variable_pattern`, such as ${HOST:-localhost}."""
        groups = match.groupdict()
        role = role_at(match, setting_role)
        if file := groups.get("file"):
            return self.variables.file_content(self.path(Text(file, where(raw))), role)

        name = groups.get("name") or groups.get("name2")
        if name is None:
            return "$"
        if name in self.own_variables:
            return self._expand_own_variable(name, role)
        return self.variables.get(Text(name, where(raw)), role, groups.get("default"))

    def _expand_own_variable(self, name: str, role: Role) -> str:
        # In `@SET HOST=${HOST}`, the right side is the container's variable. So the definition is
        # hidden while it is expanded.
        definition = self.own_variables.pop(name)
        value = self.value(definition, role)
        self.own_variables[name] = definition
        return value

    def values(self, raw: RawValue, role: Role = "") -> list[Text]:
        """Return the entries of a list, or of a text with commas."""
        entries = []
        for item in listed(raw):
            text = self.value(item, role)
            entries += list_entries(text.split(","), text.where)
        return entries

    def flag(self, raw: RawValue, *, default: bool = False) -> bool:
        if not isinstance(raw, str):
            return default
        return self.value(raw, "tuning").lower() in _TRUE_WORDS

    def seconds(self, raw: RawValue, default: float, unit_s: float = 1.0) -> float:
        """Return a duration such as "5m" in seconds. A plain number counts in `unit_s`."""
        text = self.value(raw, "tuning").strip()
        if _NUMBER.fullmatch(text):
            return float(text) * unit_s
        if text.endswith("d") and _NUMBER.fullmatch(text[:-1]):
            return float(text[:-1]) * _DAY_S

        duration_s = parse_duration_s(text)
        return default if duration_s is None else duration_s

    def number(self, raw: RawValue, default: float) -> float:
        """Return a setting that is a plain number, or the default for anything else."""
        text = self.value(raw, "tuning").strip()
        return float(text) if _NUMBER.fullmatch(text) else default

    def port(self, raw: RawValue, default: int | None = None) -> int | None:
        """Return the port of a setting such as "2020" or "0.0.0.0:2020"."""
        match = re.search(r"(?:^|:)([0-9]{1,5})$", self.value(raw))
        return int(match[1]) if match else default

    def path(self, raw: RawValue, folder: str = "", role: Role = "") -> Text:
        """Return a setting as an absolute path. `folder` defaults to the working folder."""
        path = posixpath.join(folder or self.working_folder, self.value(raw, role))
        return Text("/" + posixpath.normpath(path).lstrip("/"), where(raw))

    def argument_values(self, *names: str) -> list[str]:
        """Return the values that the container's arguments give to any of these options."""
        return list(option_values(self.arguments, names))

    def require_variable(self, name: Text) -> None:
        """Give a variable a value if it is unset, because the program reads it by itself."""
        self.variables.get(name, role="", default=None)

    def expand_opened_files(self) -> None:
        """Expand all opened files, so that each unset variable gets a value, and note TLS paths."""
        for file in self.opened:
            for line in file.lines():
                without_comment = Text(line.partition(" # ")[0], line.where)
                self.settings.other_tls_paths += TLS_PATH.findall(self.value(without_comment))

    def record_file_input(
        self,
        patterns: Iterable[RawValue],
        excluded: Iterable[RawValue] = (),
        discovery_s: float = 0.0,
        filters: InputFilters | None = None,
    ) -> None:
        """Record an input that reads files, and notices a new file within `discovery_s`."""
        paths = [self.path(pattern, role="logs") for pattern in patterns]
        skipped = tuple(self.value(pattern) for pattern in excluded)
        for path in paths:
            self.settings.log_paths.append(LogPath(path, skipped, filters or InputFilters()))
        self.settings.discovery_s = max(self.settings.discovery_s, discovery_s)

    def record_state(self, *, folder: RawValue = None, file: RawValue = None) -> None:
        """Record a folder or a file with offsets or buffers, unless the setting is missing."""
        if folder and isinstance(folder, str):
            self.settings.state_folders.append(str(self.path(folder, role="state")))
        if file and isinstance(file, str):
            self.settings.state_files.append(str(self.path(file, role="state")))


def option_values(arguments: Sequence[str], names: Sequence[str]) -> Iterator[str]:
    """Yield the values of options that are written as `NAME=VALUE` or as `NAME VALUE`."""
    for argument, following in zip(arguments, [*arguments[1:], ""], strict=False):
        name, equals, value = argument.partition("=")
        if name in names:
            yield value if equals else following
