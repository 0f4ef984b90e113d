"""Defines `lab run`, `lab judge` and `lab report`."""

import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Literal

import typer

from lab.backends.judging import exit_code_of
from lab.cli import completion
from lab.cli.context_options import CONTEXT_OPTION_GROUP, OptionalRemoteTarget, with_context_options
from lab.cli.experiment_commands import ExperimentArgument, SetOption, print_notices
from lab.cli.help import VERDICT_EXIT_CODES, register_command
from lab.cli.last_run import last_run_folder
from lab.cli.output import path_option, print_json_result
from lab.core.errors import Refused
from lab.experiments.fixes import FIXES
from lab.experiments.runbook_files import RUNBOOKS, load_runbook, runbook_names, runbook_override
from lab.live.console import LabConsole, terminal
from lab.live.monitor import serve_live_page
from lab.results.table import KINDS, open_result
from lab.sim import COMPILE_TIME_TEXT
from lab.studies.single_run import RunRequest

RunFolderArgument = Annotated[
    Path,
    typer.Argument(
        metavar="RUN",
        help="folder of a run, such as runs/20260101T120000Z-cascade",
        show_default=False,
        autocompletion=completion.complete_run_folder,
    ),
]
LastRunArgument = Annotated[
    Path | None,
    typer.Argument(
        metavar="[RUN]",
        help="folder of a run; default: the last one in runs/",
        show_default=False,
        autocompletion=completion.complete_run_folder,
    ),
]
ArmOption = Annotated[
    list[str] | None,
    typer.Option("--arm", metavar="'NAME: FIELD=VALUE ...'", help="a variant: its name and its changes, none or several; can be repeated"),
]
FIX_NAMES_HELP = f"{', '.join(FIXES)}, or the folder of your kustomize component"
FixArmOption = Annotated[
    list[str] | None,
    typer.Option(
        "--fix",
        metavar="NAME",
        help=f"a variant with this fix, compared with the unchanged experiment or the first --arm: {FIX_NAMES_HELP}; can be repeated",
        autocompletion=completion.complete_fix,
    ),
]
FixOption = Annotated[
    list[str] | None,
    typer.Option(
        "--fix",
        metavar="NAME",
        help="apply a fix, expect that the platform holds and the backlog of logs stops growing, and compare with a run without it: "
        f"{FIX_NAMES_HELP}; can be repeated",
        autocompletion=completion.complete_fix,
    ),
]
RunbookOption = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        help=f"actions to take during the run: a runbook file, one of {', '.join(RUNBOOKS)}, or a single action",
        autocompletion=runbook_names,
    ),
]
DryRunOption = Annotated[
    bool, typer.Option("--dry-run", help="print what the run would do and undo, and when; needs no cluster and changes nothing")
]
OpenBrowserOption = Annotated[bool, typer.Option("--open", help="open the page in the browser")]
WorldOption = Annotated[
    Literal["kind", "sim"],
    typer.Option(
        help=f"kind: containers on this machine; sim: the simulator, which takes seconds, the first time {COMPILE_TIME_TEXT} more"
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
    out: Annotated[Path | None, path_option("folder of the run; default: runs/UTC-NAME")] = None,
    changes: SetOption = None,
    world: WorldOption = "kind",
    seed: Annotated[int | None, typer.Option(min=0, help="random seed instead of the experiment's")] = None,
    repeat: Annotated[int, typer.Option(min=1, max=1000, help="number of simulated runs, with consecutive seeds")] = 1,
    dry_run: DryRunOption = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="print only the result, one line of JSON per run; everything else goes to standard error")
    ] = False,
    open_page: OpenBrowserOption = False,
    *,
    fixes: FixOption = None,
    runbook: RunbookOption = None,
    hold: Annotated[bool, typer.Option("--hold", help="keep the incident going while you act with lab act, until lab act end")] = False,
    stop_early: Annotated[
        bool,
        typer.Option(
            "--stop-early",
            help="end a minute after the last expected link, once link 10 is decided; with --fix, once the run "
            "has outlasted the one without it and has been calm for a minute",
        ),
    ] = False,
    target: OptionalRemoteTarget,
) -> None:
    """Run an experiment, judge it, and write its report.

    Uses the lab's cluster, and starts it if needed. Phases: steady, outage, flood, observation. The first line has the address of a live
    page, and a terminal shows the run too (keys: `lab watch --help`). The run's folder has experiment.json, history.jsonl, the users'
    requests, verdict.json and report.html. Ctrl-C heals all faults, then stops.
    `--world sim` simulates the run without containers. With `--context` the lab checks that cluster, shows its plan, runs there, and
    leaves again, unless `lab up` has put it there.

    `cascade` reproduces the collapse. Its steps are the links, from 0 (Kafka is away) to 10 (the failure outlasts its cause), and a link
    fires when its measurement passes a threshold. `log-loss` counts the lines that the stock log shippers lose in one long outage, and
    does not fail on a loss; for a verdict on your own shipper, use `lab shipper test`.
    """
    changes = [*(changes or []), *([f"seed={seed}"] if seed is not None else [])]
    changes = [*([] if runbook is None else [runbook_override(load_runbook(runbook))]), *changes]
    changes += [f"{field}=true" for field, is_set in (("hold", hold), ("stop_early", stop_early)) if is_set]
    _refuse_conflicting_options(world, repeat, dry_run=dry_run)
    request = RunRequest.load(experiment, changes, fixes or (), world, target)
    print_notices(request.experiment)
    console = terminal(on_stderr=as_json)
    if dry_run:
        request.print_plan(out, console)
        return
    if world == "kind":
        request = replace(request, command=shlex.join(["lab", *sys.argv[1:]]))
    if repeat > 1:
        verdicts = request.simulate_seeds(out, console, repeat)
    else:
        with serve_and_announce_live_page(console, open_page=open_page) if world == "kind" else nullcontext():
            if world == "kind":
                console.text("Locust will send the users' requests.")
            if request.experiment.hold:
                console.text("This run is held. In another terminal: lab act ACTION, lab act --open for buttons, lab act end")
            done = request.execute(out, console)
        verdicts = {done.folder: done.verdict}
    if open_page and world == "sim":
        typer.launch((next(iter(verdicts)) / "report.html").absolute().as_uri())
    if as_json:
        for folder, verdict in verdicts.items():
            print_json_result(folder, verdict)
    raise typer.Exit(exit_code_of(*verdicts.values()))


