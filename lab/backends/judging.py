"""Judges the stored run of an experiment, writes its verdict and report, and prints its result.

This is the last step of every run, and all of `lab judge`. It needs only the history in the run's
folder, and no cluster. `lab.checkers` makes the verdict, and `lab.report` the page and the lines.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Self

from lab.backends.gc_control import gc_disabled
from lab.backends.stored_result import Files, Listing, StoredResult
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.core.errors import Command, Refused, join_messages
from lab.core.stored import find_stored
from lab.history.history import HISTORY_FILE, LOGS_FOLDER, History
from lab.live.console import LabConsole
from lab.report.diff.page import format_diff_text, render_diff_page
from lab.report.diff.sides import AlignedRun, align_run
from lab.report.diff.terminal import screen_lines as diff_screen_lines
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.fix_effect import (
    ADVICE_PAGE,
    FIX_FILE,
    FixEffect,
    judge_with_fix,
    suggested_commands,
)
from lab.report.folder import name_run, read_and_judge, read_header
from lab.report.run.control import find_control_run
from lab.report.run.page import render_report
from lab.report.run.response import RUNBOOK_FILE, runbook_yaml
from lab.report.run.result_screen import ResultScreen
from lab.report.run.terminal import result_lines

NOT_AS_EXPECTED_EXIT_CODE = 1
UNKNOWN_VERDICT_EXIT_CODE = 3

_VERDICT_FILE = "verdict.json"

LINES_KEPT_FREE = 4
"""A result leaves this many lines of the screen free: for empty lines, and for the two commands
that `lab example` adds."""


@dataclass(frozen=True, eq=False)
class JudgedRun(StoredResult):
    """Holds a stored run together with its verdict. `StoredResult` describes the shared methods."""

    history: History
    verdict: Verdict
    title = "run"

    @classmethod
    def is_in(cls, folder: Path) -> bool:  # noqa: ARG003
        # Accept any folder. If it holds no run, `read` explains what is wrong with it.
        return True

    @classmethod
    def read(cls, folder: Path) -> Self:
        with gc_disabled():
            history, verdict = read_and_judge(folder)
        return cls(folder, history, verdict)._judged_with_fix()

    @classmethod
    def listing(cls, folder: Path) -> Listing:
        label = name_run(read_header(folder))

        try:
            verdict = Verdict.from_json((folder / _VERDICT_FILE).read_text(encoding="utf-8"))
        except (OSError, ValueError):
            # The run has not been judged yet, or its verdict is damaged.
            return Listing(label=label, is_comparable=True)

        remark = verdict.comparison.lower()
        if verdict.status != "completed":
            remark += f", {verdict.status}"

        fired_links = [str(link.link) for link in verdict.links if link.status == "fired"]
        return Listing(
            label=label,
            outcome=verdict.verdict,
            style=_css_class(verdict),
            remark=remark,
            alarm="log lines are missing" if verdict.has_missing_lines else "",
            links=", ".join(fired_links) or "none",
            is_comparable=True,
        )

    @property
    def exit_code(self) -> int:
        return exit_code_of(self.verdict)

    def summary(self) -> str:
        return "\n".join(result_lines(self.history, self.verdict))

    def page(self) -> str:
        control = find_control_run(self.folder, self.history)
        log_names = {file.stem for file in (self.folder / LOGS_FOLDER).glob("*.log")}
        fix = self.fix_effect()
        diff_command = fix.diff_command(self.folder) if fix else None
        return render_report(self.history, self.verdict, control, fix, log_names, diff_command)

    def fix_effect(self) -> FixEffect | None:
        """Read the comparison that `--fix` stored. Return None if it is missing or damaged."""
        try:
            return FixEffect.model_validate_json((self.folder / FIX_FILE).read_bytes())
        except (OSError, ValueError):
            return None

    def add_fix_effect(self, effect: FixEffect) -> Self:
        """Store the comparison with the run without the fix, and return the run as judged with it.

        Raises:
            Refused: a file cannot be written.
        """
        self._write([(FIX_FILE, effect.model_dump_json() + "\n")])
        run = self._judged_with_fix()
        run.write_files()
        return run

    def _judged_with_fix(self) -> Self:
        effect = self.fix_effect()
        return replace(self, verdict=judge_with_fix(effect, self.verdict)) if effect else self

    def files(self) -> Files:
        yield _VERDICT_FILE, self.verdict.to_json()

        runbook = runbook_yaml(self.history, self.verdict)
        if runbook:
            yield RUNBOOK_FILE, runbook

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        plain_file = self.folder / HISTORY_FILE
        history_file = find_stored(plain_file) or plain_file  # It may be compressed.
        modified = datetime.fromtimestamp(history_file.stat().st_mtime, UTC)

        run = StoredRun(self.name, self.history, self.verdict, modified)
        return {name: partial(export, run) for name, export in EXPORTERS_BY_FORMAT.items()}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        side_a = self._align("A")
        side_b = second._align("B")
        return format_diff_text(side_a, side_b), render_diff_page(side_a, side_b)

    def compare_briefly(self, second: Self, room: int, columns: int) -> list[str]:
        return diff_screen_lines(self._align("A"), second._align("B"), room, columns)

    def print_result(self, console: LabConsole) -> None:
        result = ResultScreen(
            self.history,
            self.verdict,
            self.fix_effect(),
            console.columns,
            on_terminal=console.rich.is_interactive,
            verbose=console.verbose,
        )
        room = screen.LINES - LINES_KEPT_FREE - len(self._closing_lines(console.columns))

        console.line("")
        for line in result.lines(room):
            console.styled_line(line)

    def print_paths(self, console: LabConsole) -> None:
        console.line(*self._closing_lines(console.columns))

    def finish(self, console: LabConsole) -> int:
        """Print the result, and write only verdict.json: a long run's page takes many seconds."""
        try:
            self._write([(_VERDICT_FILE, self.verdict.to_json())])
        except Refused as error:  # The folder may belong to another user.
            console.error(error)
        else:
            print_summary(self, console)
        return self.exit_code

    def _closing_lines(self, columns: int) -> list[str]:
        """Return the end of the screen: where the files are, and which commands to try next."""
        folder = quote(str(self.folder))

        if self.report.is_file():
            notes = [f"report: {self.report}"]
        else:
            notes = ["report: " + Command(f"lab report {folder}")]

        runbook = self.folder / RUNBOOK_FILE
        if runbook.is_file():
            notes.append(f"to repeat the actions: --runbook {quote(str(runbook))}")

        steps = [(f"lab report {folder} --open", "see the charts")]
        effect = self.fix_effect()
        if effect and (diff_command := effect.diff_command(self.folder)):
            steps.append((diff_command, "see both runs side by side"))
        if any(link.status == "fired" for link in self.verdict.links):
            steps.append((f"lab why {folder}", "see what caused each link"))

        suggestions = suggested_commands(self.verdict, simulated=self.history.is_simulated)
        if suggestions:
            notes.append(f"what to do on your platform: {ADVICE_PAGE}")
            steps += suggestions

        note_lines = screen.wrap(join_messages("\n", notes), hang=2, columns=columns)
        return note_lines + screen.next_steps(*steps, columns=columns)

    def _align(self, letter: str) -> AlignedRun:
        return align_run(letter, self.name, self.history, self.verdict)

    def _write(self, files: Files) -> None:
        try:
            super()._write(files)
        except Refused as error:
            # The error gets the summary, so that a full disk does not hide the result.
            error.add_note(self.summary())
            raise


def _css_class(verdict: Verdict) -> str:
    """Return the style of the verdict in the list of `lab serve`."""
    if verdict.verdict == "deviated":
        return "fired"
    if verdict.verdict == "unknown":
        return "unknown"
    # A run that held but lost log lines must not look healthy.
    return "" if verdict.has_missing_lines else "quiet"


def exit_code_of(*verdicts: Verdict) -> int:
    """Return the exit code for the first verdict that is not as expected, or 0."""
    for verdict in verdicts:
        if verdict.is_inconclusive:
            return UNKNOWN_VERDICT_EXIT_CODE
        if not verdict.as_expected:
            return NOT_AS_EXPECTED_EXIT_CODE
    return 0


def judge_and_report(folder: Path) -> JudgedRun:
    """Judge a stored run. Write verdict.json, report.html and, if it had actions, runbook.yaml.

    Raises:
        Refused: there is no history, or a file cannot be written.
    """
    run = JudgedRun.read(folder)
    run.write_files()
    return run


def print_summary(run: JudgedRun, console: LabConsole) -> None:
    """Print a run's result, and then where its files are and which commands to try next."""
    run.print_result(console)
    run.print_paths(console)
