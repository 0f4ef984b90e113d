"""Writes the files of a stored `lab shipper fix`, and prints its result.

Commands such as `lab judge` and `lab report` reach a fix through the interface `StoredResult`.
"""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, Self

from lab.backends.stored_result import Files, Listing, StoredResult
from lab.live.console import LabConsole
from lab.shippers.fixes.results import EXIT_CODES, RESULT_FILE
from lab.shippers.proof.comparison import Comparison, read_comparison, read_result
from lab.shippers.proof.markdown import render_fix_markdown
from lab.shippers.proof.page import render_fix_page
from lab.shippers.proof.terminal import result_lines
from lab.shippers.scorecard.styles import plain_text

_CSS_CLASSES = {"fixed": "quiet", "no loss": "quiet", "no fix": "fired"}
"""The list of runs shows `quiet` as good and `fired` as bad. Other outcomes get `unknown`."""


@dataclass(frozen=True, eq=False)
class JudgedFix(StoredResult):
    """Holds a stored shipper fix.

    `comparison` has the content of fix.json, and the verdicts without and with the patch. The base
    class adds the `folder`, and the path of its `report`.
    """

    comparison: Comparison

    title: ClassVar[str] = "shipper fix"
    main_file: ClassVar[str] = RESULT_FILE
    alternative: ClassVar[str] = "name one of the tests in it"
    """This advice ends the error of a command that cannot take a fix."""

    @classmethod
    def is_in(cls, folder: Path) -> bool:
        # `Path.is_file` raises an error for a folder that cannot be read.
        return os.path.isfile(folder / RESULT_FILE)  # noqa: PTH113

    @classmethod
    def read(cls, folder: Path) -> Self:
        return cls(folder, read_comparison(folder))

    @classmethod
    def listing(cls, folder: Path) -> Listing:
        result = read_result(folder)
        style = _CSS_CLASSES.get(result.outcome, "unknown")
        return Listing(f"{cls.title} for {result.name}", result.outcome, style)

    @property
    def exit_code(self) -> int:
        return EXIT_CODES[self.comparison.result.outcome]

    def summary(self) -> str:
        return "\n".join(map(plain_text, result_lines(self.comparison))).strip()

    def page(self) -> str:
        return render_fix_page(self.comparison)

    def files(self) -> Files:
        yield "summary.md", render_fix_markdown(self.comparison)

    def print_result(self, console: LabConsole) -> None:
        for line in result_lines(self.comparison, console.columns, verbose=console.verbose):
            console.styled_line(line)

    def print_paths(self, console: LabConsole) -> None:
        console.line(f"report: {self.report}", f"for a pull request: {self.folder / 'summary.md'}")
