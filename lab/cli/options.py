"""Declares the arguments and options that the commands for experiments and runs have in common.

Each name is an annotated type, from which Typer reads the spelling, the help and the completion.
A command uses it as the type of a parameter, as in `def show(changes: SetOption = None)`.
"""

from pathlib import Path
from typing import Annotated, Literal

import typer

from lab.cli import completion
from lab.cli.help import flag, repeatable
from lab.experiments.fixes import FIXES
from lab.sim import COMPILE_TIME_TEXT

FIX_NAMES_HELP = f"{', '.join(FIXES)}, or the folder of your kustomize component"

# What to run, and where.
ExperimentArgument = Annotated[
    str,
    typer.Argument(
        metavar="EXPERIMENT",
        help="name (see lab experiments list), path of a YAML or JSON file, "
        "or - for standard input",
        autocompletion=completion.complete_experiment,
    ),
]
SetOption = Annotated[
    list[str] | None,
    repeatable(
        "--set",
        "FIELD=VALUE",
        "change a field, such as workload.pods=40",
        completion.complete_setting,
    ),
]
WorldOption = Annotated[
    Literal["kind", "sim"],
    typer.Option(
        help="kind: containers on this machine; "
        f"sim: the simulator, which takes seconds, the first time {COMPILE_TIME_TEXT} more"
    ),
]

# The options of a study, which runs an experiment many times: a sweep or an edge search.
ArmOption = Annotated[
    list[str] | None,
    repeatable(
        "--arm", "'NAME: FIELD=VALUE ...'", "a variant: its name and its changes, none or several"
    ),
]
FixArmOption = Annotated[
    list[str] | None,
    repeatable(
        "--fix",
        "NAME",
        "a variant with this fix, compared with the unchanged experiment or the first --arm: "
        f"{FIX_NAMES_HELP}",
        completion.complete_fix,
    ),
]
StudyDryRunOption = Annotated[
    bool, flag("--dry-run", "check the arguments and print the plan; changes nothing")
]

# Which stored run to read.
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
