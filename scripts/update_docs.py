"""Updates the generated parts of the manual: `.venv/bin/python scripts/update_docs.py`.

Each part is stored between `<!-- lab:NAME -->` and `<!-- end -->`, so that code hosts show it too. A test fails if one is out of date.
"""

import csv
import math
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import typer

from lab.checkers.doubts.table import DOUBTS
from lab.checkers.links.table import LINKS
from lab.cli.example_command import RECORDED_FIX_FOLDER, RECORDED_RUN_FOLDER
from lab.cli.main import app
from lab.cli.on_demand import OLDER_NAMES
from lab.core import screen
from lab.core.formatting import NBSP, format_range, unwrap
from lab.core.paths import project
from lab.core.series import SERIES, split_statistic
from lab.core.series_types import Need, Series
from lab.experiments.fields import FieldDoc, action_fields, all_fields, fault_fields, limit_fields, remedy_fields
from lab.experiments.fixes import FIXES
from lab.experiments.limits import Limit
from lab.faults.operator_action import TIMING_FIELDS
from lab.faults.table import FAULTS, OPERATOR_ACTIONS, REMEDIES
from lab.platform import fidelity
from lab.report import recovery_count
from lab.report.chain_figures import format_figure
from lab.report.sweep import sizing_table
from lab.report.sweep.page import all_figures
from lab.shippers.planning.tried_pairs import TRIED_PAIRS
from lab.shippers.proof.comparison import diff_lines, read_comparison, read_result
from lab.shippers.scorecard.terminal import MARKS
from lab.shippers.scorecard.wording import short_result

