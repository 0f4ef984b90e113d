"""Defines `lab alerts`, which tests Prometheus' alerting rules on stored runs."""

from pathlib import Path
from typing import Annotated

import typer

from lab.alerts.check import OWN_RULES, check_runs
from lab.alerts.junit import junit_xml
from lab.alerts.page import PAGE_FILE, render_alerts_page
from lab.alerts.result import AlertReport
from lab.alerts.terminal import describe_report
from lab.backends.judging import JudgedRun
from lab.cli import completion
from lab.cli.help import register_command, repeatable
from lab.cli.last_run import last_run_folder
from lab.cli.output import JsonOption, OpenBrowserOption, open_in_browser, path_option, write_output
from lab.core.errors import Refused
from lab.live.console import terminal

RunsArgument = Annotated[
    list[Path] | None,
    typer.Argument(
        metavar="[RUN]...",
        help="folders of runs on containers; default: the last one in runs/",
        show_default=False,
        autocompletion=completion.complete_run_folder,
    ),
]
_RULES_HELP = f"a rule file, a PrometheusRule or a folder; default: {OWN_RULES}"
RulesOption = Annotated[list[str] | None, repeatable("--rules", "PATH", _RULES_HELP)]
JunitOption = Annotated[Path | None, path_option("also write the result to this JUnit file")]


@register_command(
    "lab alerts",
    "lab alerts runs/cascade runs/ordinary-day --rules rules/ --open",
    "lab alerts runs/cascade --rules nodes.yaml --rules kafka.yaml --junit alerts.xml",
    exits="0 an alert warned in time or no node was lost, 1 no alert warned in time, "
    "2 usage or refused, 4 failed or interrupted",
    see=("lab run", "lab export"),
    verbose=True,
)
def alerts(
    runs: RunsArgument = None,
    *,
    rules: RulesOption = None,
    junit: JunitOption = None,
    as_json: JsonOption = False,
    open_page: OpenBrowserOption = False,
) -> None:
    """Show which of your Prometheus alerts would have warned.

    Evaluates the rules on the metrics that each run has recorded. An alert has fired, is noise if
    it also fires in the steady phase, was pending, stayed quiet, or had no data. It is in time if
    it fires before the first eviction. Writes alerts.html into each run's folder. Needs no
    cluster, and downloads Prometheus once unless it is on PATH.
    """
    folders = runs or [last_run_folder([JudgedRun])]
    errors = terminal(on_stderr=True)

    report = AlertReport(runs=[])
    pages = []
    for run, result in check_runs(folders, rules or [], errors):
        report.runs.append(result)
        try:
            write_output(run.folder / PAGE_FILE, render_alerts_page(run, result))
            pages.append(run.folder / PAGE_FILE)
        except Refused as error:  # The result still stands if the folder is read-only.
            errors.error(error)

    if as_json:
        typer.echo(report.model_dump_json())
    else:
        console = terminal()
        console.line(*describe_report(report, console.columns, verbose=console.verbose))
        console.line(*(f"page: {page}" for page in pages))

    if junit:
        write_output(junit, junit_xml(report))
    if open_page:
        for page in pages:
            open_in_browser(page)
    raise typer.Exit(report.exit_code)
