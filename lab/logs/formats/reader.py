"""Gives a format's parser the files, variables and arguments of the shipper's container, and collects what it finds."""

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any, Literal, Protocol, get_args

from lab.core.units import parse_duration_s
from lab.logs.deployment import RateLimit
from lab.logs.formats.pod_rules import PodRule, PodTest, unknown_test
from lab.logs.formats.settings import InputFilters, LogPath, Settings
from lab.logs.formats.text import Text, TextFile, listed, mistake, where

AddressRole = Literal["url", "loki_url", "otlp_url", "host"]
Role = (
    Literal["", "brokers", "topic", "name_part", "port", "user", "password", "mechanism", "protocol"]
    | Literal["logs", "log_folder", "state", "tuning", "file", "pem"]
    | AddressRole
)
"""This says what a config uses a variable for, which decides the value that the lab gives it. A `name_part` is in an address or a topic."""
ADDRESS_ROLES: tuple[Role, ...] = get_args(AddressRole)
FILES_MAX = 200
"""A config with more included files than this most likely includes itself."""
TLS_PATH = re.compile(r"(?<![\w/}*.:-])/[\w./-]{1,200}\.(?:pem|crt|cer|key)\b(?![./])")
_NUMBER = re.compile(r"[0-9]{1,12}(\.[0-9]+)?")
_TRUE_WORDS = ("true", "on", "yes", "1")


class Files(Protocol):
    """Gives access to the files that the container will have."""

    def find(self, pattern: str) -> list[TextFile]:
        """Return the files that match an absolute path or glob pattern."""

    def may_be_in_image(self, path: str) -> bool:
        """Return whether a file that was not found could be a part of the user's image."""

    def missing_object(self, path: str) -> str:
        """Return the kind and name of the Secret or ConfigMap that is mounted at a path but is not in the input, or an empty text."""


class Variables(Protocol):
    """Gives access to the variables that the container will have."""

    def get(self, name: Text, role: Role, default: str | None) -> str:
        """Return a variable's value. If it is not set and has no default, choose a value for its role."""

    def file_content(self, path: Text, role: Role) -> str:
        """Return the content of a file that a config uses like a variable."""


@dataclass(frozen=True, slots=True)
class Surroundings:
    """Says what the outputs of a config can reach.

    Args:
        kafka_only: whether the lab runs no other server, as in an experiment.
        shipper_at: returns the description of another shipper of the input that answers at a host, or an empty text.
    """

    kafka_only: bool = False
    shipper_at: Callable[[str], str] = lambda _: ""


