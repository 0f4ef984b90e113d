"""Judges stored runs, writes verdicts and reports, and sums them up."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Self

from lab.backends.gc_control import gc_disabled
from lab.backends.stored_result import Files, Listing, StoredResult
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.errors import Refused
from lab.core.stored import find_stored
from lab.history.history import HISTORY_FILE, History
from lab.live.console import LabConsole
from lab.report.diff.page import format_diff_text, render_diff_page
from lab.report.diff.sides import AlignedRun, align_run
from lab.report.diff.terminal import screen_lines as diff_screen_lines
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.fix_effect import ADVICE_PAGE, FIX_FILE, FixEffect, conclusion_lines, suggested_commands
from lab.report.folder import read_and_judge, read_header
from lab.report.run.control import find_control_run
from lab.report.run.limit_lines import limit_lines
from lab.report.run.outcome import headline
from lab.report.run.page import render_report
from lab.report.run.response import RUNBOOK_FILE, runbook_yaml
from lab.report.run.terminal import result_lines, screen_lines

NOT_AS_EXPECTED_EXIT_CODE, UNKNOWN_VERDICT_EXIT_CODE = 1, 3
LINES_KEPT_FREE = 5
"""The screen also has the headline and empty lines, and `lab example` adds two commands."""


@dataclass(frozen=True, eq=False)
class JudgedRun(StoredResult):
    """Holds the stored run of an experiment together with its verdict."""

    history: History
    verdict: Verdict
    title = "run"

    @classmethod
    def is_in(cls, folder: Path) -> bool:  # noqa: ARG003  # `read` explains what is wrong with any other folder.
        return True

    @classmethod
    def read(cls, folder: Path) -> Self:
        with gc_disabled():
            return cls(folder, *read_and_judge(folder))

    @classmethod
    def listing(cls, folder: Path) -> Listing:
        label = "simulated" if read_header(folder).get("world") == "simulated" else ""
        try:
            verdict = Verdict.from_json((folder / "verdict.json").read_text(encoding="utf-8"))
        except (OSError, ValueError):
            return Listing(label, is_comparable=True)
        style = {"held": "" if verdict.has_missing_lines else "quiet", "deviated": "fired", "unknown": "unknown"}[verdict.verdict]
        remark = "as expected" if verdict.as_expected else "not as expected"
        remark += "" if verdict.status == "completed" else f", {verdict.status}"
        alarm = "log lines are missing" if verdict.has_missing_lines else ""
        links = ", ".join(str(link.link) for link in verdict.links if link.status == "fired") or "none"
        return Listing(label, verdict.verdict, style, remark, alarm, links, is_comparable=True)

    @property
    def exit_code(self) -> int:
        return exit_code_of(self.verdict)

    def summary(self) -> str:
        return "\n".join(result_lines(self.history, self.verdict))

    def page(self) -> str:
        return render_report(self.history, self.verdict, find_control_run(self.folder, self.history), self.fix_effect())

    def fix_effect(self) -> FixEffect | None:
        """Return what a run with `--fix` is compared with, or None if the folder has no such file or it is damaged."""
        try:
            return FixEffect.model_validate_json((self.folder / FIX_FILE).read_bytes())
        except (OSError, ValueError):
            return None

    def add_fix_effect(self, effect: FixEffect) -> None:
        """Store what the run is compared with, and write the report again. Raise `Refused` if a file cannot be written."""
        self._write([(FIX_FILE, effect.model_dump_json() + "\n")])
        self._write([(self.report.name, self.page())])

    def files(self) -> Files:
        yield "verdict.json", self.verdict.to_json()
        if runbook := runbook_yaml(self.history, self.verdict):
            yield RUNBOOK_FILE, runbook

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        path = self.folder / HISTORY_FILE
        run = StoredRun(self.name, self.history, self.verdict, datetime.fromtimestamp((find_stored(path) or path).stat().st_mtime, UTC))
        return {form: partial(export, run) for form, export in EXPORTERS_BY_FORMAT.items()}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        sides = self._sides(second)
        return format_diff_text(*sides), render_diff_page(*sides)

    def compare_briefly(self, second: Self, room: int, columns: int) -> list[str]:
        return diff_screen_lines(*self._sides(second), room, columns)

    def print_result(self, console: LabConsole) -> None:
        columns, effect, on_terminal = console.columns, self.fix_effect(), console.rich.is_interactive
        opening = conclusion_lines(effect, [self.verdict], simulated=self.history.is_simulated, columns=columns) if effect else []
        console.line("", *opening, *([""] if opening else []))
        console.styled_line([(headline(self.verdict), "bold")])
        for line in limit_lines(self.verdict.limits, columns):
            console.styled_line(line)
        if console.verbose:
            console.text(*result_lines(self.history, self.verdict, on_terminal=on_terminal))
            return
        room = screen.LINES - LINES_KEPT_FREE - len(opening) - len(self._closing_lines(columns))
        room -= len(self.verdict.limits) if on_terminal else 0
        console.line(*screen_lines(self.history, self.verdict, room, columns, on_terminal=on_terminal))

    def print_paths(self, console: LabConsole) -> None:
        console.line(*self._closing_lines(console.columns))

    def finish(self, console: LabConsole) -> int:
        """Write only verdict.json, because the page of a long run takes many seconds."""
        try:
            self._write([("verdict.json", self.verdict.to_json())])
        except Refused as error:  # The folder may belong to another user.
            console.error(error)
        else:
            print_summary(self, console)
        return self.exit_code

    def _closing_lines(self, columns: int) -> list[str]:
        folder, runbook = quote(str(self.folder)), self.folder / RUNBOOK_FILE
        notes = [f"report: {self.report}" if self.report.is_file() else f"report: lab report {folder}"]
        notes += [f"to repeat the actions: --runbook {quote(str(runbook))}"] if runbook.is_file() else []
        steps = [(f"lab report {folder} --open", "see the charts")]
        steps += [(f"lab why {folder}", "see what caused each link")] if any(link.status == "fired" for link in self.verdict.links) else []
        if suggestions := suggested_commands(self.verdict, simulated=self.history.is_simulated):
            notes.append(f"what to do on your platform: {ADVICE_PAGE}")
            steps += suggestions
        return [*screen.wrap("\n".join(notes), 2, columns), *screen.next_steps(*steps, columns=columns)]

    def _sides(self, second: Self) -> tuple[AlignedRun, AlignedRun]:
        a, b = (align_run(letter, run.name, run.history, run.verdict) for letter, run in (("A", self), ("B", second)))
        return a, b

    def _write(self, files: Files) -> None:
        """Put the summary into the error, so that a full disk does not hide the result."""
        try:
            super()._write(files)
        except Refused as error:
            error.add_note(self.summary())
            raise


def exit_code_of(*verdicts: Verdict) -> int:
    """Return the exit code for the first verdict that is not as expected, or 0."""
    for verdict in verdicts:
        if verdict.is_inconclusive:
            return UNKNOWN_VERDICT_EXIT_CODE
        if not verdict.as_expected:
            return NOT_AS_EXPECTED_EXIT_CODE
    return 0


def judge_and_report(folder: Path) -> JudgedRun:
    """Judge a stored run, and write verdict.json, report.html and, if it had actions, runbook.yaml.

    Raises:
        Refused: there is no history, or a file cannot be written.
    """
    run = JudgedRun.read(folder)
    run.write_files()
    return run


def print_summary(run: JudgedRun, console: LabConsole) -> None:
    """Print the summary of a run on the terminal."""
    run.print_result(console)
    run.print_paths(console)