@register_command("lab judge runs/20260101T120000Z-cascade", exits=VERDICT_EXIT_CODES, see=("lab why", "lab report"), verbose=True)
def judge(run: LastRunArgument = None) -> None:
    """Judge a stored run again and write verdict.json.

    Only uses its history, so the verdict is the same on any machine. For a shipper test it prints the scorecard and writes all its files.
    For the folder of a shipper fix it prints the stored result, and exits as that command did.
    """
    raise typer.Exit(open_result(run or last_run_folder(KINDS)).finish(terminal()))


@register_command(
    "lab report --open", "lab report runs/20260101T120000Z-cascade", see=("lab serve", "lab diff", "lab export"), verbose=True
)
def report(run: LastRunArgument = None, open_page: OpenBrowserOption = False) -> None:
    """Show the result of a stored run, and write its report.

    Takes the folder of a run, a shipper test or a shipper fix, and judges it again. The page is a single file and works offline.
    Standard output has only the page's path, unless `--verbose` is given. `lab judge` exits with the verdict's code instead of 0.
    """
    result, console = open_result(run or last_run_folder(KINDS)), terminal()
    result.write_files()
    result.print_result(console if console.verbose else terminal(on_stderr=True))
    console.line(str(result.report))
    if open_page:
        typer.launch(result.report.absolute().as_uri())


@contextmanager
def serve_and_announce_live_page(console: LabConsole, *, open_page: bool) -> Iterator[None]:
    """Serve the live page while the block runs, and print its address."""
    with serve_live_page() as address:
        console.line(f"watch it in the browser: {address}" if address else "no port is free for the live page; the run goes on without it")
        if address and open_page:
            typer.launch(address)
        yield


def _refuse_conflicting_options(world: str, repeat: int, *, dry_run: bool) -> None:
    if world == "sim" and dry_run:
        raise Refused("do a dry run of a simulated run", "it executes no commands", "remove --dry-run or --world sim")
    if world == "kind" and repeat > 1:
        raise Refused("repeat a run on containers", "--repeat only works with --world sim", "add --world sim")
