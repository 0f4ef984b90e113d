"""Writes the tables, the page and the JUnit file of a sweep into its folder, and prints its result."""

from lab.core import screen
from lab.core.files import write_atomically
from lab.live.console import LabConsole
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.report.sweep.attempts import Attempt, AttemptsByVariant
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.page import render_page
from lab.report.sweep.tables import SIMULATED_NOTICE, render_csv, render_markdown
from lab.report.sweep.terminal import screen_lines
from lab.studies.study import Study

TABLE_FILE, CSV_FILE, PAGE_FILE, JUNIT_FILE = "table.md", "runs.csv", "sweep.html", "junit.xml"
LINES_BESIDE_RESULT = 8
"""The paths, the next step and notes on failed runs need this much of the screen."""


def write_results(study: Study, attempts: AttemptsByVariant) -> None:
    """Write all files of the result."""
    plan, folder = study.plan, study.folder
    simulated = plan.world == "sim"
    write_atomically(folder / TABLE_FILE, render_markdown(plan.variant_columns, attempts, simulated=simulated))
    write_atomically(folder / CSV_FILE, render_csv(plan.variant_columns, attempts, simulated=simulated))
    write_atomically(folder / PAGE_FILE, render_page(plan.experiment, plan.changes, plan.variant_columns, attempts, simulated=simulated))
    write_atomically(folder / JUNIT_FILE, _render_junit(study, attempts))


def _render_junit(study: Study, attempts: AttemptsByVariant) -> bytes:
    cases = []
    for values, arm in attempts.items():
        latest = {attempt.round: attempt for attempt in arm}
        for attempt in arm:
            outcome = _junit_outcome(attempt, is_repeated=attempt is not latest[attempt.round])
            cases.append(JunitCase(f"{attempt.label(', '.join(values))}: the run is as expected", outcome, attempt.describe()))
    name = next(iter(study.experiments.values())).name
    summary = Conclusion.from_attempts(attempts).describe()
    return render_junit_xml(f"{name}.sweep", cases, {"world": study.plan.world}, summary, {"time": "0.000"})


def _junit_outcome(attempt: Attempt, *, is_repeated: bool) -> Outcome:
    verdict = attempt.completed
    if verdict is None or verdict.is_inconclusive:
        return "skipped" if is_repeated else "error"
    return "passed" if verdict.as_expected else "failure"


def print_results(study: Study, attempts: AttemptsByVariant, console: LabConsole) -> None:
    """Print the conclusion and the main figures, or with `--verbose` the whole table, and then the paths of the files."""
    folder, notice = study.folder, [SIMULATED_NOTICE] if study.plan.world == "sim" else []
    if console.verbose:
        console.line((folder / TABLE_FILE).read_text(encoding="utf-8"))
    else:
        console.line("", *screen_lines(attempts, screen.LINES - LINES_BESIDE_RESULT, console.columns), *notice)
    console.text(f"page: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}, runs: {folder / CSV_FILE}")
    conclusion = Conclusion.from_attempts(attempts)
    if conclusion.against_first and not conclusion.is_decided:
        console.text("Next: run the same command with a higher --repeat. It keeps the finished runs.")


def describe_early_stop(done: int, rounds: int) -> str:
    """Say that the remaining rounds are not needed."""
    return f"The sweep stops after {done} of {rounds} rounds, because its runs have decided between the variants."
