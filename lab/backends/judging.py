"""Judges stored runs, writes verdicts and reports, and sums them up."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Self

from lab.backends.gc_control import gc_disabled
from lab.backends.stored_result import Files, Listing, StoredResult
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.stored import find_stored
from lab.history.history import HISTORY_FILE, History
from lab.live.console import LabConsole
from lab.report.diff.page import format_diff_text, render_diff_page
from lab.report.diff.sides import align_run
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.folder import read_and_judge, read_header
from lab.report.run import shippers
from lab.report.run.control import find_control_run
from lab.report.run.page import render_report
from lab.report.run.response import RUNBOOK_FILE, recovery_lines, runbook_yaml
from lab.report.run.sentence import extra_sentences, summarize_run

NOT_AS_EXPECTED_EXIT_CODE, UNKNOWN_VERDICT_EXIT_CODE = 1, 3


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
        return render_report(self.history, self.verdict, find_control_run(self.folder, self.history))

    def files(self) -> Files:
        yield "verdict.json", self.verdict.to_json()
        if runbook := runbook_yaml(self.history, self.verdict):
            yield RUNBOOK_FILE, runbook

    def exporters(self) -> Mapping[str, Callable[[], ExportedFiles]]:
        path = self.folder / HISTORY_FILE
        run = StoredRun(self.name, self.history, self.verdict, datetime.fromtimestamp((find_stored(path) or path).stat().st_mtime, UTC))
        return {form: partial(export, run) for form, export in EXPORTERS_BY_FORMAT.items()}

    def compare(self, second: Self) -> tuple[Iterable[str], str]:
        sides = [align_run(letter, run.name, run.history, run.verdict) for letter, run in (("A", self), ("B", second))]
        return format_diff_text(*sides), render_diff_page(*sides)

    def finish(self, console: LabConsole) -> int:
        """Write only verdict.json, because the page of a long run takes many seconds."""
        try:
            self._write([("verdict.json", self.verdict.to_json())])
        except Refused as error:  # The folder may belong to another user.
            console.error(error)
        else:
            print_summary(self, console)
        return self.exit_code

    def _write(self, files: Files) -> None:
        """Put the summary into the error, so that a full disk does not hide the result."""
        try:
            super()._write(files)
        except Refused as error:
            error.add_note("\n".join(summary_lines(self)))
            raise


def exit_code_of(*verdicts: Verdict) -> int:
    """Return the exit code for the first verdict that is not as expected, or 0."""
    unexpected = (verdict.verdict for verdict in verdicts if not verdict.as_expected)
    return next((UNKNOWN_VERDICT_EXIT_CODE if one == "unknown" else NOT_AS_EXPECTED_EXIT_CODE for one in unexpected), 0)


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
    for line in summary_lines(run):
        console.line(line)


def summary_lines(run: JudgedRun) -> Iterator[str]:
    """Yield the terminal's summary of a run: the result with all links, and where to read more."""
    yield from result_lines(run.history, run.verdict)
    yield f"report: {run.report}" if run.report.is_file() else f"report: lab report {quote(str(run.folder))}"
    if (run.folder / RUNBOOK_FILE).is_file():
        yield f"to repeat the actions: --runbook {quote(str(run.folder / RUNBOOK_FILE))}"
    yield f"causes: lab why {quote(str(run.folder))}; all runs in the browser: lab serve"


def result_lines(history: History, verdict: Verdict) -> Iterator[str]:
    """Yield the result of a run, without the pointers to other commands."""
    yield summarize_run(history, verdict)
    yield from extra_sentences(verdict)
    yield from shippers.shipper_text_table(verdict.shippers)
    yield from link_lines(verdict, history.origin_s)
    yield from recovery_lines(verdict.recovery)
    for limit in verdict.limits:
        why = f", {limit.reason}" if limit.status == "kept" else ""  # Otherwise the reason is printed below.
        yield f"  limit {limit.name}: {limit.status}{why}"
    outcome = ("as expected" if verdict.as_expected else "NOT as expected") + (
        "; LOG LINES ARE MISSING" if verdict.has_missing_lines else ""
    )
    yield f"verdict {verdict.verdict}, expected {verdict.expected.verdict}: {outcome}"
    told = {f"link {link.link} ({link.title}) fired: {link.reason}" for link in verdict.links}
    yield from (f"  {reason}" for reason in verdict.reasons if reason not in told)
    for warning in verdict.warnings:
        yield f"  warning: {warning}"


def link_lines(verdict: Verdict, origin_s: float) -> Iterator[str]:
    """Yield one line for each link. Times count from `origin_s` on the run clock."""
    for link in verdict.links:
        when = f"fired at {link.fired_at_s - origin_s:.0f} s: {link.reason}" if link.fired_at_s is not None else link.status
        yield f"  link {link.link:<3}{link.title:<34}{when}"