GENERATED_PART_PATTERN = re.compile(r"^(<!-- lab:(\w+) ?([^\n]*?) -->)\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)
UNIT_EXAMPLES_PATTERN = re.compile(r", or a (?:time|share|size) such as [^,]+")
BLOCK_COLUMNS = 80
"""Help texts and scorecards of this width fit into a page without scrolling."""
SWEEP_COLUMNS = ("nodes_not_ready_after_release", "requests_failed_share")
"""Every table of a lesson has these columns of `runs.csv`, whether or not they support its answer."""
SHORT_TITLES = {
    "nodes_not_ready_after_release": ("nodes lost", ""),
    "requests_failed_share": ("failed requests", "share"),
}
VARIANT_TITLES = {"clusters": {"false": "one cluster", "true": "three clusters"}}
"""These titles replace the values of a varied field that say nothing alone, by the sweep's name."""
LINK_MARKS = {"fired": "■", "quiet": "·"}
FIXED_LINKS = [link for number, link in LINKS.items() if number >= 2]
"""A fix can stop these links. The outage and its backlog are the same with any fix."""

StoredRun = dict[str, str]


def regenerate_parts(text: str) -> str:
    """Return the page with its generated parts updated."""
    return GENERATED_PART_PATTERN.sub(lambda marker: f"{marker[1]}\n\n{generate_part(marker[2], marker[3])}\n\n<!-- end -->", text)


def generate_part(name: str, argument: str = "") -> str:
    """Return the Markdown of one generated part; an unknown name raises KeyError."""
    return GENERATORS_WITH_ARGUMENT[name](argument) if name in GENERATORS_WITH_ARGUMENT else GENERATORS_WITHOUT_ARGUMENT[name]()


def manual_pages() -> list[Path]:
    """Return the README and every page of the documentation."""
    return [project() / "README.md", *sorted((project() / "docs").rglob("*.md"))]


def all_commands() -> Iterator[tuple[str, Any]]:
    """List `(path, command)` for `lab` and all of its commands, in the order of the help."""
    return _walk_commands("lab", typer.main.get_command(app))


def command_pages() -> str:
    """Return the help of every command, with headings. Older names only get a row in a table."""
    older = {f"lab {name}": f"lab {current}" for name, (_, current) in OLDER_NAMES.items()}
    pages = [f"## `{path}`\n\n```text\n{_help_text(path, command)}\n```" for path, command in all_commands() if path not in older]
    table = _markdown_table(("still works", "see"), [(f"`{path}`", f"`{current}`") for path, current in older.items()])
    return "\n\n".join([*pages, "## Older names", table])


def field_tables() -> str:
    """Return the tables of all fields, then of each fault, each remedy, each action and limits."""
    parts = [_field_table(all_fields())]
    times = [field for field in fault_fields("pause-broker") if field.path.endswith("_at_s")]
    parts.append(f"## Times of faults\n\nEvery fault has these fields.\n\n{_field_table(times)}")
    for fault, spec in FAULTS.items():
        described = [field for field in fault_fields(fault) if field.path != "faults.N.fault" and field not in times]
        parts.append(f"## `fault: {fault}`\n\n{unwrap(spec.__doc__)}")
        if described:
            parts.append(_field_table(described))
    for remedy, model in REMEDIES.items():
        described = [field for field in remedy_fields() if field.path != "remedies.N.remedy"]
        parts.append(f"## `remedy: {remedy}`\n\n{unwrap(model.__doc__)}\n\n{_field_table(described)}")
    triggers = [field for field in action_fields("do-nothing") if field.path.endswith(TIMING_FIELDS)]
    parts.append(f"## Triggers of actions\n\nEvery step of a runbook has these fields.\n\n{_field_table(triggers)}")
    for action, kind in OPERATOR_ACTIONS.items():
        described = [field for field in action_fields(action) if field not in triggers]
        parts.append(f"## `action: {action}`\n\n{unwrap(kind.__doc__)}\n\n{_field_table(described)}")
    parts.append(f"## Limits\n\n{unwrap(Limit.__doc__)}\n\n{_field_table(limit_fields())}\n\n{series_table()}")
    return "\n\n".join(parts)


def series_table() -> str:
    """Return all series that limits can use."""
    rows = [(f"`{name}`", series.unit, series.help, _what_a_limit_judges(series), _needs(series)) for name, series in SERIES.items()]
    return _markdown_table(("series", "unit", "description", "a limit judges", "needs"), rows)


def _what_a_limit_judges(series: Series) -> str:
    other, statistic = split_statistic(series.name)
    if statistic:
        return f"not this series, but the {statistic} of `{other}`"
    if series.origin == "total":
        return "the worst shipper"
    if series.is_counter:
        return "the increase of all together" if series.targets == "sum" else "the increase"
    return {"each": "each value", "sum": "the sum of all", "max": "the largest of all"}[series.targets]


def _needs(series: Series) -> str:
    implied = Need.CONTAINERS if Need.OWN_CLUSTER in series.needs else None
    return "; ".join(Need.LOGGING if need == Need.SHIPPERS else need for need in series.needs if need != implied)


def doubts_table() -> str:
    """Return the doubts, and the results that each could explain."""
    rows = []
    for doubt in DOUBTS:
        star = " \\*" if doubt.is_conditional else ""
        rows.append((f"`{doubt.name}`{star}", doubt.description, doubt.explains))
    return _markdown_table(("doubt", "it is raised if", "it could explain"), rows)


def tried_pairs_table() -> str:
    """Return the destinations with which each program has run."""
    extents = ("with faults", "without faults")
    rows = [
        (
            program,
            *(", ".join(f"`{kind}`" for (name, kind), how in TRIED_PAIRS.items() if (name, how) == (program, one)) for one in extents),
        )
        for program in dict.fromkeys(name for name, _ in TRIED_PAIRS)
    ]
    return _markdown_table(("program", "has run with faults", "has run without outages and restarts"), rows)


def command_output_block(command: str) -> str:
    """Return what a command prints about the recorded run of `lab example`."""
    with TemporaryDirectory() as folder:
        shutil.copytree(RECORDED_RUN_FOLDER, Path(folder) / "runs" / "example")
        argv = [sys.executable, "-X", "utf8", "-m", "lab.cli", *command.split()[1:]]
        ran = subprocess.run(argv, cwd=folder, capture_output=True, encoding="utf-8", check=True)
    return "```text\n" + ran.stdout.strip("\n") + "\n```"


def scorecard_block(side: str) -> str:
    """Return the `original` or `patched` scorecard of `lab example --fix`."""
    sides = {shipper.name: shipper.scenarios for shipper in read_comparison(RECORDED_FIX_FOLDER).sides}
    rows = [[f"{MARKS[one.outcome]:<5}{one.scenario}", short_result(one)] for one in sides[side] if one.outcome != "skipped"]
    lines = [f"Scorecard of the {side} deployment", *screen.table(rows, "  ", BLOCK_COLUMNS)]
    return "\n".join(["```text", *lines, "```"]).replace(NBSP, " ")


def patch_block() -> str:
    """Return the patch of `lab example --fix`."""
    lines = [line for kind, line in diff_lines(read_result(RECORDED_FIX_FOLDER).diff) if kind != "file"]
    return "\n".join(["```diff", *lines, "```"])


def stored_sweep(name: str) -> dict[str, list[StoredRun]]:
    """Return the conclusive runs of each variant in `docs/sweeps/NAME.csv`, which is the `runs.csv` of a sweep."""
    variants: dict[str, list[StoredRun]] = {}
    for run in _sweep_rows(name):
        if run["verdict"] != "unknown":
            variants.setdefault(next(iter(run.values())), []).append(run)
    return variants


def sweep_table(argument: str) -> str:
    """Return every run's value of the `SWEEP_COLUMNS` in a stored sweep. The argument is the sweep's name, and any further CSV columns.

    A page can add rows, but cannot hide one in which the variants differ. Runs whose verdict is unknown are only counted.
    """
    name, *added = argument.split()
    variants = stored_sweep(name)
    titles_and_units = {figure.name: (figure.title, figure.unit) for figure in all_figures()}
    titles_and_units |= {column: (title, unit) for title, column, unit in sizing_table.COLUMNS} | SHORT_TITLES

    def row(title: str, cell: Callable[[StoredRun], str]) -> list[str]:
        return [title, *(", ".join(map(cell, runs)) for runs in variants.values())]

    def quantity(column: str) -> list[str]:
        title, unit = titles_and_units[column]
        return row(title, lambda run: format_figure(float(run[column]) if run[column] else None, unit))

    def count(title: str, applies: Callable[[StoredRun], bool]) -> list[str]:
        return [title, *(f"{sum(map(applies, runs))} of {len(runs)}" for runs in variants.values())]

    every = [run for runs in variants.values() for run in runs]
    rows = [count("held", lambda run: run["verdict"] == "held"), count("collapsed", _has_collapsed)]
    times_s = {variant: [_recovered_after_s(run) for run in runs] for variant, runs in variants.items()}
    has_recoveries = any(run["recovered_after_s"] for run in every)
    if has_recoveries:
        rows.append(["recovered", *map(recovery_count.format_recoveries, times_s.values())])
        rows.append(row("recovered after", _format_recovery))
    rows += [quantity(column) for column in dict.fromkeys([*SWEEP_COLUMNS, *added]) if any(run[column] for run in every)]
    if len(variants) > 1:
        rows = [cells for cells in rows if len(set(cells[1:])) > 1]
    left_out = len(_sweep_rows(name)) - len(every)
    notes = [
        recovery_count.undecided_sentence(times_s) if has_recoveries else None,
        f"Runs with an unknown verdict, which are left out: {left_out}." if left_out else None,
    ]
    titles = [VARIANT_TITLES.get(name, {}).get(variant, variant) for variant in variants]
    table = _markdown_table((f"variant ([all figures](../sweeps/{name}.csv))", *titles), rows)
    return f"{table}\n\n{' '.join(filter(None, notes))}".rstrip().replace(NBSP, " ")


def fixes_table(argument: str) -> str:
    """Return a row for each fix in the stored sweeps that the argument names, or several if its runs differ in the links that fired.

    The runs without a fix come first. The fixes follow in the order of their harm to users.
    """
    left_out: Counter[str] = Counter()
    similar_runs: dict[tuple[str, ...], list[StoredRun]] = {}
    for name in argument.split():
        for run in _sweep_rows(name):
            if run["verdict"] == "unknown":
                left_out[run["arm"]] += 1
            else:
                similar_runs.setdefault((run["arm"], *_link_marks(run)), []).append(run)
    rows = [_fix_row(runs) for runs in sorted(similar_runs.values(), key=_order_of_fix)]
    link_titles = [f"{link.number} {link.short}" for link in FIXED_LINKS]
    head = ["fix", "runs", *link_titles, "failed requests", "users' p99", "log lines"]
    table = _markdown_table(head, rows)

    key = [
        f"{LINK_MARKS['fired']} fired, {LINK_MARKS['quiet']} stayed quiet, ? is unknown.",
        "A range covers the runs of its row.",
    ]
    files = ", ".join(f"[{name}.csv](../sweeps/{name}.csv)" for name in argument.split())
    key.append(f"All figures: {files}.")
    if left_out:
        attempts = ", ".join(f"{count} of `{arm}`" for arm, count in left_out.items())
        key.append(f"Attempts without a verdict: {attempts}.")
    return f"{table}\n\n{' '.join(key)}".replace(NBSP, " ")


def count_failures(run: StoredRun) -> float:
    """Return the failed requests and deploys of a run, or infinity if they are not known."""
    return float(run["requests_failed"] or math.inf) + float(run["deploys_failed"] or math.inf)


def _link_marks(run: StoredRun) -> list[str]:
    return [LINK_MARKS.get(run[f"link_{link.number}"], "?") for link in FIXED_LINKS]


def _order_of_fix(runs: Sequence[StoredRun]) -> tuple[object, ...]:
    arm = runs[0]["arm"]
    has_failures = any(map(count_failures, runs))
    is_fired_from_the_end = [mark != LINK_MARKS["quiet"] for mark in reversed(_link_marks(runs[0]))]
    failed_share = max(float(run["requests_failed_share"] or math.inf) for run in runs)
    p99_ms = max(float(run["requests_ms_p99"] or math.inf) for run in runs)
    return arm in FIXES, has_failures, failed_share, is_fired_from_the_end, p99_ms, arm


def _fix_row(runs: Sequence[StoredRun]) -> list[str]:
    """Return the row of runs that have the same fix and fired the same links."""
    arm = runs[0]["arm"]
    return [
        f"`{arm}`" if arm in FIXES else "**no fix**",
        str(len(runs)),
        *_link_marks(runs[0]),
        _format_column_range(runs, "requests_failed_share", "share"),
        _format_column_range(runs, "requests_ms_p99", "answer ms"),
        _format_log_costs(runs),
    ]


def _format_column_range(runs: Sequence[StoredRun], column: str, unit: str) -> str:
    if not all(run[column] for run in runs):
        return "?"
    values = [float(run[column]) for run in runs]
    return format_range(min(values), max(values), unit)


def _format_log_costs(runs: Sequence[StoredRun]) -> str:
    costs = []
    bound = "up to " if len(runs) > 1 else ""
    for column, state in (("lines_lost_share", "lost"), ("lines_waiting_share", "still waiting")):
        share = max(float(run[column] or 0) for run in runs)
        if share:
            costs.append(f"{bound}{format_figure(share, 'share')} {state}")
    if costs:
        return "; ".join(costs)
    return "none lost" if all(run["lines_lost_share"] for run in runs) else "?"


def _sweep_rows(name: str) -> list[StoredRun]:
    with (project() / "docs" / "sweeps" / f"{name}.csv").open(encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file))


