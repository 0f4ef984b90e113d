"""Defines the two commands that simulate Consul's gossip pool without the rest of the platform.

The *pool* is the set of Consul agents that gossip about which members are alive. `lab sim pool`
shows how a large pool behaves in a cascade. `lab sim validate` compares the model with published
results, such as those of the SWIM and Lifeguard papers. `sim_commands.py` registers both.
"""

from functools import partial
from itertools import product
from operator import itemgetter
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.parallel import run_on_all_cores
from lab.backends.simulator import ensure_compiled
from lab.cli.help import flag
from lab.cli.output import path_option, write_output
from lab.core import paths, screen
from lab.core.formatting import pluralize
from lab.live.console import LabConsole, terminal
from lab.report.simulator.validation import render_page
from lab.report.template import render_template
from lab.sim import study
from lab.sim import validate as validation
from lab.sim.fit.store import current_calibration
from lab.sim.lifeguard import (
    ANOMALY_GRID,
    LIFEGUARD_VARIANTS,
    Tally,
    lifeguard_rows,
    simulate_anomalies,
)
from lab.sim.validation_table import (
    KNOWN_DEVIATIONS,
    ValidationRow,
    format_cells,
    render_table,
    unexplained_failures,
)

# These time limits are several times the duration on two cores.
POOL_TIMEOUT_S = 1800.0
VALIDATION_STEP_TIMEOUT_S = 900.0
LIFEGUARD_GRID_TIMEOUT_S = 3600.0

AGENTS_MAX = 41_000
"""The pool in the incident had this many agents."""

POOL_COLUMNS_SHOWN = (
    "arm",
    "members per pool",
    "false positives per member and minute",
    "phantoms, peak",
    "forgotten after",
)
"""The terminal shows these columns. `--verbose` and the page have all columns."""

# Ten seeds give narrow intervals in a minute, and three are enough for a quick check.
DEFAULT_VALIDATION_SEEDS = 10
QUICK_VALIDATION_SEEDS = 3

GRID_CELLS_PER_JOB = 24
"""A job has this many grid cells, which gives enough jobs to show progress and use all cores."""

AgentsOption = Annotated[
    int, typer.Option(min=20, max=AGENTS_MAX, help="number of agents, one per pod")
]
QuickOption = Annotated[
    bool,
    flag(
        "--quick", "use three seeds, and skip the rows of the Lifeguard paper, which take minutes"
    ),
]
LifeguardSeedsOption = Annotated[
    int,
    typer.Option(min=2, max=20, help="seeds for the Lifeguard rows; more give narrower intervals"),
]
ValidationPageOption = Annotated[
    Path | None, path_option("also write the table as an HTML page with plots")
]


def pool(
    agents: AgentsOption = 1000,
    seed: Annotated[int, typer.Option(min=0, help="random seed")] = 1,
    out: Annotated[Path | None, path_option("also write the table as an HTML page")] = None,
) -> None:
    """Simulate a gossip pool during a cascade.

    Compares old and new Consul, with and without encryption, one agent per pod or per node, one
    pool or ten.
    """
    console = terminal()
    results = _simulate_pools(agents, seed, console)
    headings = list(results[0])
    rows = [list(result.values()) for result in results]
    opening = study.describe_scenario(agents)
    caveats = study.caveats_for(agents)

    console.text(opening, hang=0)
    if console.verbose:
        console.line(*(" | ".join(row) for row in [headings, *rows]))
    else:
        main_cells = itemgetter(*POOL_COLUMNS_SHOWN)
        main_rows = [POOL_COLUMNS_SHOWN, *map(main_cells, results)]
        console.line("", *screen.table(main_rows, "  ", console.columns), "")
    console.text(*caveats)

    if out is not None:
        content = {"opening": opening, "heads": headings, "rows": rows, "limits": caveats}
        page = render_template("simulator/pool.html.j2", None, agents=f"{agents:,}", **content)
        write_output(out, page)
        console.line(f"page: {out}")
    console.next_steps(("lab sim validate --quick", "compare the model with published results"))


