"""Works out the arguments with which a container starts its program, also through a shell script.

For example, `sh -c "cd /etc/app && exec fluent-bit -c a.conf"` gives the arguments
`exec fluent-bit -c a.conf` and the working folder /etc/app. Scripts are only split, never run.
"""

import itertools
import posixpath
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import option_values
from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.variables import ContainerVariables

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
        commands = _split_script(_expand_variables(script, variables.plain_values()))
        words, folder = _find_start_command(commands, folder, config_format)

    path_options = (*config_format.config_options, *config_format.working_folder_options)
    words = [_separate_joined_path(word, path_options) for word in words]

    folder_changes = option_values(words, config_format.working_folder_options)
    return CommandLine(words, posixpath.join(folder, *folder_changes))


def _separate_joined_path(word: str, options: Sequence[str]) -> str:
    """Turn a short option such as `-c/etc/a.conf` into `-c=/etc/a.conf`, as the parsers expect."""
    option = word[:2]
    rest = word[2:]
    return f"{option}={rest}" if option in options and rest.startswith("/") else word


def _script_text(container: Container, words: Sequence[str]) -> str | None:
    """Return the inline or mounted shell script that a command line runs, if it runs one."""
    for index, word in enumerate(words):
        if posixpath.basename(word) in _SHELLS:
            return _script_of_shell(container, words[index + 1 :])

    # An executable script may be run without a shell, as in `/scripts/start.sh --verbose`.
    file = _mounted_file(container, words)
    if file and file.text.startswith("#!"):
        return _with_arguments(file, words[1:])
    return None


def _script_of_shell(container: Container, shell_arguments: Sequence[str]) -> str:
    """Return what a shell runs: a mounted file for `sh -e /start.sh`, or TEXT for `sh -c TEXT`."""
    command = list(itertools.dropwhile(lambda word: word.startswith("-"), shell_arguments))
    if file := _mounted_file(container, command):
        return _with_arguments(file, command[1:])
    return " ".join(command)


def _mounted_file(container: Container, command: Sequence[str]) -> TextFile | None:
    """Return the file that a command runs, if it comes from a ConfigMap or a Secret."""
    if not command or command[0] not in container.keys_by_path():
        return None
    files = container.find(command[0])  # This is empty if the input lacks the mounted key.
    return files[0] if files else None


def _with_arguments(script: TextFile, arguments: Sequence[str]) -> str:
    """Return a script's text without comments, and with its arguments in place of `"$@"`."""
    without_comments = "\n".join(script.lines())
    return _ALL_SCRIPT_ARGUMENTS.sub(lambda _: " ".join(arguments), without_comments)


def _expand_variables(script: str, values: Mapping[str, str]) -> str:
    """Join continued lines, and replace each variable by its value or default, if it has one."""

    def value_of(match: re.Match[str]) -> str:
        name = match["braces"] or match["bare"]
        return values.get(name, match["default"] or match[0])

    return _SHELL_VARIABLE.sub(value_of, script.replace("\\\n", " "))


def _split_script(script: str) -> list[list[str]]:
    """Split a script into commands and their words. Even a quoted space separates words."""
    commands = []
    for command in re.split(r"&&|\|\||[;\n]", script):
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
