"""Defines `lab run`, the command behind `make cascade`.

An *experiment* is a YAML file with a workload, faults and the expected result. A *run* executes it
once, in one of two *worlds*: `kind` (containers) or `sim` (the simulator). The run leaves a folder
with its history, a report and a *verdict*, which says whether the platform held.

This file only turns the options into a `RunRequest`, and the verdict into an exit code. To follow
the run itself, continue with `lab/studies/single_run.py`.
"""

import shlex
import sys
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.judging import exit_code_of
from lab.checkers.verdict import Verdict
from lab.cli import completion
from lab.cli.context_options import CONTEXT_OPTION_GROUP, OptionalRemoteTarget, with_context_options
from lab.cli.help import VERDICT_EXIT_CODES, flag, register_command, repeatable
from lab.cli.live_page import serve_and_announce_live_page
from lab.cli.options import FIX_NAMES_HELP, ExperimentArgument, SetOption, WorldOption
from lab.cli.output import (
    OpenBrowserOption,
    open_in_browser,
    path_option,
    print_json_result,
    print_notices,
)
from lab.core.errors import Refused
from lab.experiments.runbook_files import RUNBOOKS, load_runbook, runbook_names, runbook_override
from lab.live.console import LabConsole, terminal
from lab.studies.single_run import RunRequest

OutOption = Annotated[Path | None, path_option("folder of the run; default: runs/UTC-NAME")]
SeedOption = Annotated[
    int | None, typer.Option(min=0, help="random seed instead of the experiment's")
]
RepeatOption = Annotated[
    int, typer.Option(min=1, max=1000, help="number of simulated runs, with consecutive seeds")
]
DryRunOption = Annotated[
    bool,
    flag(
        "--dry-run",
        "print what the run would do and undo, and when; needs no cluster and changes nothing",
    ),
]
JsonLinesOption = Annotated[
    bool,
    flag(
        "--json",
        "print only the result, one line of JSON per run; everything else goes to standard error",
    ),
]
FixOption = Annotated[
    list[str] | None,
    repeatable(
        "--fix",
        "NAME",
        "apply a fix, expect that the platform holds and the backlog of logs stops growing, "
        f"and compare with a run without it: {FIX_NAMES_HELP}",
        completion.complete_fix,
    ),
]
RunbookOption = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        help="actions to take during the run: "
        f"a runbook file, one of {', '.join(RUNBOOKS)}, or a single action",
        autocompletion=runbook_names,
    ),
]
HoldOption = Annotated[
    bool, flag("--hold", "keep the incident going while you act with lab act, until lab act end")
]
StopEarlyOption = Annotated[
    bool,
    flag(
        "--stop-early",
        "end a minute after the last expected link, once link 10 is decided; with --fix, "
        "once the run has outlasted the one without it and has been calm for a minute",
    ),
]


