"""Defines `lab compare-runbooks`, which is the older name of `lab sweep --runbook`.

A *runbook* is a list of actions that an operator takes during an incident. Both commands run
`compare_runbooks`, and `lab.studies.runbooks` does the work.
"""

from pathlib import Path
from typing import Annotated

import typer

from lab.backends.judging import UNKNOWN_VERDICT_EXIT_CODE
from lab.cli.help import SWEEP_EXIT_CODES, register_command
from lab.cli.options import SetOption, StudyDryRunOption
from lab.cli.output import OpenBrowserOption, open_in_browser, path_option
from lab.experiments.runbook_files import RUNBOOKS, runbook_names
from lab.live.console import terminal
from lab.studies.runbooks import PAGE_FILE, plan_comparison

RunbooksArgument = Annotated[
    list[str],
    typer.Argument(
        metavar="RUNBOOK...",
        help=f"a runbook file; one of {', '.join(RUNBOOKS)}; "
        "an action, taken alone a minute after the first eviction; "
        "or the folder of a stored run, which is not run again",
        show_default=False,
        autocompletion=runbook_names,
    ),
]
OutOption = Annotated[
    Path,
    path_option("folder of the comparison; the same command with the same folder continues it"),
]
ExperimentOption = Annotated[
    str,
    typer.Option(metavar="NAME", help="the experiment that causes the incident, by name or path"),
]


@register_command(
    "lab compare-runbooks shed-and-add-cpu --out ways-out",
    "lab compare-runbooks add-app-cpu shed-queries ./mine.yaml --repeat 3 --out ways-out",
    "lab compare-runbooks runs/by-hand ways-out/01-do-nothing --out mine",
    exits=SWEEP_EXIT_CODES,
    see=("lab run", "lab act", "lab sweep"),
    name="compare-runbooks",
    verbose=True,
)
def compare_runbooks(
    runbooks: RunbooksArgument,
    out: OutOption,
    *,
    experiment: ExperimentOption = "rehearsal",
    changes: SetOption = None,
    repeat: Annotated[int, typer.Option(min=1, max=100, help="runs of each runbook")] = 1,
    dry_run: StudyDryRunOption = False,
    open_page: OpenBrowserOption = False,
) -> None:
    """Compare runbooks by the time until the platform recovers.

    Runs the experiment on containers with each runbook, in alternating order. The control does
    nothing at the time of the first runbook's first action; it is added unless you name one. Writes
    recovery.html, with all recoveries on one time axis, and recovery.md. A run whose verdict is
    unknown does not count and is repeated. Ctrl-C undoes all faults and actions, then stops.
    """
    comparison = plan_comparison(runbooks, experiment, changes or [], out)
    console = terminal()
    if dry_run:
        comparison.print_plan(repeat, console)
        return

    unknown_runs = comparison.run(repeat, console)
    if open_page:
        open_in_browser(out / PAGE_FILE)
    if unknown_runs:
        raise typer.Exit(UNKNOWN_VERDICT_EXIT_CODE)
