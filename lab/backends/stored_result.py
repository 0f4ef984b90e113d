"""Defines what every stored result offers, so that commands, the site and `lab.api` need not know its kind."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from shlex import quote
from typing import ClassVar, Self

from lab.backends.gc_control import gc_disabled
from lab.core import screen
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.history.history import HISTORY_FILE
from lab.live.console import LabConsole
from lab.report.exports.stored import ExportedFiles
from lab.report.folder import display_name
from lab.report.serve.growing_run import LiveRenderer

Files = Iterable[tuple[str, str | bytes]]


@dataclass(frozen=True, slots=True)
class Listing:
    """Holds what the list of `lab serve` says about a result.

    Args:
        label: stands beside the name of the folder.
        outcome: is empty until the result is judged.
        style: the CSS class of the outcome: quiet, fired, unknown or none.
        remark: follows the outcome in small type.
        alarm: follows the outcome in red.
        links: the links of the chain that fired.
        is_comparable: whether the list offers to compare it.
    """

    label: str = ""
    outcome: str = ""
    style: str = ""
    remark: str = ""
    alarm: str = ""
    links: str = ""
    is_comparable: bool = False


@dataclass(frozen=True, eq=False)
class StoredResult(ABC):
    """Holds the judged content of a folder. Each kind of result is a subclass, and has an entry in `lab.results.table`.

    Attributes:
        folder: has the result.
        title: names the kind in messages.
        main_file: is in every folder of this kind.
        alternative: tells what else to try when a command does not take this kind.
        render_live: renders the page from a growing history. Only a kind with its own events in the history needs it.
    """

    folder: Path
    title: ClassVar[str]
    main_file: ClassVar[str] = HISTORY_FILE
    alternative: ClassVar[str] = "see its page with `lab serve`"
    render_live: ClassVar[LiveRenderer | None] = None

    @classmethod
    @abstractmethod
    def is_in(cls, folder: Path) -> bool:
        """Return whether the folder has a result of this kind. This reads little, and never raises."""

    @classmethod
    @abstractmethod
    def read(cls, folder: Path) -> Self:
        """Read and judge the result without writing files. Raise `Refused` if it is missing or damaged."""

    @classmethod
    @abstractmethod
    def listing(cls, folder: Path) -> Listing:
        """Return the stored outcome without judging again. Raise `Refused` if the folder cannot be read."""

    @property
    @abstractmethod
    def exit_code(self) -> int:
        """Return the exit code of `lab judge`, which is also that of the command that stored the result."""

    @abstractmethod
    def summary(self) -> str:
        """Return the result as plain text."""

    @abstractmethod
    def page(self) -> str:
        """Render report.html."""

    @abstractmethod
    def files(self) -> Files:
        """Return the name and content of the other files that are made from the result."""

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        """Return a function for each format of `lab export` that this kind has."""
        return {}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        """Return the lines and the page of `lab diff`."""
        raise Refused(f"compare {self.folder} with {second.folder}", f"a {self.title} has no comparison", self.next_step(self.folder))

    def compare_briefly(self, second: Self, room: int, columns: int) -> list[str]:
        """Return the lines of `lab diff` for one screen."""
        return screen.first_lines([screen.shorten(line, columns) for line in self.compare(second)[0]], room)

    def print_result(self, console: LabConsole) -> None:
        """Print the result for a terminal."""
        console.line(*self.summary().splitlines())

    def print_paths(self, console: LabConsole) -> None:
        """Print where the files have been written."""
        console.line(f"report: {self.report}")

    @property
    def name(self) -> str:
        """Return the name of the folder for display."""
        return display_name(self.folder.resolve().name)

    @property
    def report(self) -> Path:
        """Return the path of the page."""
        return self.folder / "report.html"

    @classmethod
    def next_step(cls, folder: Path) -> str:
        """Return the advice of an error from a command that does not take this kind."""
        return f"print its result with `lab judge {quote(str(folder))}`, or {cls.alternative}"

    def export(self, form: str) -> ExportedFiles:
        """Return the files of an export by name. Raise `Refused` if this kind does not have the format."""
        if form not in (exporters := self.exporters()):
            next_step = f"use --format {' or --format '.join(exporters)}" if exporters else self.next_step(self.folder)
            raise Refused(f"export {self.folder} as {form}", f"a {self.title} has no such export", next_step)
        return exporters[form]()

    @gc_disabled()
    def write_files(self) -> None:
        """Write all files, or raise `Refused`. The page comes last, because it ends the live page."""
        self._write(self.files())
        self._write([(self.report.name, self.page())])

    def finish(self, console: LabConsole) -> int:
        """Print the result, write its files, and return its exit code. A file that cannot be written is only reported."""
        self.print_result(console)
        try:
            self.write_files()
        except Refused as error:
            console.error(error)
        else:
            self.print_paths(console)
        return self.exit_code

    def _write(self, files: Files) -> None:
        for name, content in files:
            try:
                write_atomically(self.folder / name, content)
            except OSError as error:
                next_step = f"free disk space, or copy the run to a folder that you can write to: cp -r {quote(str(self.folder))} /tmp"
                raise Refused(f"write {self.folder / name}", error.strerror or str(error), next_step) from error
