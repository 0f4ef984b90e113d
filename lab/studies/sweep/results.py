"""Writes the files of a sweep's result into its folder, and prints the result.

`lab.report.sweep` renders the tables and the page, and draws the conclusion. All of them show every
*attempt*, also one that was repeated because it failed or its verdict was unknown.
"""

from collections.abc import Callable, Iterable

from lab.core import screen
from lab.core.files import write_atomically
from lab.live.console import LabConsole
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.report.lost_lines import describe_extra_loss
from lab.report.sweep.attempts import Attempt, AttemptsByVariant, counted_verdicts
from lab.report.sweep.conclusion import Conclusion
from lab.report.sweep.page import render_page
from lab.report.sweep.tables import SIMULATED_NOTICE, render_csv, render_markdown
from lab.report.sweep.terminal import screen_lines
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun

TABLE_FILE = "table.md"
CSV_FILE = "runs.csv"
PAGE_FILE = "sweep.html"
JUNIT_FILE = "junit.xml"

LINES_BESIDE_RESULT = 8
"""The paths, the next step and notes on failed runs need this much of the screen."""


def attempts_by_variant(
    study: Study, runs: Iterable[PlannedRun], read: Callable[[PlannedRun], list[Attempt]]
) -> AttemptsByVariant:
    """Read the attempts of all runs, and group them in the order in which the tables show them."""
    attempts: dict[tuple[str, ...], list[Attempt]] = {
        variant.values: [] for variant in study.experiments
    }
    for run in runs:
        attempts[run.variant.values] += read(run)

    # A stored run has a name, but no value of a varied field.
    for name, attempt in study.stored_runs.items():
        attempts[name, *["-"] * (len(study.plan.variant_columns) - 1)] = [attempt]
    return attempts


def write_results(study: Study, attempts: AttemptsByVariant, rounds: int) -> None:
    """Write or replace the table, the CSV file, the page and the JUnit file.

    A run that is missing in the first `rounds` rounds is an error in the JUnit file.
    """
    plan = study.plan
    columns = plan.variant_columns or (["arm"] if study.stored_runs else [])
    simulated = plan.is_simulated

    table = render_markdown(columns, attempts, simulated=simulated)
    write_atomically(study.folder / TABLE_FILE, table)
    write_atomically(study.folder / CSV_FILE, render_csv(columns, attempts, simulated=simulated))
    page = render_page(plan.experiment, plan.changes, columns, attempts, simulated=simulated)
    write_atomically(study.folder / PAGE_FILE, page)
    if study.experiments:
        write_atomically(study.folder / JUNIT_FILE, _render_junit(study, attempts, rounds))


def print_results(study: Study, attempts: AttemptsByVariant, console: LabConsole) -> None:
    """Print the main figures, or with `--verbose` the whole table, and where the files are."""
    folder = study.folder
    if console.verbose:
        console.line((folder / TABLE_FILE).read_text(encoding="utf-8"))
    else:
        console.line("", *summary_lines(study, attempts, console.columns))

    console.text(
        f"page: {folder / PAGE_FILE}, table: {folder / TABLE_FILE}, runs: {folder / CSV_FILE}"
    )
    conclusion = Conclusion.from_attempts(attempts)
    # More runs help only if variants were compared with the first one, and that is still open.
    if study.experiments and conclusion.against_first and not conclusion.is_decided:
        console.text(
            "Next: run the same command with a higher --repeat. It keeps the finished runs."
        )


def summary_lines(study: Study, attempts: AttemptsByVariant, columns: int) -> list[str]:
    """Return the conclusion and the main figures for one screen."""
    lines = list(screen_lines(attempts, screen.LINES - LINES_BESIDE_RESULT, columns))
    if study.plan.is_simulated:
        lines.append(SIMULATED_NOTICE)
    return lines


def describe_early_stop(finished_rounds: int, rounds: int) -> str:
    """Say why the sweep ends early."""
    return (
        f"The sweep stops after {finished_rounds} of {rounds} rounds, "
        "because its runs have decided between the variants."
    )


def _render_junit(study: Study, attempts: AttemptsByVariant, rounds: int) -> bytes:
    controls = counted_verdicts(attempts[study.first_variant.values])

    cases = []
    for values in (variant.values for variant in study.experiments):
        variant_attempts = attempts[values]
        latest_by_round = {attempt.round: attempt for attempt in variant_attempts}
        for attempt in variant_attempts:
            name = f"{attempt.label(', '.join(values))}: the run is as expected"
            was_repeated = attempt is not latest_by_round[attempt.round]
            outcome = _junit_outcome(attempt, was_repeated=was_repeated)
            description = attempt.describe()

            # As in a single run, a fix has not succeeded if it loses more lines than its control.
            if controls and (loss := describe_extra_loss(counted_verdicts([attempt]), controls)):
                outcome = "failure"
                description += f"; it lost {loss} in the first variant"
            cases.append(JunitCase(name, outcome, description))

        for number in range(1, rounds + 1):
            if number not in latest_by_round:
                missing = Attempt(f"round {number}", verdict=None, round=number)
                name = f"{missing.label(', '.join(values))}: the run is as expected"
                cases.append(JunitCase(name, "error", "the sweep ended before this run"))

    suite = f"{study.experiments[study.first_variant].name}.sweep"
    summary = Conclusion.from_attempts(attempts).describe()
    return render_junit_xml(suite, cases, {"world": study.plan.world}, summary, {"time": "0.000"})


def _junit_outcome(attempt: Attempt, *, was_repeated: bool) -> Outcome:
    """Judge an attempt. One without a result is an error only if no later attempt replaced it."""
    verdict = attempt.completed_verdict
    if verdict is None or verdict.is_inconclusive:
        return "skipped" if was_repeated else "error"
    return "passed" if verdict.as_expected else "failure"
