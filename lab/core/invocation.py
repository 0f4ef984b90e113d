"""Makes the commands that the lab suggests work as printed, even if `lab` is not on the PATH.

Messages are written with the plain word, as in "try: lab heal". A user who started `.venv/bin/lab`
could not paste that. So the command line notes how it was started (`started_as_program`), and
`lab.core.screen` puts that program into each command just before printing (`with_program`).
"""

import os
import re
import shlex
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from pathlib import Path

_QUOTED_TEXT = r"(?<!\w)'[^'\n]*'"
_LAB_AS_NOUN = r"\b(?:[Tt]he|[Aa]|[Tt]his|[Yy]our) lab\b"

_RESPELL: ContextVar[Callable[[str], str] | None] = ContextVar("respell", default=None)
"""Within `started_as_program`, this holds the function that does the work of `with_program`."""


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


@contextmanager
def started_as_program(program: str, commands: Collection[str]) -> Iterator[None]:
    """Make `with_program` replace `lab` with `program` while the block runs.

    Only a `lab` before one of the `commands`, such as "heal", is replaced.
    """
    any_command = "|".join(map(re.escape, commands))
    lab_in_command = rf"(?<![\w./-])(?P<lab>lab)(?= (?:{any_command})(?![\w/-]))"
    # The first two alternatives consume the text in which the third must not match.
    pattern = re.compile(f"{_QUOTED_TEXT}|{_LAB_AS_NOUN}|{lab_in_command}")

    def replacement(match: re.Match[str]) -> str:
        return program if match["lab"] else match[0]

    token = _RESPELL.set(partial(pattern.sub, replacement))
    try:
        yield
    finally:
        _RESPELL.reset(token)


def with_program(text: str) -> str:
    """Return the text with this lab's program in each of its commands.

    Quoted text stays as it is, and so does the noun, as in "the lab images".
    """
    respell = _RESPELL.get()
    return respell(text) if respell else text
