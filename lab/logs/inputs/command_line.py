"""Works out the arguments with which a container starts its program, also through a shell script.

For example, `sh -c "cd /etc/app && exec fluent-bit -c a.conf"` gives the arguments
`exec fluent-bit -c a.conf` and the working folder /etc/app. Scripts are only split, never run.
"""

import itertools
import posixpath
import re
from collections.abc import Sequence
from typing import NamedTuple

from lab.logs.formats.format import Format
from lab.logs.formats.reader import option_values
from lab.logs.formats.text import TextFile
from lab.logs.inputs.container import Container
from lab.logs.inputs.variables import ContainerVariables

_SHELLS = ("sh", "ash", "bash", "dash")
_SHELL_VARIABLE = re.compile(r"\$\{(?P<braces>\w+)(?::?-(?P<default>[^}]*))?\}|\$(?P<bare>\w+)")
"""This matches `$A`, `${A}` and `${A:-default}`."""
_ALL_SCRIPT_ARGUMENTS = re.compile(r'"?\$[@*]"?')


class CommandLine(NamedTuple):
    """Holds a program's arguments, with their variables expanded, and its working folder."""

    arguments: list[str]
    working_folder: str


def read_command_line(
    container: Container, variables: ContainerVariables, config_format: Format
) -> CommandLine:
    """Return how the container starts the program of this format."""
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
    return CommandLine(words, posixpath.join(folder, *folder_changes))


def _script_text(container: Container, words: Sequence[str]) -> str | None:
    """Return the inline or mounted shell script that a command line runs, if it runs one."""
    for index, word in enumerate(words):
        if posixpath.basename(word) in _SHELLS:
            after_shell = words[index + 1 :]
            command = list(itertools.dropwhile(lambda rest: rest.startswith("-"), after_shell))
            file = _mounted_file(container, command)
            return _with_arguments(file, command[1:]) if file else " ".join(command)

    file = _mounted_file(container, words)
    return _with_arguments(file, words[1:]) if file and file.text.startswith("#!") else None


def _mounted_file(container: Container, command: Sequence[str]) -> TextFile | None:
    """Return the file that a command runs, if it comes from a ConfigMap or a Secret."""
    mounted_paths = container.keys()
    if not command or command[0] not in mounted_paths:
        return None
    return next(iter(container.find(command[0])), None)


def _with_arguments(script: TextFile, arguments: Sequence[str]) -> str:
    """Return a script's text with its arguments in place of `"$@"`."""
    return _ALL_SCRIPT_ARGUMENTS.sub(lambda _: " ".join(arguments), "\n".join(script.lines()))


def _split_script(script: str, variables: ContainerVariables) -> list[list[str]]:
    """Split a script into commands and their words. Even a quoted space separates words."""
    values = variables.plain_values()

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
) -> CommandLine:
    """Return the last command of a script that starts the program, and the folder that it runs in.

    If no command clearly starts the program, the words of all commands count as its arguments.
    """
    start = CommandLine(list(itertools.chain(*commands)), folder)
    for command in commands:
        if _starts_program(command, config_format):
            start = CommandLine(command, folder)
        if len(command) == 2 and command[0] == "cd":
            folder = posixpath.join(folder, command[1])
    return start


def _starts_program(command: Sequence[str], config_format: Format) -> bool:
    """Return whether a command such as `TZ=UTC exec /bin/fluent-bit` runs this format's program."""
    for word in command:
        is_assignment = re.match(r"\w+=", word)
        if word != "exec" and not is_assignment:
            return bool(config_format.program_pattern.search(posixpath.basename(word)))
    return False
