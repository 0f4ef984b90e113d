"""Declares the options for a command's output, and writes the files that they name."""

import json
from pathlib import Path
from typing import Annotated, Any

import typer
from pydantic import BaseModel

from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.paths import expand_user

JsonOption = Annotated[bool, typer.Option("--json", help="machine-readable")]


def path_option(meaning: str) -> Any:
    """Declare an option that takes a path, in which `~` is the home folder."""
    return typer.Option(parser=expand_user, metavar="PATH", help=meaning)


def print_json_result(folder: Path, verdict: BaseModel) -> None:
    """Print the line of `--json` for a finished run or test."""
    result = {"run": str(folder), "report": str(folder / "report.html"), "verdict": verdict.model_dump(mode="json")}
    typer.echo(json.dumps(result, ensure_ascii=False))


def write_output(path: Path, content: str | bytes) -> None:
    """Write or replace a file, and create its folder if needed.

    Raises:
        Refused: the file cannot be written; an existing file is unchanged.
    """
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, content)
    except OSError as error:
        raise Refused(f"write {path}", error.strerror or str(error), "free disk space, or choose a folder that you can write to") from error
