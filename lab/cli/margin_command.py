"""Defines `lab margin`, which shows how close the nodes of an existing cluster are to starving."""

from contextlib import closing
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.adapters.kubeconfig import resolve_context
from lab.adapters.kubectl_proxy import KubectlProxy
from lab.cli.context_options import ContextOption, KubeconfigOption
from lab.cli.help import register_command
from lab.cli.output import JsonOption
from lab.core.errors import Aborted
from lab.live.console import terminal
from lab.margin.survey import survey_cluster
from lab.margin.terminal import describe_survey

SelectorOption = Annotated[
    str | None,
    typer.Option("--selector", metavar="LABELS", help="only the nodes with these labels"),
]


@register_command(
    "lab margin --context production",
    "lab margin --context production --selector kubernetes.io/os=linux --json",
    exits="0 every margin is high enough, 1 a margin is too low, 2 usage or refused, "
    "3 something is unknown, 4 failed or interrupted",
    see=("lab shipper test", "lab run"),
    name="margin",
)
def margin_command(
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
    selector: SelectorOption = None,
    as_json: JsonOption = False,
) -> None:
    """Show which nodes of your cluster a burst could starve.

    The margin is the CPU that the slice of kubelet and runtime keeps when the pods want all of it,
    divided by what it uses now. It should be at least 2. A kubelet's answers give a range, and the
    reports of the DaemonSet in manifests/margin give the exact margin. Also names the log shippers
    without a CPU limit, and counts the Consul agents inside pods. Only reads. Needs kubectl, and
    the role in manifests/margin/role.yaml, or with reports those in report-role.yaml.
    """
    progress = terminal(on_stderr=True)
    try:
        kube_context = resolve_context(context, kubeconfig)
        with closing(KubectlProxy.shared(kube_context)) as proxy:
            survey = survey_cluster(proxy, selector, SystemClock(), progress, kube_context.options)
    except KeyboardInterrupt as interrupt:
        cause = "it was interrupted, and has changed nothing"
        raise Aborted("finish the command", cause) from interrupt

    if as_json:
        typer.echo(survey.model_dump_json())
    else:
        terminal().text(*describe_survey(survey), hang=9)
    raise typer.Exit(survey.exit_code)
