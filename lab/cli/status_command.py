"""Implements `lab status`. It imports only the container engine's client, so that it starts quickly."""

from dataclasses import asdict
from typing import Annotated

import typer

from lab.cli.context_options import ContextOption, KubeconfigOption, resolve_context_options
from lab.cli.help import register_command
from lab.clusters.kind import engine, leftovers
from lab.clusters.kind.cluster import open_all
from lab.core import paths
from lab.live.console import terminal
from lab.runner.lock import is_held


@register_command("lab status", "lab status --json", "lab status --context staging", see=("lab heal", "lab down"))
def status(
    as_json: Annotated[bool, typer.Option("--json", help="print JSON")] = False,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
) -> None:
    """Show what the lab has on this machine.

    Lists clusters, active faults and leftovers of earlier runs. Changes nothing. `--context` shows an existing cluster instead.
    """
    if resolved := resolve_context_options(context, kubeconfig):
        from lab.backends.existing import remote  # noqa: PLC0415

        present = remote.status(resolved, terminal(on_stderr=as_json))
    else:
        present = leftovers.read_status(open_all() if engine.find_running_engine() else [], is_held(paths.LOCK))
    console = terminal()
    if as_json:
        console.rich.print_json(data=asdict(present))
        return
    for name, items in asdict(present).items():
        console.text(f"{name.replace('_', ' '):<13}{', '.join(items) or 'none'}")
