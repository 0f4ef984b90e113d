"""Runs the `lab` command, and turns errors into messages and exit codes.

A command reports an expected failure by raising a `LabError`, which carries its own exit code. Any
other exception is a bug. Every call of `lab` imports this module, so it must stay quick to import;
`lab.cli.on_demand` loads the command itself.
"""

import errno
import signal
import sys
from pathlib import Path
from typing import Annotated

import typer

from lab import __version__
from lab.cli import streams
from lab.cli.help import help_epilog
from lab.cli.on_demand import LazyCommandGroup
from lab.core.errors import Aborted, Command, LabError, Refused
from lab.core.screen import COLUMNS
from lab.live import command_log
from lab.live.command_log import log
from lab.live.console import terminal

INTERNAL_ERROR_EXIT_CODE = 70
"""A bug in the lab exits with this code, which is EX_SOFTWARE in sysexits.h."""

TYPER_INTERRUPT_EXIT_CODE = 130
"""Typer exits with this code after Ctrl-C; the lab exits with 4 instead."""

EXIT_CODES_HELP = (
    "0 as expected, 1 not as expected, 2 usage or refused, 3 verdict unknown, "
    "4 aborted or interrupted, 5 not healed, 6 no fix found, "
    f"{INTERNAL_ERROR_EXIT_CODE} a bug in the lab"
)

_DISK_FULL_CODES = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)

NUMBA_MISSING_ERROR = Refused(
    "load the simulator",
    "Numba is not installed; it has no wheels for Intel Macs",
    "use another machine for the simulator; runs on containers work without it: "
    + Command("lab run cascade"),
)

app = typer.Typer(
    name="lab",
    cls=LazyCommandGroup,
    no_args_is_help=True,
    add_completion=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": COLUMNS},
    help="Reproduces Target's Kubernetes cascade of 2019 on containers, and tests log shippers.",
    epilog=help_epilog(
        "lab example",
        "lab run cascade",
        "lab shipper test ./chart -f values.yaml",
        exits=EXIT_CODES_HELP,
    ),
)


def main() -> None:
    """Run the command in `sys.argv`, and exit with its code."""
    # SIGTERM takes the same path as Ctrl-C, on which a run heals its faults.
    signal.signal(signal.SIGTERM, _raise_keyboard_interrupt)
    streams.install_tolerant_streams()
    log_file = command_log.open_log(sys.argv[1:])
    exit_code = _run_command(log_file)

    if write_error := streams.stdout_error():
        cause = write_error.strerror or str(write_error)
        advice = "free disk space, or write to another disk"
        terminal().error(LabError("write all of the output", cause, advice))
        exit_code = exit_code or LabError.exit_code

    command_log.close_log(exit_code)
    sys.exit(exit_code)


def _run_command(log_file: Path | None) -> int:
    """Run the command, print its error if it fails, and return the exit code."""
    try:
        app()
    except LabError as error:
        return _report_error(error)
    except SystemExit as exit_request:
        if exit_request.code == TYPER_INTERRUPT_EXIT_CODE:
            return _report_interrupt()
        return int(exit_request.code or 0)
    except Exception as error:  # noqa: BLE001  # A bug must not look like a verdict.
        return _report_unexpected(error, log_file)
    return 0


def _report_unexpected(error: Exception, log_file: Path | None) -> int:
    # An interrupt inside `threading` can leave a lock released, and so cause another error.
    if isinstance(error.__context__, KeyboardInterrupt):
        return _report_interrupt()
    if shortage := _describe_shortage(error):
        return _report_error(shortage)
    return _report_bug(error, log_file)


def _report_error(error: LabError) -> int:
    terminal().error(error)
    return error.exit_code


def _report_interrupt() -> int:
    advice = Command("lab status") + " shows what is left"
    return _report_error(Aborted("finish the command", "it was interrupted", advice))


def _report_bug(error: Exception, log_file: Path | None) -> int:
    """Write the traceback to the log, and show the user only a summary and where the log is."""
    log.exception("a bug in the lab")

    if log_file:
        advice = f"read {log_file}"
    else:
        advice = (
            "set CASCADE_LAB_CACHE to a folder that can be written, and run it again for its log"
        )
    cause = f"a bug in the lab: {type(error).__name__}: {error}"
    terminal().error(LabError("finish the command", cause, advice))
    return INTERNAL_ERROR_EXIT_CODE


def _describe_shortage(error: Exception) -> LabError | None:
    """Return an error if the machine lacks Numba, disk space or memory, which is not a bug."""
    if _is_numba_missing(error):
        return NUMBA_MISSING_ERROR

    code = error.errno if isinstance(error, OSError) else None
    if code in _DISK_FULL_CODES:
        cause = f"the disk is full, or a quota is used up: {error}"
        return Aborted("finish the command", cause, "free disk space, or write to another disk")
    if isinstance(error, MemoryError) or code == errno.ENOMEM:
        advice = "free memory, or raise this process's memory limit"
        return Aborted("finish the command", "there is not enough memory", advice)
    return None


def _is_numba_missing(error: Exception) -> bool:
    if not isinstance(error, ModuleNotFoundError):
        return False
    package = (error.name or "").partition(".")[0]
    return package == "numba"


def _raise_keyboard_interrupt(_signal_number: int, _frame: object) -> None:
    raise KeyboardInterrupt


def _print_version_and_exit(is_requested: bool) -> None:
    """Handle `--version`. Typer calls this function also if the option is absent."""
    if not is_requested:
        return

    from lab.backends import provenance  # noqa: PLC0415

    commit = str(provenance.git_state().get("commit", ""))
    if commit:
        typer.echo(f"cascade-lab {__version__}, commit {commit[:12]}")
    else:
        typer.echo(f"cascade-lab {__version__}")
    raise typer.Exit


VersionOption = Annotated[
    bool,
    typer.Option(
        "--version",
        help="print the version and exit",
        callback=_print_version_and_exit,
        is_eager=True,
    ),
]


@app.callback()
def _declare_global_options(version: VersionOption = False) -> None:
    # Typer reads the options of `lab` itself from this signature.
    pass
