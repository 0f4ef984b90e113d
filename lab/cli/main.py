"""Runs the `lab` command, and turns errors into messages and exit codes."""

import shutil
import signal
import sys
from pathlib import Path
from typing import Annotated

import typer

from lab import __version__
from lab.cli import streams
from lab.cli.help import help_epilog
from lab.cli.on_demand import MODULES, LazyCommandGroup
from lab.core import invocation
from lab.core.errors import Aborted, LabError, Refused
from lab.core.screen import COLUMNS
from lab.live import command_log
from lab.live.command_log import log
from lab.live.console import terminal

INTERNAL_ERROR_EXIT_CODE = 70
"""A bug in the lab exits with this code, which is EX_SOFTWARE in sysexits.h."""
EXIT_CODES_HELP = (
    "0 as expected, 1 not as expected, 2 usage or refused, 3 verdict unknown, 4 aborted or interrupted, 5 not healed, "
    f"6 no fix found, {INTERNAL_ERROR_EXIT_CODE} a bug in the lab"
)

app = typer.Typer(
    name="lab",
    cls=LazyCommandGroup,
    no_args_is_help=True,
    add_completion=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": COLUMNS},
    help="Reproduces Target's Kubernetes cascade of 2019 on real containers, and tests whether your log shipper loses lines.",
    epilog=help_epilog("lab example", "lab run cascade", "lab shipper test ./chart -f values.yaml", exits=EXIT_CODES_HELP),
)


def _print_version(wanted: bool) -> None:  # called by Typer
    if wanted:
        from lab.backends import provenance  # noqa: PLC0415

        commit = str(provenance.git_state().get("commit", ""))
        typer.echo(f"cascade-lab {__version__}" + (f", commit {commit[:12]}" if commit else ""))
        raise typer.Exit


@app.callback()
def _declare_global_options(
    version: Annotated[bool, typer.Option("--version", help="print the version and exit", callback=_print_version, is_eager=True)] = False,
) -> None:
    pass


NUMBA_MISSING_ERROR = Refused(
    "load the simulator",
    "Numba is not installed; it has no wheels for Intel Macs",
    "use another machine for the simulator; runs on containers work without it: lab run cascade",
)
TYPER_INTERRUPT_EXIT_CODE = 130
"""Typer exits with this code after Ctrl-C; the lab exits with 4 instead."""


def main() -> None:
    """Run the command line; an error is printed and sets the exit code."""
    signal.signal(signal.SIGTERM, _raise_keyboard_interrupt)
    streams.install_tolerant_streams()
    log_file = command_log.open_log(sys.argv[1:])
    with invocation.started_as_program(invocation.program_to_type(sys.argv[0], shutil.which("lab")), MODULES):
        code = _run_command(log_file)
    if write_error := streams.stdout_error():
        terminal().error(
            LabError("write all of the output", write_error.strerror or str(write_error), "free disk space, or write to another disk")
        )
        code = code or LabError.exit_code
    command_log.close_log(code)
    sys.exit(code)


def _run_command(log_file: Path | None) -> int:
    try:
        app()
    except LabError as error:
        terminal().error(error)
        return error.exit_code
    except SystemExit as exit_request:
        if exit_request.code != TYPER_INTERRUPT_EXIT_CODE:
            return int(exit_request.code or 0)
        terminal().error(Aborted("finish the command", "it was interrupted", "lab status shows what is left"))
        return Aborted.exit_code
    except Exception as error:  # noqa: BLE001  # a bug must not look like a verdict
        if isinstance(error, ModuleNotFoundError) and (error.name or "").partition(".")[0] == "numba":
            terminal().error(NUMBA_MISSING_ERROR)
            return NUMBA_MISSING_ERROR.exit_code
        log.exception("a bug in the lab")
        where = f"read {log_file}" if log_file else "set CASCADE_LAB_CACHE to a folder that can be written, and run it again for its log"
        terminal().error(LabError("finish the command", f"a bug in the lab: {type(error).__name__}: {error}", where))
        return INTERNAL_ERROR_EXIT_CODE
    return 0


def _raise_keyboard_interrupt(_number: int, _frame: object) -> None:
    raise KeyboardInterrupt