@register_command(
    "lab run cascade",
    "lab run cascade --stop-early --open",
    "lab run cascade --fix broker-quota --stop-early",
    "lab run baseline --out calm",
    "lab run cascade --set workload.pods=50 --set faults.0.heal_at_s=30",
    "lab run log-loss",
    "lab run ./mine.yaml",
    "lab run rehearsal --hold",
    "lab run rehearsal --runbook shed-and-add-cpu",
    "lab run cascade --dry-run",
    "lab run cascade --world sim --repeat 10",
    "lab run cascade --json > result.json",
    "lab run cascade --context staging",
    exits=f"{VERDICT_EXIT_CODES}, 4 aborted or interrupted, 5 not healed",
    see=("lab experiments", "lab shipper test", "lab watch", "lab why", "lab sweep", "lab heal"),
    verbose=True,
    option_groups={
        "What to run": "--set --fix --world --seed --repeat --stop-early",
        "An operator's actions": "--runbook --hold",
        "Output": "--out --dry-run --json --open --verbose",
        **CONTEXT_OPTION_GROUP,
    },
)
@with_context_options
def run(  # noqa: PLR0913, PLR0917  # Typer needs one parameter per option.
    experiment: ExperimentArgument,
    out: OutOption = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    seed: SeedOption = None,
    repeat: RepeatOption = 1,
    dry_run: DryRunOption = False,
    as_json: JsonLinesOption = False,
    open_page: OpenBrowserOption = False,
    *,
    fixes: FixOption = None,
    runbook: RunbookOption = None,
    hold: HoldOption = False,
    stop_early: StopEarlyOption = False,
    target: OptionalRemoteTarget,
) -> None:
    """Run an experiment, judge it, and write its report.

    Uses the lab's cluster, and starts it if needed. Phases: steady, outage, flood, observation. The
    first line has the address of a live page, and a terminal shows the run too (keys:
    `lab watch --help`). The run's folder has experiment.json, history.jsonl, the users' requests,
    verdict.json and report.html. Ctrl-C heals all faults, then stops. `--world sim` simulates the
    run without containers. With `--context` the lab checks that cluster, shows its plan, runs
    there, and leaves again, unless `lab up` has put it there.

    `cascade` reproduces the collapse. Its steps are the links, from 0 (Kafka is away) to 10 (the
    failure outlasts its cause), and a link fires when its measurement passes a threshold.
    `log-loss` counts the lines that the stock log shippers lose in one long outage, and does not
    fail on a loss; for a verdict on your own shipper, use `lab shipper test`.
    """
    overrides = _collect_overrides(changes or [], runbook, seed, hold=hold, stop_early=stop_early)
    _refuse_conflicting_options(world, repeat, dry_run=dry_run)
    request = RunRequest.load(experiment, overrides, fixes or (), world, target)
    print_notices(request.experiment)

    # With --json, standard output is reserved for the result.
    console = terminal(on_stderr=as_json)
    if dry_run:
        request.print_plan(out, console)
        return

    if world == "sim":
        verdict_by_folder = _run_in_simulator(request, out, console, repeat, open_page=open_page)
    else:
        verdict_by_folder = _run_on_containers(request, out, console, open_page=open_page)

    if as_json:
        for folder, verdict in verdict_by_folder.items():
            print_json_result(folder, verdict)
    raise typer.Exit(exit_code_of(*verdict_by_folder.values()))


def _collect_overrides(
    changes: list[str], runbook: str | None, seed: int | None, *, hold: bool, stop_early: bool
) -> list[str]:
    """Return every option that changes the experiment as `FIELD=VALUE`, the form of `--set`.

    For example, `--seed 7 --hold` becomes `["seed=7", "hold=true"]`. Later entries override earlier
    ones, so `--set` can change a step of the runbook.
    """
    overrides = []
    if runbook is not None:
        overrides.append(runbook_override(load_runbook(runbook)))
    overrides += changes
    if seed is not None:
        overrides.append(f"seed={seed}")
    if hold:
        overrides.append("hold=true")
    if stop_early:
        overrides.append("stop_early=true")
    return overrides


def _refuse_conflicting_options(world: str, repeat: int, *, dry_run: bool) -> None:
    if world == "sim" and dry_run:
        advice = "remove --dry-run or --world sim"
        raise Refused("do a dry run of a simulated run", "it executes no commands", advice)
    if world == "kind" and repeat > 1:
        cause = "--repeat only works with --world sim"
        raise Refused("repeat a run on containers", cause, "add --world sim")


def _run_on_containers(
    request: RunRequest, out: Path | None, console: LabConsole, *, open_page: bool
) -> dict[Path, Verdict]:
    """Execute one run while its live page is served, and return its verdict by its folder."""
    # The history of a run on containers records the command as the user typed it.
    request = replace(request, command=shlex.join(["lab", *sys.argv[1:]]))

    with serve_and_announce_live_page(console, open_page=open_page):
        console.text("Locust will send the users' requests.")
        if request.experiment.hold:
            console.text(
                "This run is held. In another terminal: "
                "lab act ACTION, lab act --open for buttons, lab act end"
            )
        judged_run = request.execute(out, console)
    return {judged_run.folder: judged_run.verdict}


def _run_in_simulator(
    request: RunRequest, out: Path | None, console: LabConsole, repeat: int, *, open_page: bool
) -> dict[Path, Verdict]:
    """Simulate `repeat` runs, and return the verdict of each by its folder."""
    if repeat > 1:
        verdict_by_folder = request.simulate_seeds(out, console, repeat)
    else:
        judged_run = request.execute(out, console)
        verdict_by_folder = {judged_run.folder: judged_run.verdict}

    # A simulated run has no live page, so --open shows the finished report.
    if open_page:
        first_folder = next(iter(verdict_by_folder))
        open_in_browser(first_folder / "report.html")
    return verdict_by_folder
