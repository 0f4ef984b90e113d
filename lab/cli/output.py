"""Declares the options that choose a command's output, and prints, writes or opens that output."""

import json
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from pydantic import BaseModel

from lab.cli.help import flag
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.paths import expand_user
from lab.live.console import terminal

if TYPE_CHECKING:
    from lab.experiments.experiment import Experiment

JsonOption = Annotated[bool, flag("--json", "machine-readable")]
OpenBrowserOption = Annotated[bool, flag("--open", "open the page in the browser")]


def path_option(help_text: str) -> Any:
    """Declare an option that takes a path, in which `~` is the home folder."""
    return typer.Option(parser=expand_user, metavar="PATH", help=help_text)


def print_notices(*experiments: "Experiment") -> None:
    """Print the side effects of the experiments' overrides on standard error, each only once."""
    notices = [notice for experiment in experiments for notice in experiment.notices]
    terminal(on_stderr=True).text(*dict.fromkeys(notices))


def print_json_result(folder: Path, verdict: BaseModel) -> None:
    """Print the one line of JSON that `--json` gives for a finished run or shipper test."""
    result = {
        "run": str(folder),
        "report": str(folder / "report.html"),
        "verdict": verdict.model_dump(mode="json"),
    }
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
        advice = "free disk space, or choose a folder that you can write to"
        raise Refused(f"write {path}", error.strerror or str(error), advice) from error


def open_in_browser(page: Path) -> None:
    """Show an HTML file in the user's default browser."""
    typer.launch(page.absolute().as_uri())