def _simulate_pools(agents: int, seed: int, console: LabConsole) -> list[dict[str, str]]:
    """Simulate each variant of the pool, and return its table row as cells by their heading."""
    calibration, _ = current_calibration(paths.cache())
    costs = calibration.costs()
    ensure_compiled(console)

    jobs = {
        variant.name: partial(study.simulate_variant, agents, variant, seed, costs)
        for variant in study.POOL_VARIANTS
    }
    title = f"Simulating {len(jobs)} pools of up to {agents:,} agents"
    advice = "fewer agents: lab sim pool --agents 1000"
    return list(run_on_all_cores(jobs, console, title, POOL_TIMEOUT_S, advice).values())


def validate(
    quick: QuickOption = False,
    seeds: LifeguardSeedsOption = 2,
    out: ValidationPageOption = None,
) -> None:
    """Compare the simulated gossip pool with published results.

    Sources: SWIM, Lifeguard, memberlist's timers, the capacity law. The tolerances were fixed
    before the first run.
    """
    console = terminal()
    ensure_compiled(console)
    quick_seeds = QUICK_VALIDATION_SEEDS if quick else DEFAULT_VALIDATION_SEEDS
    rows = _run_quick_comparisons(quick_seeds, console)
    if not quick:
        rows += lifeguard_rows(_simulate_lifeguard_grid(seeds, console))

    _print_validation(rows, console)
    if quick:
        console.line("skipped: the rows of the Lifeguard paper")
    if out is not None:
        write_output(out, render_page(rows))
        console.line(f"page: {out}")
    console.next_steps(("lab run cascade --world sim", "simulate the cascade"))

    if unexplained_failures(rows):
        raise typer.Exit(1)


def _run_quick_comparisons(seeds: int, console: LabConsole) -> list[ValidationRow]:
    rows = []
    for title, compare in validation.QUICK_COMPARISONS.items():
        with console.step(title, VALIDATION_STEP_TIMEOUT_S) as step:
            for row in compare(range(seeds)):
                rows.append(row)
                step.set_detail(row.title)
    return rows


def _simulate_lifeguard_grid(seeds: int, console: LabConsole) -> dict[str, list[Tally]]:
    """Repeat Lifeguard's interval experiment, and return each variant's tally for each seed."""
    cells = range(len(ANOMALY_GRID))
    chunks = [cells[start : start + GRID_CELLS_PER_JOB] for start in cells[::GRID_CELLS_PER_JOB]]
    jobs = {
        (variant, seed, chunk): partial(simulate_anomalies, variant, seed, chunk)
        for variant, seed, chunk in product(LIFEGUARD_VARIANTS, range(seeds), chunks)
    }

    repeats = len(LIFEGUARD_VARIANTS) * seeds
    title = f"Lifeguard's interval experiment: {len(cells)} anomalies, {repeats} times"
    advice = "lab sim validate --quick"
    tally_by_job = run_on_all_cores(jobs, console, title, LIFEGUARD_GRID_TIMEOUT_S, advice)

    tallies: dict[str, list[Tally]] = {variant: [] for variant in LIFEGUARD_VARIANTS}
    for variant, seed in product(LIFEGUARD_VARIANTS, range(seeds)):
        whole_grid = sum((tally_by_job[variant, seed, chunk] for chunk in chunks), Tally())
        tallies[variant].append(whole_grid)
    return tallies


def _print_validation(rows: list[ValidationRow], console: LabConsole) -> None:
    failed = [row for row in rows if not row.passes]
    score = f"{len(rows) - len(failed)} of {pluralize(len(rows), 'row')}"
    console.line(f"SIMULATED, compared with published results: {score} pass.")

    notes = []
    for row in failed:
        explanation = KNOWN_DEVIATIONS.get(row.title, "NOT EXPLAINED")
        notes.append(f"{row.title}: {explanation}")
    if console.verbose:
        console.line(render_table(rows), *notes)
        return

    # The table is cut to one screen, so the failed rows come first.
    short_rows = [("target", "published", "simulated", "verdict")]
    for row in sorted(rows, key=lambda row: row.passes):
        target, published, simulated, *_, verdict = format_cells(row)
        short_rows.append((target, published, simulated, verdict))
    table = screen.table(short_rows, "  ", console.columns)

    note_lines = []
    if notes:
        wrapped = screen.wrap("\n".join(notes), hang=2, columns=console.columns)
        note_lines = screen.first_lines(wrapped, screen.LINES // 3)
    room_for_table = screen.LINES - len(note_lines) - 7
    console.line("", *screen.first_lines(table, room_for_table), "", *note_lines)
