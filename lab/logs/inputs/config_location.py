"""Finds a program's main config as the program does: by its options, its variables, its working folder, or its image's default."""

import itertools
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from lab.core.errors import Refused
from lab.logs.formats.format import Format
from lab.logs.formats.reader import option_values
from lab.logs.formats.table import formats_of_config
from lab.logs.formats.text import Text, TextFile
from lab.logs.inputs.container import Container, projections
from lab.logs.inputs.draft import title
from lab.logs.inputs.variables import ContainerVariables

_SHELLS = ("sh", "ash", "bash", "dash")
_SHELL_VARIABLE = re.compile(r"\$\{(\w+)(?::?-([^}]*))?\}|\$(\w+)")
_OTHER_PROVIDER = re.compile(r"[a-z][a-z0-9+]+:")
"""The Collector also takes a config from `env:`, `yaml:`, `https:` and other providers."""
_UNREAD = "--program other --destination KIND=URL"


@dataclass(slots=True, repr=False)
class ConfigLocation:
    """Holds how a container starts its program. `paths` are absolute, and `warnings` name what the lab assumes or does not read."""

    arguments: list[str]
    working_folder: str
    paths: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def locate_config(container: Container, variables: ContainerVariables, config_format: Format) -> ConfigLocation:
    """Return the paths of the main config files.

    Raises:
        Refused: one of them comes from no ConfigMap or Secret of the input.
    """
    location = _command_line(container, variables, config_format)
    names = list(_named_configs(location.arguments, variables, config_format))
    unread = [name for name in names if _OTHER_PROVIDER.match(name)]
    for provider in (name.partition(":")[0] for name in unread):
        if len(unread) == len(names):
            cause = f"{config_format.title} takes its config from `{provider}:`, and the lab reads only files"
            raise Refused(f"use {container.draft.label}", cause, f"mount the config from a ConfigMap, or leave it unread: {_UNREAD}")
        location.warnings.append(f"The lab does not read the part of the config that comes from `{provider}:`.")
    usual_folder, usual_name = posixpath.split(config_format.default_config)
    base = next((folder for option in config_format.base_options for folder in option_values(location.arguments, [option])), "")
    own_folder = "" if location.working_folder == "/" else location.working_folder
    for name in [name for name in names if name not in unread] or [""]:
        folders = [base or own_folder or usual_folder, *([usual_folder, "/"] if name else [])] if name or base else [usual_folder]
        paths = [posixpath.normpath(posixpath.join(folder, name or usual_name)) for folder in folders]
        if path := next(filter(container.find, paths), None):
            location.paths.append(path)
        elif path := _only_mounted_config(container, config_format, name):
            location.paths.append(path)
            location.warnings.append(f"No argument has the config's full path, so the lab assumes that the image starts with {path}.")
        else:
            raise _not_found(container, config_format, paths[0], location.arguments)
    return location


def _command_line(container: Container, variables: ContainerVariables, config_format: Format) -> ConfigLocation:
    """Return the program's arguments and working folder, also if a shell script starts it."""
    words = [variables.expand(word) for word in [*container.spec.get("command", ()), *container.spec.get("args", ())]]
    folder = container.spec.get("workingDir") or "/"
    if script := _script(container, words):
        values = variables.values(from_secrets=False)
        script = _SHELL_VARIABLE.sub(lambda match: values.get(match[1] or match[3], match[2] or match[0]), script.replace("\\\n", " "))
        commands = [[word.strip("\"'") for word in command.split()] for command in re.split(r"&&|\|\||[;\n]", script)]
        starts = [index for index, command in enumerate(commands) if _starts_program(command, config_format)]
        words = commands[starts[-1]] if starts else list(itertools.chain(*commands))
        for command in commands[: starts[-1]] if starts else ():
            folder = posixpath.join(folder, command[1]) if len(command) == 2 and command[0] == "cd" else folder
    short = [option for option in (*config_format.config_options, *config_format.working_folder_options) if len(option) == 2]
    words = [f"{word[:2]}={word[2:]}" if word[:2] in short and word[2:3] == "/" else word for word in words]
    return ConfigLocation(words, posixpath.join(folder, *option_values(words, config_format.working_folder_options)))


