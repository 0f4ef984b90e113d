"""Generates the table that compares the fixes, from stored sweeps (`scripts.manual.stored_sweeps`).

A row shows which links of the cascade fired with a fix, and what the users and the logs suffered.
Runs of one fix share a row only if the same links fired. The runs without a fix come first, and the
fixes follow from the least to the most harm to users.
"""

from collections import Counter
from collections.abc import Sequence

from lab.checkers.links.table import LINKS
from lab.core.formatting import NBSP, format_range
from lab.experiments.fixes import FIXES
from lab.report.chain_figures import format_figure
from scripts.manual.markdown import markdown_table
from scripts.manual.stored_sweeps import SweepRow, count_failures, figure_or_worst, read_rows

LINK_MARKS = {"fired": "■", "quiet": "·"}
FIXABLE_LINKS = [link for number, link in LINKS.items() if number >= 2]
"""The links that a fix can stop. The outage and its backlog are the same with any fix."""

LOG_COSTS = {"lines_lost_share": "lost", "lines_waiting_share": "still waiting"}
"""The columns of `runs.csv` with the lines that did not arrive, and the words for each."""


def render(argument: str) -> str:
    """Return the table and its key. The argument is the names of one or more sweeps."""
    sweep_names = argument.split()

    unknown_by_fix: Counter[str] = Counter()
    runs_by_result: dict[tuple[str, ...], list[SweepRow]] = {}
    for name in sweep_names:
        for run in read_rows(name):
            fix = run["arm"]
            if run["verdict"] == "unknown":
                unknown_by_fix[fix] += 1
            else:
                runs_by_result.setdefault((fix, *_link_marks(run)), []).append(run)

    link_titles = [f"{link.number} {link.short}" for link in FIXABLE_LINKS]
    head = ["fix", "runs", *link_titles, "failed requests", "users' p99", "log lines"]
    rows = [_row(runs) for runs in sorted(runs_by_result.values(), key=_sort_key)]

    table = markdown_table(head, rows)
    key = _describe_key(sweep_names, unknown_by_fix)
    return f"{table}\n\n{key}".replace(NBSP, " ")


def _describe_key(sweep_names: Sequence[str], unknown_by_fix: Counter[str]) -> str:
    files = ", ".join(f"[{name}.csv](../sweeps/{name}.csv)" for name in sweep_names)
    sentences = [
        f"{LINK_MARKS['fired']} fired, {LINK_MARKS['quiet']} stayed quiet, ? is unknown.",
        "A fix has a row for each outcome, and a range covers the runs of its row.",
        f"All figures: {files}.",
    ]
    if unknown_by_fix:
        attempts = ", ".join(f"{count} of `{fix}`" for fix, count in unknown_by_fix.items())
        sentences.append(f"Attempts without a verdict: {attempts}.")
    return " ".join(sentences)


def _link_marks(run: SweepRow) -> list[str]:
    return [LINK_MARKS.get(run[f"link_{link.number}"], "?") for link in FIXABLE_LINKS]


def _sort_key(runs: Sequence[SweepRow]) -> tuple[object, ...]:
    """Return the place of a row. The worst of its runs counts."""
    fix = runs[0]["arm"]
    has_fix = fix in FIXES
    has_failures = any(count_failures(run) for run in runs)
    failed_share = max(figure_or_worst(run, "requests_failed_share") for run in runs)
    p99_ms = max(figure_or_worst(run, "requests_ms_p99") for run in runs)

    # The links are compared from the last one, so a chain that ends sooner sorts first.
    fired_from_last = [mark != LINK_MARKS["quiet"] for mark in reversed(_link_marks(runs[0]))]
    return has_fix, has_failures, failed_share, fired_from_last, p99_ms, fix


def _row(runs: Sequence[SweepRow]) -> list[str]:
    """Return the cells for runs that have the same fix and fired the same links."""
    fix = runs[0]["arm"]
    return [
        f"`{fix}`" if fix in FIXES else "**no fix**",
        str(len(runs)),
        *_link_marks(runs[0]),
        _format_column_range(runs, "requests_failed_share", "share"),
        _format_column_range(runs, "requests_ms_p99", "answer ms"),
        _format_log_costs(runs),
    ]


def _format_column_range(runs: Sequence[SweepRow], column: str, unit: str) -> str:
    if not all(run[column] for run in runs):
        return "?"

    values = [float(run[column]) for run in runs]
    return format_range(min(values), max(values), unit)


def _format_log_costs(runs: Sequence[SweepRow]) -> str:
    """Return a cell such as `up to 2 % lost; up to 30 % still waiting`, or `none lost`."""
    prefix = "up to " if len(runs) > 1 else ""

    costs = []
    for column, words in LOG_COSTS.items():
        share = max(float(run[column] or 0) for run in runs)
        if share:
            costs.append(f"{prefix}{format_figure(share, 'share')} {words}")
    if costs:
        return "; ".join(costs)

    were_lines_counted = all(run["lines_lost_share"] for run in runs)
    return "none lost" if were_lines_counted else "?"
