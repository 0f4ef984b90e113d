"""Makes the commands that the lab suggests work as printed, also if `lab` is not on the PATH."""

import os
import re
import shlex
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

_SPELLING: ContextVar[tuple[re.Pattern[str], str] | None] = ContextVar("spelling", default=None)
"""This holds the pattern of the word `lab` in a command, and its replacement."""


def program_to_type(started_as: str, on_path: str | None) -> str:
    """Return the shell word that starts this lab again from the current folder.

    Args:
        started_as: the first word of the command line.
        on_path: the program that the word `lab` would start, if any.
    """
    program = Path(started_as)
    if program.name != "lab" or os.sep not in started_as or (on_path and program.resolve() == Path(on_path).resolve()):
        return "lab"
    program = program.absolute()
    if program.parent != Path.cwd() and program.is_relative_to(Path.cwd()):
        program = program.relative_to(Path.cwd())
    return shlex.quote(str(program))


@contextmanager
def started_as_program(program: str, commands: Collection[str]) -> Iterator[None]:
    """Let `with_program` replace `lab` before each of these commands, while the block runs."""
    names = "|".join(map(re.escape, commands))
    quoted, after_article = r"(?<!\w)'[^'\n]*'", r"\b(?:[Tt]he|[Aa]|[Tt]his|[Yy]our) lab\b"
    token = _SPELLING.set((re.compile(rf"{quoted}|{after_article}|(?<![\w./-])(lab)(?= (?:{names})(?![\w/-]))"), program))
    try:
        yield
    finally:
        _SPELLING.reset(token)


def with_program(text: str) -> str:
    """Return the text with this lab's program in each of its commands. Quoted text and the noun, as in "the lab images", stay."""
    if (spelling := _SPELLING.get()) is None:
        return text
    pattern, program = spelling
    return pattern.sub(lambda match: program if match[1] else match[0], text)