@dataclass(slots=True)
class Reader:
    """Holds the state of reading one config. `defined` has the variables that the config sets itself.

    With `prefers_working_folder`, a file is looked for in the working folder first, and then in the folder that `open` is given.
    """

    variable_pattern: re.Pattern[str]
    image_files: Sequence[str]
    files: Files
    variables: Variables
    arguments: Sequence[str] = ()
    working_folder: str = "/"
    image: str = ""
    surroundings: Surroundings = field(default_factory=Surroundings)
    settings: Settings = field(default_factory=Settings)
    defined: dict[str, Any] = field(default_factory=dict, repr=False)
    opened: list[TextFile] = field(default_factory=list)
    prefers_working_folder: bool = False

    def look_up_other_variables(self) -> None:
        """Look up every variable in the opened files, so that the missing ones get values, and note the paths of certificates."""
        for line in (line for file in self.opened for line in file.lines()):
            self.settings.other_tls_paths += TLS_PATH.findall(self.value(Text(line.partition(" # ")[0], line.where)))

    def open(self, name: Any, folder: str = "", *, parsed: bool = True) -> list[TextFile]:
        """Return the files that a config refers to. Only a pattern, or a file of the image, may match nothing.

        Args:
            name: a path or a glob pattern.
            folder: the folder that a relative path starts in, if that is not the working folder.
            parsed: whether the program expands variables in the file.
        """
        path = self.path(name, folder)
        if self.prefers_working_folder and "*" not in path and self._is_in_working_folder(name, path):
            path = self.path(name)
        found = self.files.find(path)
        is_pattern = any(sign in path for sign in "*?")
        if not found and (missing := self.files.missing_object(path)):
            lacks, advice = f"the input lacks the {missing} that is mounted there", f"add the manifest of the {missing}: -f FILE"
            if not is_pattern:
                raise mistake(name, f"it refers to {path}, but {lacks}", advice)
            self.settings.warnings.append(
                f"No file matches {path} ({where(name) or 'the arguments'}), because {lacks}. To test them, {advice}"
            )
        if not found and not is_pattern and not any(fnmatchcase(path, own) for own in self.image_files):
            if not self.files.may_be_in_image(path):
                raise mistake(name, f"it refers to {self.value(name)}, which does not exist", "add that file, or correct its name")
            self.settings.warnings.append(f"The lab could not check {path} ({where(name)}), which must be a part of the image.")
        if parsed:
            self.opened += found
        if len(self.opened) > FILES_MAX:
            raise mistake(name, f"the config includes itself, or more than {FILES_MAX} files", "remove the include that is repeated")
        return found

    def _is_in_working_folder(self, name: Any, other: str) -> bool:
        """Return whether a file is mounted in the working folder, or is a part of the image there and not mounted at the other path."""
        path = self.path(name)
        is_in_image = any(fnmatchcase(path, own) for own in self.image_files) and self.files.may_be_in_image(path)
        return bool(self.files.find(path)) or (is_in_image and not self.files.find(other))

    def value(self, raw: Any, role: Role = "", default: str = "") -> Text:
        """Return a setting with its variables expanded, or the default if the setting is missing."""
        if not isinstance(raw, str):
            return Text(default, where(raw))
        return Text(self.variable_pattern.sub(lambda match: self._variable(match, raw, role), raw), where(raw))

    def values(self, raw: Any, role: Role = "") -> list[Text]:
        """Return the entries of a list, or of a text with commas."""
        expanded = (self.value(item, role) for item in listed(raw))
        return [Text(entry, text.where) for text in expanded for part in text.split(",") if (entry := part.strip(" \t\n\"'[]"))]

    def flag(self, raw: Any, *, default: bool = False) -> bool:
        """Return a boolean setting."""
        return self.value(raw, "tuning").lower() in _TRUE_WORDS if isinstance(raw, str) else default

    def seconds(self, raw: Any, default: float, unit_s: float = 1.0) -> float:
        """Return a duration. A plain number counts in `unit_s`."""
        text = self.value(raw, "tuning").strip()
        if _NUMBER.fullmatch(text):
            return float(text) * unit_s
        if text.endswith("d") and _NUMBER.fullmatch(text[:-1]):
            return float(text[:-1]) * 86_400
        parsed = parse_duration_s(text)
        return default if parsed is None else parsed

    def number(self, raw: Any, default: float) -> float:
        """Return a setting that is a plain number, or the default for anything else."""
        text = self.value(raw, "tuning").strip()
        return float(text) if _NUMBER.fullmatch(text) else default

    def port(self, raw: Any, default: int | None = None) -> int | None:
        """Return the port of a setting that is a port or an address."""
        match = re.search(r"(?:^|:)([0-9]{1,5})$", self.value(raw))
        return int(match[1]) if match else default

    def path(self, raw: Any, folder: str = "", role: Role = "") -> Text:
        """Return a setting as an absolute path."""
        path = posixpath.normpath(posixpath.join(folder or self.working_folder, self.value(raw, role)))
        return Text("/" + path.lstrip("/"), where(raw))

    def reads_files(
        self, patterns: Iterable[Any], excluded: Iterable[Any] = (), discovery_s: float = 0.0, filters: InputFilters | None = None
    ) -> None:
        """Record a file input."""
        paths = [self.path(pattern, role="logs") for pattern in patterns]
        skipped = tuple(self.value(pattern) for pattern in excluded)
        self.settings.log_paths += [LogPath(path, skipped, filters or InputFilters()) for path in paths]
        self.settings.discovery_s = max(self.settings.discovery_s, discovery_s)

    def keeps_state(self, *, folder: Any = None, file: Any = None) -> None:
        """Record a folder or a file with offsets or buffers."""
        for raw, paths in ((folder, self.settings.state_folders), (file, self.settings.state_files)):
            if raw and isinstance(raw, str):
                paths.append(str(self.path(raw, role="state")))

    def holds_lines(self, seconds: float) -> None:
        """Record for how long a step holds a line back."""
        self.settings.flush_s = max(self.settings.flush_s, seconds)

    def pauses_between_retries(self, seconds: float) -> None:
        """Record the longest pause between the retries of an output."""
        self.settings.retry_pause_s = max(self.settings.retry_pause_s, seconds)

    def drops_lines(self, what: str, place: Any, rule: Any = "", *, samples: bool = False, keeps: PodTest | None = None) -> None:
        """Record a setting that drops lines on purpose.

        `rule` has its options, `samples` says that it may be a sampler, and `keeps` tests whether it keeps a pod's lines.
        """
        self.settings.filters.append(f"The {what} ({where(place)}) can drop lines on purpose.")
        self.settings.samples |= samples
        keeps = keeps or unknown_test(str(rule))
        if keeps.fields or re.search(r"(?i)namespace|label|annotation", str(rule)):
            self.settings.pod_rules.append(PodRule(Text(what, where(place)), keeps))

    def limits_rate(self, lines: float, window_s: float) -> None:
        """Record a filter that lets this many lines pass in each window."""
        if lines > 0 and window_s > 0:
            self.settings.rate_limits.append(RateLimit(lines / window_s, window_s))

    def options(self, *names: str) -> list[str]:
        """Return the values of these options on the container's command line."""
        return list(option_values(self.arguments, names))

    def _variable(self, match: re.Match[str], raw: str, role: Role) -> str:
        groups = {group.rstrip("0123456789"): text for group, text in match.groupdict().items() if text is not None}
        role = role_at(match, role)
        if "file" in groups:
            return self.variables.file_content(self.path(Text(groups["file"], where(raw))), role)
        if "name" not in groups:  # It is an escaped dollar sign.
            return match[0][1:]
        name = groups["name"]
        if name in self.defined:
            own = self.defined.pop(name)  # A definition may refer to the variable of the same name.
            value = self.value(own, role)
            self.defined[name] = own
            return value
        return self.variables.get(Text(name, where(raw)), role, groups.get("default"))


def role_at(match: re.Match[str], role: Role) -> Role:
    """Return the role of a variable that may be only a part of a setting."""
    first = match.string[max(match.start() - 1, 0) : match.start()] in ("", ",", " ", '"', "'", "[")
    last = match.string[match.end() : match.end() + 1] in ("", ",", " ", '"', "'", "]")
    if role in ADDRESS_ROLES and not (first and last):
        rest = match.string[match.end() :]
        if rest.startswith("@"):
            return "password"
        if match.string[: match.start()].endswith(":") and (last or rest.startswith("/")):
            return "port"
        return "url" if first and rest.startswith("/") else "name_part"
    if role in ("brokers", "topic") and not (first and last):
        return "name_part"
    if role in ("logs", "log_folder", "state", "file") and not first:
        return ""
    return "log_folder" if role == "logs" and not last else role


def option_values(arguments: Sequence[str], names: Sequence[str]) -> Iterator[str]:
    """Yield the values of options that are written as `NAME=VALUE` or as `NAME VALUE`."""
    for argument, following in zip(arguments, [*arguments[1:], ""], strict=False):
        name, equals, value = argument.partition("=")
        if name in names:
            yield value if equals else following