def _has_collapsed(run: StoredRun) -> bool:
    return recovery_count.is_collapse(float(run["pods_evicted_share"] or 0), was_vault_down=run["link_7"] == "fired")


def _recovered_after_s(run: StoredRun) -> float | None:
    """Return the time to recover. Older files also have one for runs that did not collapse."""
    return float(run["recovered_after_s"]) if run["recovered_after_s"] and _has_collapsed(run) else None


def _format_recovery(run: StoredRun) -> str:
    time_s = _recovered_after_s(run)
    return recovery_count.NO_COLLAPSE if time_s is None else "never" if math.isinf(time_s) else format_figure(time_s, "s")


def _walk_commands(path: str, command: Any) -> Iterator[tuple[str, Any]]:
    yield path, command
    for name in command.list_commands(typer.Context(command)) if hasattr(command, "list_commands") else ():
        yield from _walk_commands(f"{path} {name}", command.get_command(typer.Context(command), name))


def _help_text(path: str, command: Any) -> str:
    context = command.make_context(path, [], resilient_parsing=True, terminal_width=BLOCK_COLUMNS, max_content_width=BLOCK_COLUMNS)
    return str(command.get_help(context)).rstrip()


def _field_table(described: Iterable[FieldDoc]) -> str:
    """Leave out the examples of each unit, because the page has them once."""
    rows = []
    for field in described:
        default = f"`{field.default}`" if field.default else "required"
        rows.append((f"`{field.path}`", UNIT_EXAMPLES_PATTERN.sub("", field.allowed), default, field.description))
    return _markdown_table(("field", "allowed", "default", "description"), rows)


