"""Makes the commands that the lab suggests work as printed, even if `lab` is not on the PATH.

Commands are written with the plain word, as in "lab heal", which a user who started `.venv/bin/lab`
could not paste. So `lab.core.screen` puts that program into each command just before printing.
"""

import os
import re
import shlex
import shutil
import sys
from pathlib import Path

SHELL_WORD = re.compile(r"""(?:'[^']*'|"[^"]*"|\S)+""")


def with_program(command: str) -> str:
    """Return a shell command in which each call of `lab` starts this lab."""
    program = program_to_type(sys.argv[0], shutil.which("lab"))

    def respell(word: re.Match[str]) -> str:
        before = command[: word.start()].rstrip()
        is_called = not before or before.endswith(("&&", "|"))
        return program if is_called and word[0] == "lab" else word[0]

    return SHELL_WORD.sub(respell, command)


def program_to_type(started_as: str, on_path: str | None) -> str:
    """Return the shell word that starts this lab again from the current folder.

    Args:
        started_as: the first word of the command line.
        on_path: the program that the word `lab` would start, if any.
    """
    program = Path(started_as)
    was_started_by_path = program.name == "lab" and os.sep in started_as
    if not was_started_by_path:
        return "lab"
    if on_path and program.resolve() == Path(on_path).resolve():
        return "lab"

    # A relative path is shorter, but it needs a slash, or the shell would search the PATH.
    program = program.absolute()
    if program.parent != Path.cwd() and program.is_relative_to(Path.cwd()):
        program = program.relative_to(Path.cwd())
    return shlex.quote(str(program))
