"""Finds a program's main config in its container, in the way that the program itself does.

First the program's command line is worked out, also if a shell script starts it. Its options name
the config, or else its variables do, or else the default of its format applies. A relative name is
tried in each folder where it may start. Since the lab cannot see an image's own entry point, the
last resort is the only mounted file that looks like the config, with a warning.
"""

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
from lab.logs.formats.text import Text
from lab.logs.inputs.container import Container, projections
from lab.logs.inputs.draft import title
from lab.logs.inputs.variables import ContainerVariables

_SHELLS = ("sh", "ash", "bash", "dash")
_SHELL_VARIABLE = re.compile(r"\$\{(?P<braces>\w+)(?::?-(?P<default>[^}]*))?\}|\$(?P<bare>\w+)")
_ALL_SCRIPT_ARGUMENTS = re.compile(r'"?\$[@*]"?')
_OTHER_PROVIDER = re.compile(r"[a-z][a-z0-9+]+:")
"""The Collector also takes a config from `env:`, `yaml:`, `https:` and other providers."""
_SKIP_CONFIG_OPTIONS = "--program other --destination KIND=URL"
"""With these options the lab runs a shipper without reading its config."""


@dataclass(slots=True, repr=False)
class ConfigLocation:
    """Holds how a container starts its program.

    Args:
        arguments: the program's command line, with its variables expanded.
        paths: the absolute paths or patterns of the main config files.
        warnings: a sentence for each thing that the lab assumes or does not read.
    """

    arguments: list[str]
    working_folder: str
    paths: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def locate_config(
    container: Container, variables: ContainerVariables, config_format: Format
) -> ConfigLocation:
    """Locate the main config files. Refuse one that is in no ConfigMap or Secret of the input."""
    location = _read_command_line(container, variables, config_format)
    names = list(_named_configs(location.arguments, variables, config_format))
    file_names = [name for name in names if not _OTHER_PROVIDER.match(name)]
    providers = [name.partition(":")[0] for name in names if name not in file_names]

    if providers and not file_names:
        raise Refused(
            f"use {container.draft.label}",
            f"{config_format.title} takes its config from `{providers[0]}:`, "
            "and the lab reads only files",
            f"mount the config from a ConfigMap, or leave it unread: {_SKIP_CONFIG_OPTIONS}",
        )
    for provider in providers:
        location.warnings.append(
            f"The lab does not read the part of the config that comes from `{provider}:`."
        )

    for name in file_names or [""]:  # The empty name stands for the format's default config.
        paths = _possible_paths(name, location, config_format)
        if path := next(filter(container.find, paths), None):
            location.paths.append(path)
        elif path := _only_mounted_config(container, config_format, name):
            location.paths.append(path)
            location.warnings.append(
                "No argument has the config's full path, "
                f"so the lab assumes that the image starts with {path}."
            )
        else:
            raise _not_found_error(container, config_format, paths[0], location.arguments)
    return location


def _read_command_line(
    container: Container, variables: ContainerVariables, config_format: Format
) -> ConfigLocation:
    """Return the program's arguments and working folder, also if a shell script starts it."""
    words = [variables.expand(word) for word in container.command_line]
    folder = container.spec.get("workingDir") or "/"
    if script := _script_text(container, words):
        commands = _split_script(script, variables)
        words, folder = _find_start_command(commands, folder, config_format)

    # A short option may be joined to its path, as in `-c/etc/fluent-bit.conf`.
    path_options = (*config_format.config_options, *config_format.working_folder_options)
    prefixes = tuple(f"{option}/" for option in path_options if len(option) == 2)
    words = [f"{word[:2]}={word[2:]}" if word.startswith(prefixes) else word for word in words]

    folder_changes = option_values(words, config_format.working_folder_options)
    return ConfigLocation(words, posixpath.join(folder, *folder_changes))


def _script_text(container: Container, words: Sequence[str]) -> str:
    """Return the inline or mounted shell script that a command line runs, or an empty text."""
    after_shell = _words_after_shell(words)
    has_shell = after_shell is not None
    command = words if after_shell is None else after_shell

    mounted_paths = container.keys()
    files = container.find(command[0]) if command and command[0] in mounted_paths else []
    if files and (has_shell or files[0].text.startswith("#!")):
        arguments = " ".join(command[1:])
        return _ALL_SCRIPT_ARGUMENTS.sub(lambda _: arguments, "\n".join(files[0].lines()))
    return " ".join(command) if has_shell else ""


def _words_after_shell(words: Sequence[str]) -> list[str] | None:
    """Return what follows a shell and its options, or None if the command line has no shell."""
    for index, word in enumerate(words):
        if posixpath.basename(word) in _SHELLS:
            return list(itertools.dropwhile(lambda rest: rest.startswith("-"), words[index + 1 :]))
    return None


def _split_script(script: str, variables: ContainerVariables) -> list[list[str]]:
    """Split a script into commands and their words. Even a quoted space separates words."""
    values = variables.values(from_secrets=False)

    def value_of(variable: re.Match[str]) -> str:
        name = variable["braces"] or variable["bare"]
        return values.get(name, variable["default"] or variable[0])

    expanded = _SHELL_VARIABLE.sub(value_of, script.replace("\\\n", " "))
    commands = []
    for command in re.split(r"&&|\|\||[;\n]", expanded):
        words = [word.strip("\"'") for word in command.split()]
        commands.append(words)
    return commands


