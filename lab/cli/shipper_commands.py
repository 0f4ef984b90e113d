"""Defines the group `lab shipper`, and its commands `test` and `scenarios`.

A *shipper* is the program that sends the pods' logs to a destination. A shipper test deploys it,
runs *scenarios* in which lines can be lost, and counts the lines that arrive; `lab.shippers` does
that work. `shipper_fix_command.py` defines the third command of the group.
"""

import inspect
import sys
from dataclasses import replace
from functools import partial
from typing import Annotated

import typer

from lab.cli import shipper_fix_command
from lab.cli import shipper_options as options
from lab.cli.help import LOADED_COMMANDS, flag, help_epilog, register_command
from lab.cli.live_page import serve_and_announce_live_page
from lab.cli.output import OpenBrowserOption, print_json_result
from lab.core import screen
from lab.core.formatting import unwrap
from lab.live.console import LabConsole, terminal
from lab.shippers.scenarios.steps.table import STEPS
from lab.shippers.scenarios.table import SCENARIOS, find_scenarios
from lab.shippers.scorecard.stored import judge_folder

OPTION_GROUPS = {
    "Your input": "--values --set --variant --version --namespace --release --program "
    "--destination --image --skip-init-container",
    "The patch": "--allow --empty-dir --from --write --rate",
    "Scenarios": "--scenario --quick --thorough --all-nodes --explore --seed --wait",
    "When it fails": "--accept --max-duplicates --max-memory --max-disk --max-burst",
    "The pods that write lines": "--writer-namespace --writer-namespace-label --writer-label "
    "--writer-annotation",
    "Output": "--out --dry-run --json --open --verbose",
}
"""`test` and `fix` share these headings. The help of each shows only the options that it has."""

ScenarioArgument = Annotated[
    str,
    typer.Argument(
        metavar="[SCENARIO]",
        help="print this one as a file",
        show_default=False,
        autocompletion=options.complete_scenario,
    ),
]
StepsOption = Annotated[bool, flag("--steps", "list the steps of which scenarios are made")]

shipper_app = typer.Typer(
    no_args_is_help=True,
    help="Find out when a log shipper loses lines, and fix it.",
    epilog=help_epilog("lab shipper test fluent-bit --quick", "lab shipper scenarios", exits=""),
)
LOADED_COMMANDS.add_typer(shipper_app, name="shipper")
register_subcommand = partial(register_command, group=shipper_app)


@register_subcommand(
    "lab shipper test fluent-bit --quick",
    "lab shipper test ./chart -f values.yaml --thorough --max-memory 200Mi",
    "lab shipper test ./chart --explore 20",
    "lab shipper test ./chart --variant today.yaml --variant proposed.yaml",
    "lab shipper test helmrelease.yaml --dry-run",
    "lab shipper test fluent-bit.conf --scenario outage --scenario my-steps.yaml",
    "lab shipper test collector.yaml --accept short-lived-pods --out result",
    "lab shipper test filebeat filebeat-lossless --open",
    exits="0 no line is lost, 1 lines are lost, the shipper is stuck or a limit is exceeded, "
    "2 usage or refused, 3 verdict unknown, 4 aborted or interrupted, 5 not healed",
    see=("lab shipper fix", "lab shipper scenarios", "lab report", "lab down"),
    name="test",
    verbose=True,
    option_groups=OPTION_GROUPS,
)
@options.with_shared_options
def run_test(  # noqa: PLR0913, PLR0917  # Typer needs one parameter per option.
    inputs: options.Inputs,
    shared: options.SharedOptions,
    variants: options.Variants = None,
    destination: options.Destination = None,
    all_nodes: options.AllNodes = False,
    explore_minutes: options.ExploreMinutes = None,
    seed: options.Seed = 1,
    out: options.Out = None,
    dry_run: options.DryRun = False,
    open_page: OpenBrowserOption = False,
    as_json: options.Json = False,
) -> None:
    """Count the lines that a deployed log shipper loses.

    The shipper may write to Kafka, Elasticsearch, OpenSearch, Loki, Splunk HEC, an OTLP endpoint,
    or any server that takes JSON over HTTP. Give it what your team has in git, unchanged: the lab
    supplies the servers, secrets and certificates, and blocks all other addresses. It starts its
    cluster if needed, runs pods that write numbered lines, and counts those that arrive while
    things go wrong. The scorecard says where lines were lost, whether the shipper's own metrics
    showed it, what the shipper costs, and what to change. The usual scenarios take about 8 minutes,
    `--quick` about 2 and `--thorough` at least 15, and longer if the shipper pauses long between
    retries. The run's folder has report.html, junit.xml, summary.md and verdict.json. Ctrl-C
    removes everything, then stops.

    Several inputs run side by side if those that write to Kafka have different topics. The options
    apply to each of them.
    """
    # The clients take seconds to import, and the help needs none of them.
    from lab.shippers.planning.plan import plan_shipper_test  # noqa: PLC0415
    from lab.shippers.run import on_kind  # noqa: PLC0415

    request = replace(
        shared.to_request(inputs, destination or ()),
        variants=variants or (),
        all_nodes=all_nodes,
        explore_minutes=explore_minutes,
        seed=seed,
    )
    console = terminal(on_stderr=as_json)
    planned_test = plan_shipper_test(request, console, dry_run=dry_run)
    if dry_run:
        return

    with serve_and_announce_live_page(console, open_page=open_page):
        folder, exit_code = on_kind.run(planned_test, out, console, live_page=True)
    if as_json:
        print_json_result(folder, judge_folder(folder).scorecard)
    raise typer.Exit(exit_code)


