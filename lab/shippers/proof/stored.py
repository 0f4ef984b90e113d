"""Writes the files of a stored `lab shipper fix`, and prints its result."""

from pathlib import Path

from lab.core.errors import Refused
from lab.live.console import LabConsole
from lab.shippers.fixes.results import EXIT_CODES
from lab.shippers.proof.comparison import Comparison, read_comparison
from lab.shippers.proof.markdown import render_fix_markdown
from lab.shippers.proof.page import render_fix_page
from lab.shippers.proof.terminal import fix_lines
from lab.shippers.scorecard.stored import write_into


def write_fix_files(comparison: Comparison) -> None:
    """Write summary.md and report.html.

    Raises:
        Refused: a file cannot be written.
    """
    write_into(comparison.folder, {"summary.md": render_fix_markdown(comparison), "report.html": render_fix_page(comparison)})


def finish_fix(folder: Path, console: LabConsole) -> int:
    """Read a stored fix, write its files, print its result, and return its exit code. A file that cannot be written is reported.

    Raises:
        Refused: fix.json or the deciding test is missing or damaged.
    """
    comparison = read_comparison(folder)
    for pieces in fix_lines(comparison):
        console.styled_line(pieces)
    try:
        write_fix_files(comparison)
    except Refused as error:
        console.error(error)
    else:
        console.line(f"report: {folder / 'report.html'}", f"for a pull request: {folder / 'summary.md'}")
    return EXIT_CODES[comparison.result.outcome]
