"""Defines `lab shipper test` and `lab shipper scenarios`."""

import inspect
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.shipper_request import ShipperRequest
from lab.cli.help import LOADED_COMMANDS, help_epilog, register_command
from lab.cli.output import path_option
from lab.cli.run_commands import OpenBrowserOption, serve_and_announce_live_page
from lab.live.console import terminal
from lab.shippers.deployment import ShipperInput
from lab.shippers.scenarios.steps.table import STEPS
from lab.shippers.scenarios.table import SCENARIOS, find_scenarios
from lab.shippers.writer_pods import LAB_NAMESPACE, WriterPods, parse_pairs

EXIT_CODES = (
    "0 no line is lost, 1 lines are lost, the shipper is stuck or a limit is exceeded, 2 usage or refused, 3 verdict unknown, "
    "4 aborted or interrupted, 5 not healed"
)

shipper_app = typer.Typer(
    no_args_is_help=True,
    help="Find out when a log shipper loses lines.",
    epilog=help_epilog("lab shipper test fluent-bit --quick", "lab shipper scenarios", exits=""),
)
LOADED_COMMANDS.add_typer(shipper_app, name="shipper")
register_subcommand = partial(register_command, group=shipper_app)


def _complete_scenario(typed: str) -> list[str]:
    return [scenario.name for scenario in SCENARIOS if scenario.name.startswith(typed)]


def _scenario_option(name: str, meaning: str) -> object:
    return typer.Option(name, metavar="SCENARIO", help=f"{meaning}; can be repeated", autocompletion=_complete_scenario)


def _writer_option(kind: str) -> object:
    return typer.Option(f"--writer-{kind}", metavar="KEY=VALUE", help=f"{kind} of the pods that write lines; can be repeated")