def _script(container: Container, words: Sequence[str]) -> str:
    """Return the text of the shell script that the container runs, inline or from a mounted file, or an empty text."""
    shell = next((index for index, word in enumerate(words) if posixpath.basename(word) in _SHELLS), None)
    rest = list(words if shell is None else itertools.dropwhile(lambda option: option.startswith("-"), words[shell + 1 :]))
    files: list[TextFile] = container.find(rest[0]) if rest and rest[0] in container.keys() else []  # noqa: SIM118  # It is no mapping.
    if files and (shell is not None or files[0].text.startswith("#!")):
        return re.sub(r'"?\$[@*]"?', lambda _: " ".join(rest[1:]), "\n".join(files[0].lines()))
    return "" if shell is None else " ".join(rest)


def _starts_program(command: Sequence[str], config_format: Format) -> bool:
    name = next((word for word in command if word != "exec" and not re.match(r"\w+=", word)), "")
    return bool(config_format.program_pattern.search(posixpath.basename(name)))


def _named_configs(arguments: Sequence[str], variables: ContainerVariables, config_format: Format) -> Iterator[str]:
    """Yield the configs that the options or else the variables name. A folder becomes a pattern."""
    files = [name.removeprefix("file:") for name in option_values(arguments, config_format.config_options)]
    folders = list(option_values(arguments, config_format.folder_options))
    if not (files or folders):
        files = [variables.get(Text(name), "", "") for name in config_format.config_variables]
        folders = [variables.get(Text(config_format.folder_variable), "", "")] if config_format.folder_variable else []
    separator = "," if config_format.folder_options else "\0"  # Vector takes lists.
    yield from (name for text in files for name in text.split(separator) if name)
    yield from (f"{name}/*" for text in folders for name in text.split(separator) if name)


def _only_mounted_config(container: Container, config_format: Format, name: str) -> str | None:
    """Return the only mounted config with this relative name, or with a usual name if none is given. Images differ in its folder."""
    mounted = _mounted_configs(container, config_format)
    stems = (PurePosixPath(config_format.default_config).stem, config_format.name)
    found = [path for path in mounted if (path.endswith(f"/{name}") if name else PurePosixPath(path).stem in stems)]
    return found[0] if len(found) == 1 else None


def _mounted_configs(container: Container, config_format: Format) -> list[str]:
    return [file.path for file in container.find("/**") if config_format in formats_of_config(file.text)]


def _not_found(container: Container, config_format: Format, path: str, arguments: Sequence[str]) -> Refused:
    draft, shipper = container.draft, f"{config_format.title} in the {title(container.workload)}"
    tried, start = f"use {draft.label}", f"{shipper} reads its config from {path}"
    if config_format.name == "fluent-bit" and any(option_values(arguments, ("-o", "--output"))):
        return Refused(tried, f"{shipper} has its outputs on the command line, which the lab does not read", f"add {_UNREAD}")
    for kind, name, _ in projections(container.mount_of(path)[2]):
        if draft.find(kind, container.namespace, name) is None:
            cause = f"{start}, but the input lacks the {kind} {name} that is mounted there, in the namespace {container.namespace}"
            return Refused(tried, cause, f"add the file that has this {kind}: -f FILE")
        return Refused(tried, f"{start}, but the {kind} {name} has no such file", "correct the argument, the mount or the key")
    cause = f"{start}, which comes from no ConfigMap or Secret, so the lab cannot read it"
    if mounted := _mounted_configs(container, config_format):
        return Refused(tried, cause, f"if it starts with a mounted file, such as {mounted[0]}, name that in the container's args")
    advice = f"mount the config from a ConfigMap, or give the file itself and --image {container.spec['image']}"
    return Refused(tried, cause, f"{advice}; or run the image's config unread: {_UNREAD}")
