"""Judges stored runs, writes verdicts and reports, and sums them up."""

from collections.abc import Iterator
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from lab.backends.gc_control import gc_disabled
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.history.history import History
from lab.live.console import LabConsole
from lab.report.folder import read_and_judge
from lab.report.run import shippers
from lab.report.run.control import find_control_run
from lab.report.run.page import render_report
from lab.report.run.response import RUNBOOK_FILE, recovery_lines, runbook_yaml
from lab.report.run.sentence import extra_sentences, summarize_run


class JudgedRun(NamedTuple):
    """Holds a stored run together with its verdict."""

    folder: Path
    history: History
    verdict: Verdict


@gc_disabled()
def judge(folder: Path) -> JudgedRun:
    """Read and judge a stored run without writing files.

    Raises:
        Refused: there is no history.
    """
    return JudgedRun(folder, *read_and_judge(folder))


def write_verdict(run: JudgedRun) -> None:
    """Write verdict.json.

    Raises:
        Refused: it cannot be written; its note has the summary.
    """
    _write_run_file(run.folder / "verdict.json", run.verdict.to_json(), run)


@gc_disabled()
def judge_and_report(folder: Path) -> JudgedRun:
    """Judge a stored run, and write verdict.json, report.html and, if it had actions, runbook.yaml.

    Raises:
        Refused: as for `judge` and `write_verdict`.
    """
    run = judge(folder)
    write_verdict(run)
    if runbook := runbook_yaml(run.history, run.verdict):
        _write_run_file(folder / RUNBOOK_FILE, runbook, run)
    _write_run_file(folder / "report.html", render_report(run.history, run.verdict, find_control_run(folder, run.history)), run)
    return run


def print_summary(run: JudgedRun, console: LabConsole) -> None:
    """Print the summary of a run on the terminal."""
    for line in summary_lines(run):
        console.line(line)


def summary_lines(run: JudgedRun) -> Iterator[str]:
    """Yield the terminal's summary of a run: the result with all links, and where to read more."""
    yield from result_lines(run.history, run.verdict)
    page = run.folder / "report.html"
    yield f"report: {page}" if page.is_file() else f"report: lab report {quote(str(run.folder))}"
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


def _write_run_file(path: Path, text: str, run: JudgedRun) -> None:
    """Write one of the run's files."""
    try:
        write_atomically(path, text)
    except OSError as error:
        next_step = f"free disk space, or copy the run to a folder that you can write to: cp -r {quote(str(run.folder))} /tmp"
        refused = Refused(f"write {path}", error.strerror or str(error), next_step)
        refused.add_note("\n".join(summary_lines(run)))
        raise refused from error