@register_subcommand(
    "lab shipper test fluent-bit --quick",
    "lab shipper test ./chart -f values.yaml --thorough --max-memory 200Mi",
    "lab shipper test ./chart --explore 20",
    "lab shipper test ./chart --variant today.yaml --variant proposed.yaml",
    "lab shipper test helmrelease.yaml --dry-run",
    "lab shipper test fluent-bit.conf --scenario outage --scenario my-steps.yaml",
    "lab shipper test collector.yaml --accept short-lived-pods --out result",
    "lab shipper test filebeat filebeat-lossless --open",
    exits=EXIT_CODES,
    see=("lab shipper scenarios", "lab report", "lab down"),
    name="test",
)
def run_test(  # noqa: PLR0913, PLR0917  # Typer needs one parameter per option.
    inputs: Annotated[
        list[str],
        typer.Argument(
            metavar="INPUT...",
            help="a Helm chart, a HelmRelease, an Application, a helmfile, manifests (file, folder, kustomization, or - for standard "
            "input), a config file, or a stock shipper's name",
            show_default=False,
        ),
    ],
    values: Annotated[list[str] | None, typer.Option("--values", "-f", metavar="FILE", help="a chart's values; can be repeated")] = None,
    set_values: Annotated[
        list[str] | None,
        typer.Option("--set", metavar="KEY=VALUE", help="a chart's value, or else a variable of the shipper; can be repeated"),
    ] = None,
    variants: Annotated[
        list[str] | None, typer.Option("--variant", metavar="FILE", help="further values for a release of its own; repeat it to compare")
    ] = None,
    version: Annotated[str, typer.Option(help="version of a chart in a repository", show_default=False)] = "",
    namespace: Annotated[str, typer.Option("--namespace", "-n", help="namespace of the objects that name none", show_default=False)] = "",
    program: Annotated[
        str, typer.Option(help="program that reads the config, or `other` to leave the config unread", show_default=False)
    ] = "",
    destination: Annotated[
        list[str] | None, typer.Option(metavar="KIND=URL", help="server of a program whose config is unread; can be repeated")
    ] = None,
    image: Annotated[str, typer.Option(help="image to run instead of the input's own", show_default=False)] = "",
    release: Annotated[str, typer.Option(help="release to test if there are several, or a chart's release name", show_default=False)] = "",
    skip_init_containers: Annotated[
        list[str] | None, typer.Option("--skip-init-container", metavar="NAME", help="leave out this init container; can be repeated")
    ] = None,
    scenarios: Annotated[
        list[str] | None, _scenario_option("--scenario", "run only this scenario, by its name or from a file of steps")
    ] = None,
    quick: Annotated[bool, typer.Option("--quick", help="run only the control, the updates and the kill")] = False,
    thorough: Annotated[bool, typer.Option("--thorough", help="run every scenario, also those with faults in combination")] = False,
    all_nodes: Annotated[
        bool, typer.Option("--all-nodes", help="run each scenario on all nodes, for losses that depend on timing")
    ] = False,
    explore_minutes: Annotated[
        float | None, typer.Option("--explore", metavar="MINUTES", help="run random sequences of steps, and shorten one that loses lines")
    ] = None,
    seed: Annotated[int, typer.Option(metavar="NUMBER", help="decides the sequences of --explore")] = 1,
    accept: Annotated[list[str] | None, _scenario_option("--accept", "report the losses in this scenario, but do not fail")] = None,
    wait_s: Annotated[
        float | None, typer.Option("--wait", metavar="SECONDS", help="time to wait for missing lines; default: by the config's retries")
    ] = None,
    max_duplicates: Annotated[int | None, typer.Option(metavar="LINES", help="fail a scenario with more duplicates than this")] = None,
    max_memory: Annotated[str | None, typer.Option(metavar="SIZE", help="fail if the shipper needs more memory, such as 200Mi")] = None,
    max_disk: Annotated[str | None, typer.Option(metavar="SIZE", help="fail if the shipper stores more on a node, such as 1GB")] = None,
    max_burst: Annotated[
        float | None, typer.Option(metavar="MULTIPLE", help="fail if its CPU after an outage exceeds this multiple of its use at rest")
    ] = None,
    writer_namespace: Annotated[str, typer.Option(metavar="NAME", help="namespace of the pods that write lines")] = LAB_NAMESPACE,
    writer_labels: Annotated[list[str] | None, _writer_option("label")] = None,
    writer_annotations: Annotated[list[str] | None, _writer_option("annotation")] = None,
    out: Annotated[Path | None, path_option("folder of the run; default: runs/UTC-shipper-test")] = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="check the input and print the plan; needs no cluster and no registry")
    ] = False,
    open_page: OpenBrowserOption = False,
) -> None:
    """Count the lines that a deployed log shipper loses.

    The shipper may write to Kafka, Elasticsearch, OpenSearch, Loki, Splunk HEC, an OTLP endpoint, or any server that takes JSON over HTTP.
    Give it what your team has in git, unchanged: the lab supplies the servers, secrets and certificates, and blocks all other addresses.
    It starts its cluster if needed, runs pods that write numbered lines, and counts those that arrive while things go wrong. The scorecard
    says where lines were lost, whether the shipper's own metrics showed it, what the shipper costs, and what to change. The usual scenarios
    take about 10 minutes, `--quick` about 3 and `--thorough` about 18. The run's folder has report.html, junit.xml, summary.md and
    verdict.json. Ctrl-C removes everything, then stops.

    Several inputs run side by side if those that write to Kafka have different topics. The options apply to each of them.
    """
    from lab.backends.kind import shipper_test  # noqa: PLC0415  # The clients take seconds to import, and the help needs none.
    from lab.backends.shipper_plan import plan_shipper_test  # noqa: PLC0415

    console = terminal()
    shared = {"values": values or [], "set_values": set_values or [], "version": version, "namespace": namespace}
    shared |= {"release": release, "skip_init_containers": skip_init_containers or [], "destination": destination or []}
    sources = [ShipperInput.model_validate({"path": path, "program": program, "image": image, **shared}) for path in inputs]
    labels, annotations = parse_pairs("--writer-label", writer_labels or ()), parse_pairs("--writer-annotation", writer_annotations or ())
    writers = WriterPods(writer_namespace, labels, annotations)
    request = ShipperRequest(sources, scenarios or (), quick, accept or (), wait_s, max_duplicates, writers, variants or ())
    request = replace(request, thorough=thorough, all_nodes=all_nodes, explore_minutes=explore_minutes, seed=seed)
    request = replace(request, max_memory=max_memory, max_disk=max_disk, max_burst=max_burst)
    test = plan_shipper_test(request, console, dry_run=dry_run)
    if dry_run:
        return
    with serve_and_announce_live_page(console, open_page=open_page):
        _, exit_code = shipper_test.run(test, out, console, live_page=True)
    raise typer.Exit(exit_code)


@register_subcommand(
    "lab shipper scenarios",
    "lab shipper scenarios flapping > my-steps.yaml",
    "lab shipper scenarios --steps",
    see=("lab shipper test",),
    name="scenarios",
)
def list_scenarios(
    name: Annotated[
        str, typer.Argument(metavar="[SCENARIO]", help="print this one as a file", show_default=False, autocompletion=_complete_scenario)
    ] = "",
    steps: Annotated[bool, typer.Option("--steps", help="list the steps of which scenarios are made")] = False,
) -> None:
    """List the scenarios of a shipper test.

    Each is a way to lose log lines. `lab shipper test` takes their names with `--scenario` and `--accept`. To write your own, print one
    as a file, change its steps, and give the file to `--scenario`.
    """
    if name:
        scenario = find_scenarios([name])[0]
        typer.echo(replace(scenario, name=f"my-{scenario.name}").to_yaml(), nl=False)
    elif steps:
        for step in STEPS.values():
            defaults = ", ".join(f"{key}: {field.default}".removesuffix(".0") for key, field in step.model_fields.items())
            terminal().line(f"{step.name} ({defaults})", f"    {inspect.getdoc(step)}")
    else:
        width = max(len(scenario.name) for scenario in SCENARIOS)
        terminal().line(
            f"{'SCENARIO':<{width}}  SECONDS  RUNS FROM  WHAT HAPPENS",
            *(f"{one.name:<{width}}  {one.duration_s:>7.0f}  {one.selection:<9}  {one.title}." for one in SCENARIOS),
        )