def _find_start_command(
    commands: Sequence[list[str]], folder: str, config_format: Format
) -> tuple[list[str], str]:
    """Return the last command of a script that starts the program, and the folder that it runs in.

    If no command clearly starts the program, the words of all commands count as its arguments.
    """
    start = list(itertools.chain(*commands)), folder
    for command in commands:
        if _starts_program(command, config_format):
            start = command, folder
        if len(command) == 2 and command[0] == "cd":
            folder = posixpath.join(folder, command[1])
    return start


def _starts_program(command: Sequence[str], config_format: Format) -> bool:
    for word in command:
        is_assignment = re.match(r"\w+=", word)
        if word != "exec" and not is_assignment:
            return bool(config_format.program_pattern.search(posixpath.basename(word)))
    return False


def _named_configs(
    arguments: Sequence[str], variables: ContainerVariables, config_format: Format
) -> Iterator[str]:
    """Yield the configs that the options, or else the variables, name. A folder becomes `DIR/*`."""
    config_values = option_values(arguments, config_format.config_options)
    files = [value.removeprefix("file:") for value in config_values]
    folders = list(option_values(arguments, config_format.folder_options))
    if not files and not folders:
        files = [variables.get(Text(name), "", "") for name in config_format.config_variables]
        if config_format.folder_variable:
            folders = [variables.get(Text(config_format.folder_variable), "", "")]

    # Only Vector has options for folders, and only Vector takes lists. "\0" splits nothing.
    separator = "," if config_format.folder_options else "\0"
    for value in files:
        yield from (name for name in value.split(separator) if name)
    for value in folders:
        yield from (f"{name}/*" for name in value.split(separator) if name)


def _possible_paths(name: str, location: ConfigLocation, config_format: Format) -> list[str]:
    """Return the paths that a config's name may mean, best first. An empty name is the default."""
    default_folder, default_name = posixpath.split(config_format.default_config)
    base_folder = _base_folder(location.arguments, config_format)
    if not name:
        return [posixpath.normpath(posixpath.join(base_folder or default_folder, default_name))]

    working_folder = "" if location.working_folder == "/" else location.working_folder
    folders = [base_folder or working_folder or default_folder, default_folder, "/"]
    return [posixpath.normpath(posixpath.join(folder, name)) for folder in folders]


def _base_folder(arguments: Sequence[str], config_format: Format) -> str:
    """Return the folder that an option sets as the start of relative paths, or an empty text."""
    for option in config_format.base_options:
        if folders := list(option_values(arguments, [option])):
            return folders[0]
    return ""


def _only_mounted_config(container: Container, config_format: Format, name: str) -> str | None:
    """Return the only mounted config with this name, or with a usual name if `name` is empty.

    The folder is ignored, because it differs between images.
    """
    mounted = _mounted_configs(container, config_format)
    if name:
        fitting = [path for path in mounted if path.endswith(f"/{name}")]
    else:
        usual_stems = (PurePosixPath(config_format.default_config).stem, config_format.name)
        fitting = [path for path in mounted if PurePosixPath(path).stem in usual_stems]
    return fitting[0] if len(fitting) == 1 else None


def _mounted_configs(container: Container, config_format: Format) -> list[str]:
    files = container.files()
    return [file.path for file in files if config_format in formats_of_config(file.text)]


def _not_found_error(
    container: Container, config_format: Format, path: str, arguments: Sequence[str]
) -> Refused:
    tried = f"use {container.draft.label}"
    shipper = f"{config_format.title} in the {title(container.workload)}"
    if config_format.name == "fluent-bit" and any(option_values(arguments, ("-o", "--output"))):
        cause = f"{shipper} has its outputs on the command line, which the lab does not read"
        return Refused(tried, cause, f"add {_SKIP_CONFIG_OPTIONS}")

    reads = f"{shipper} reads its config from {path}"
    if mounted_objects := projections(container.mount_of(path).volume):
        kind, name, _ = mounted_objects[0]
        if container.draft.find(kind, container.namespace, name) is None:
            cause = (
                f"{reads}, but the input lacks the {kind} {name} that is mounted there, "
                f"in the namespace {container.namespace}"
            )
            return Refused(tried, cause, f"add the file that has this {kind}: -f FILE")
        cause = f"{reads}, but the {kind} {name} has no such file"
        return Refused(tried, cause, "correct the argument, the mount or the key")

    cause = f"{reads}, which comes from no ConfigMap or Secret, so the lab cannot read it"
    if configs := _mounted_configs(container, config_format):
        advice = (
            f"if it starts with a mounted file, such as {configs[0]}, "
            "name that in the container's args"
        )
    else:
        advice = (
            "mount the config from a ConfigMap, or give the file itself and "
            f"--image {container.spec['image']}; "
            f"or run the image's config unread: {_SKIP_CONFIG_OPTIONS}"
        )
    return Refused(tried, cause, advice)
