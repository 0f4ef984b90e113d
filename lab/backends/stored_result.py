"""Defines what every *stored result* offers: a folder with a run, a shipper test or a fix.

Commands such as `lab judge`, the site of `lab serve` and `lab.api` use only this interface, so they
need not know which kind of result a folder has. Each kind is a subclass of `StoredResult`, and has
an entry in `lab.results.table`. `lab.backends.judging` has the one for the run of an experiment.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from shlex import quote
from typing import ClassVar, Self

from lab.backends.gc_control import gc_disabled
from lab.core import screen
from lab.core.errors import Command, Refused
from lab.core.files import write_atomically
from lab.history.history import HISTORY_FILE
from lab.live.console import LabConsole
from lab.report.exports.stored import ExportedFiles
from lab.report.folder import display_name
from lab.report.serve.growing_run import LiveRenderer

Files = Iterable[tuple[str, str | bytes]]
"""Files are pairs of a name in the result's folder and a content."""


@dataclass(frozen=True, slots=True)
class Listing:
    """Holds what the list of `lab serve` says about a result.

    Args:
        label: stands beside the name of the folder, such as "cascade with kubelet-weight".
        outcome: a word such as "held", or "" until the result is judged.
        style: the CSS class of the outcome: "quiet", "fired", "unknown" or "".
        remark: follows the outcome in small type. A study has its result here.
        alarm: follows the outcome in red.
        links: the links of the chain that fired, such as "1, 2, 3".
        has_verdict: whether this kind of result is judged at all.
        is_comparable: whether the list offers to compare the result with another.
    """

    label: str = ""
    outcome: str = ""
    style: str = ""
    remark: str = ""
    alarm: str = ""
    links: str = ""
    has_verdict: bool = True
    is_comparable: bool = False


@dataclass(frozen=True, eq=False)
class StoredResult(ABC):
    """Holds the judged content of a folder.

    Attributes:
        title: names this kind of result in messages.
        main_file: is in every folder of this kind.
        alternative: tells what else to try when a command does not take this kind.
        render_live: renders the page from a growing history. Only a kind with its own events in
            the history needs this function.
    """

    folder: Path
    title: ClassVar[str]
    main_file: ClassVar[str] = HISTORY_FILE
    alternative: ClassVar[str] = "see its page with `lab serve`"
    render_live: ClassVar[LiveRenderer | None] = None

    # Every kind implements these methods.

    @classmethod
    @abstractmethod
    def is_in(cls, folder: Path) -> bool:
        """Return whether the folder has a result of this kind. Read little, and never raise."""

    @classmethod
    @abstractmethod
    def read(cls, folder: Path) -> Self:
        """Read and judge the result, and write nothing. Raise `Refused` if it is unreadable."""

    @classmethod
    @abstractmethod
    def listing(cls, folder: Path) -> Listing:
        """Return the stored outcome without judging again. Raise `Refused` if it is unreadable."""

    @property
    @abstractmethod
    def exit_code(self) -> int:
        """Return the exit code of `lab judge`, and of the command that stored the result."""

    @abstractmethod
    def summary(self) -> str:
        """Return the result as plain text."""

    @abstractmethod
    def page(self) -> str:
        """Render report.html."""

    @abstractmethod
    def files(self) -> Files:
        """Return the files other than the page that are made from the result."""

    # A kind may replace these defaults.

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        """Return a function for each format of `lab export` that this kind has."""
        return {}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        """Return the lines and the page of `lab diff`."""
        what = f"compare {self.folder} with {second.folder}"
        raise Refused(what, f"a {self.title} has no comparison", self.next_step(self.folder))

    def compare_briefly(self, second: Self, room: int, columns: int) -> list[str]:
        """Return the lines of `lab diff` for one screen, which has `room` lines."""
        lines, _ = self.compare(second)
        return screen.first_lines([screen.shorten(line, columns) for line in lines], room)

    def print_result(self, console: LabConsole) -> None:
        """Print the result for a terminal."""
        console.line(*self.summary().splitlines())

    def print_paths(self, console: LabConsole) -> None:
        """Print where the files have been written."""
        console.line(f"report: {self.report}")

    def finish(self, console: LabConsole) -> int:
        """Print the result, write its files, and return the exit code, even if a write fails."""
        self.print_result(console)
        try:
            self.write_files()
        except Refused as error:
            console.error(error)
        else:
            self.print_paths(console)
        return self.exit_code

    # All kinds share the rest.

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
        """Return the advice for an error from a command that does not take this kind."""
        command = Command(f"lab judge {quote(str(folder))}")
        return "print its result with `" + command + f"`, or {cls.alternative}"

    def export(self, form: str) -> ExportedFiles:
        """Return the files of the format `form`. Raise `Refused` if this kind does not have it."""
        exporters = self.exporters()
        if form in exporters:
            return exporters[form]()

        if exporters:
            advice = "use " + " or ".join(f"--format {name}" for name in exporters)
        else:
            advice = self.next_step(self.folder)
        what = f"export {self.folder} as {form}"
        raise Refused(what, f"a {self.title} has no such export", advice)

    @gc_disabled()
    def write_files(self) -> None:
        """Write the page and all other files, or raise `Refused`."""
        self._write(self.files())
        # The page comes last, because the live page ends when it appears.
        self._write([(self.report.name, self.page())])

    def _write(self, files: Files) -> None:
        for name, content in files:
            path = self.folder / name
            try:
                write_atomically(path, content)
            except OSError as error:
                advice = (
                    "free disk space, or copy the run to a folder that you can write to: "
                    + Command(f"cp -r {quote(str(self.folder))} /tmp")
                )
                raise Refused(f"write {path}", error.strerror or str(error), advice) from error
