"""Runs the simulated gossip pool alone: `lab sim pool` shows it in a cascade, and `lab sim validate` compares it with published results."""

from functools import partial
from itertools import product
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from lab.backends.parallel import run_on_all_cores
from lab.backends.simulator import ensure_compiled
from lab.cli.output import path_option, write_output
from lab.core import paths, screen
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.live.console import LabConsole, terminal
from lab.report.simulator.validation import render_page
from lab.report.template import render_template
from lab.sim import study
from lab.sim import validate as validation
from lab.sim.fit.store import current_calibration
from lab.sim.validate import ANOMALY_GRID, LIFEGUARD_VARIANTS, Comparison, Tally

POOL_TIMEOUT_S = 1800.0
"""`lab sim pool` may take this long, which is several times its duration on two cores."""
FEWER_AGENTS_HINT = "fewer agents: lab sim pool --agents 1000"
POOL_COLUMNS_SHOWN = ("arm", "members per pool", "false positives per member and minute", "phantoms, peak", "forgotten after")
"""`--verbose` and the page have all columns."""

AGENTS_MAX = 41_000
"""The pool in the incident had this many agents."""
QUICK_VALIDATION_SEEDS = 3
DEFAULT_VALIDATION_SEEDS = 10
"""Ten seeds give narrow intervals in a minute, and three are enough for a quick check."""
GRID_CELLS_PER_JOB = 24
"""A job has this many grid cells, which gives enough jobs to show progress and use all cores."""
VALIDATION_STEP_TIMEOUT_S, LIFEGUARD_GRID_TIMEOUT_S = 900.0, 3600.0
"""These time limits are several times the duration on two cores."""


def pool(
    agents: Annotated[int, typer.Option(min=20, max=AGENTS_MAX, help="number of agents, one per pod")] = 1000,
    seed: Annotated[int, typer.Option(min=0, help="random seed")] = 1,
    out: Annotated[Path | None, path_option("also write the table as an HTML page")] = None,
) -> None:
    """Simulate a gossip pool during a cascade.

    Compares old and new Consul, with and without encryption, one agent per pod or per node, one pool or ten.
    """
    console = terminal()
    costs = current_calibration(paths.cache())[0].costs()
    ensure_compiled(console)
    jobs = {arm.name: partial(study.simulate_variant, agents, arm, seed, costs) for arm in study.POOL_VARIANTS}
    findings = list(
        run_on_all_cores(
            jobs, console, f"Simulating {len(jobs)} pools of up to {agents:,} agents", POOL_TIMEOUT_S, FEWER_AGENTS_HINT
        ).values()
    )
    opening, limits = study.describe_scenario(agents), study.caveats_for(agents)
    heads, rows = list(findings[0]), [list(finding.values()) for finding in findings]
    console.text(opening, hang=0)
    if console.verbose:
        console.line(*map(" | ".join, [heads, *rows]))
    else:
        shown = [POOL_COLUMNS_SHOWN, *([finding[head] for head in POOL_COLUMNS_SHOWN] for finding in findings)]
        console.line("", *screen.table(shown, "  ", console.columns), "")
    console.text(*limits)
    if out is not None:
        write_output(
            out, render_template("pool.html.j2", None, agents=f"{agents:,}", opening=opening, heads=heads, rows=rows, limits=limits)
        )
        console.line(f"page: {out}")
    console.next_steps(("lab sim validate --quick", "compare the model with published results"))


def validate(
    context: typer.Context,
    quick: Annotated[
        bool, typer.Option("--quick", help="use three seeds, and skip the rows of the Lifeguard paper, which take minutes")
    ] = False,
    seeds: Annotated[int, typer.Option(min=2, max=20, help="seeds for the Lifeguard rows; more give narrower intervals")] = 2,
    out: Annotated[Path | None, path_option("also write the table as an HTML page with plots")] = None,
) -> None:
    """Compare the simulated gossip pool with published results.

    Sources: SWIM, Lifeguard, memberlist's timers, the capacity law. The tolerances were fixed before the first run.
    """
    if context.args:
        files = " ".join(map(quote, context.args))
        raise Refused(f"validate {files}", "this command checks the simulator, and takes no file", f"lab experiments validate {files}")
    console = terminal()
    ensure_compiled(console)
    rows: list[Comparison] = []
    for title, part in validation.QUICK_COMPARISONS.items():
        with console.step(title, VALIDATION_STEP_TIMEOUT_S) as step:
            for row in part(range(QUICK_VALIDATION_SEEDS if quick else DEFAULT_VALIDATION_SEEDS)):
                rows.append(row)
                step.set_detail(row.target)
    if not quick:
        rows += validation.lifeguard_rows(_simulate_lifeguard_grid(console, seeds))
    _print_validation(rows, console)
    if quick:
        console.line("skipped: the rows of the Lifeguard paper")
    if out is not None:
        write_output(out, render_page(rows))
        console.line(f"page: {out}")
    console.next_steps(("lab run cascade --world sim", "simulate the cascade"))
    if validation.unexplained_failures(rows):
        raise typer.Exit(1)


def _print_validation(rows: list[Comparison], console: LabConsole) -> None:
    failed = [row for row in rows if not row.passes]
    console.line(f"SIMULATED, compared with published results: {len(rows) - len(failed)} of {pluralize(len(rows), 'row')} pass.")
    notes = [f"{row.target}: {validation.KNOWN_DEVIATIONS.get(row.target, 'NOT EXPLAINED')}" for row in failed]
    if console.verbose:
        console.line(validation.render_table(rows), *notes)
        return
    cells = (validation.format_cells(row) for row in sorted(rows, key=lambda row: row.passes))
    table = screen.table([("target", "published", "simulated", "verdict"), *((*row[:3], row[-1]) for row in cells)], "  ", console.columns)
    explained = screen.first_lines(screen.wrap("\n".join(notes), 2, console.columns), screen.LINES // 3) if notes else []
    console.line("", *screen.first_lines(table, screen.LINES - len(explained) - 7), "", *explained)


def _simulate_lifeguard_grid(console: LabConsole, seeds: int) -> dict[str, list[Tally]]:
    """Run the interval experiment on all cores."""
    size = len(ANOMALY_GRID)
    parts = [range(begin, min(begin + GRID_CELLS_PER_JOB, size)) for begin in range(0, size, GRID_CELLS_PER_JOB)]
    jobs = {job: partial(validation.simulate_anomalies, *job) for job in product(LIFEGUARD_VARIANTS, range(seeds), parts)}
    title = f"Lifeguard's interval experiment: {size} anomalies, {len(jobs) // len(parts)} times"
    tallies = run_on_all_cores(jobs, console, title, LIFEGUARD_GRID_TIMEOUT_S, "lab sim validate --quick")
    return {name: [sum((tallies[name, seed, part] for part in parts), Tally()) for seed in range(seeds)] for name in LIFEGUARD_VARIANTS}