def _verdict_quotation() -> str:
    """Return the verdict and the summary of the recorded run, as a quotation that wraps on a narrow screen."""
    opening = command_output_block("lab judge runs/example").removeprefix("```text").strip().partition("\n\n")[0]
    answer, *evidence = opening.partition("\nTimes count from")[0].splitlines()
    return f"> **{answer}** {' '.join(evidence)}"


def _timer_table() -> str:
    return _markdown_table(("timer", "lab (default)"), list(fidelity.SCALED_TIMERS.items()))


def _markdown_table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join(f"| {' | '.join(cell.replace('|', '&#124;') for cell in line)} |" for line in lines)


GENERATORS_WITH_ARGUMENT: Mapping[str, Callable[[str], str]] = {
    "fixes": fixes_table,
    "output": command_output_block,
    "scorecard": scorecard_block,
    "sweep": sweep_table,
}
GENERATORS_WITHOUT_ARGUMENT: Mapping[str, Callable[[], str]] = {
    "patch": patch_block,
    "doubts": doubts_table,
    "pairs": tried_pairs_table,
    "commands": command_pages,
    "fields": field_tables,
    "timers": _timer_table,
    "verdict": _verdict_quotation,
}


if __name__ == "__main__":
    for page in manual_pages():
        page.write_text(regenerate_parts(page.read_text(encoding="utf-8")), encoding="utf-8")