# The help lists the commands in the order in which they are registered.
register_subcommand(
    *shipper_fix_command.EXAMPLES,
    exits=shipper_fix_command.EXIT_CODES,
    see=("lab shipper test",),
    name="fix",
    verbose=True,
    option_groups=OPTION_GROUPS,
)(shipper_fix_command.fix_shipper)


@register_subcommand(
    "lab shipper scenarios",
    "lab shipper scenarios flapping > my-steps.yaml",
    "lab shipper scenarios --steps",
    see=("lab shipper test",),
    name="scenarios",
    verbose=True,
)
def list_scenarios(name: ScenarioArgument = "", steps: StepsOption = False) -> None:
    """List the scenarios of a shipper test.

    Each is a way to lose log lines. `lab shipper test` takes their names with `--scenario` and
    `--accept`. To write your own, print one as a file, change its steps, and give the file to
    `--scenario`.
    """
    if name:
        scenario = find_scenarios([name])[0]
        template = replace(scenario, name=f"my-{scenario.name}")
        typer.echo(template.to_yaml(), nl=False)
    elif steps:
        _print_steps(terminal())
    else:
        _print_scenarios(terminal())


def _print_steps(console: LabConsole) -> None:
    """Print each kind of step with the defaults of its fields, and what it does."""
    for step in STEPS.values():
        fields = step.model_fields.items()
        defaults = [f"{name}: {field.default}".removesuffix(".0") for name, field in fields]
        heading = f"{step.name} ({', '.join(defaults)})"
        description = unwrap(inspect.getdoc(step))
        if console.verbose:
            console.text(heading, f"    {description}", hang=0)
        else:
            console.line(screen.shorten(f"{heading}: {description}", console.columns))

    command = "lab shipper scenarios flapping > my-steps.yaml"
    console.next_steps((command, "start your own scenario from a built-in one"))


def _print_scenarios(console: LabConsole) -> None:
    rows = [("SCENARIO", "SECONDS", "RUNS FROM", "WHAT HAPPENS")]
    for scenario in SCENARIOS:
        seconds = f"{scenario.duration_s:>7.0f}"
        rows.append((scenario.name, seconds, scenario.tier, f"{scenario.title}."))

    # Each scenario keeps one line, so long rows are cut instead of wrapped.
    lines = screen.table(rows, "", sys.maxsize)
    if not console.verbose:
        lines = [screen.shorten(line, console.columns) for line in lines]
    console.line(*lines)
    console.next_steps(("lab shipper test fluent-bit --scenario outage", "run one of them"))
