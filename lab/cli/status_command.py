"""Implements `lab status`. It imports none of the back ends, so that it starts quickly."""

from contextlib import closing
from dataclasses import asdict, fields, replace
from typing import Annotated

import typer

from lab.cli.context_options import ContextOption, KubeconfigOption, resolve_context_options
from lab.cli.help import register_command
from lab.clusters.kind import engine, leftovers
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.live.console import terminal
from lab.platform.health import Health, read_health_quickly
from lab.runner.lock import is_held


@register_command("lab status", "lab status --json", "lab status --context staging", see=("lab heal", "lab down"))
def status(
    as_json: Annotated[bool, typer.Option("--json", help="print JSON")] = False,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
) -> None:
    """Show what the lab has on this machine.

    Lists clusters, active faults and leftovers of earlier runs, and counts the Ready nodes and the app's running pods. Changes nothing.
    `--context` shows an existing cluster instead.
    """
    if resolved := resolve_context_options(context, kubeconfig):
        from lab.backends.existing import remote  # noqa: PLC0415

        present = remote.status(resolved, terminal(on_stderr=as_json))
    else:
        clusters = open_clusters() if engine.find_running_engine() else []
        present = leftovers.read_status(clusters, is_held(paths.LOCK))
        if present.clusters:
            present = replace(present, health=read_health_quickly(lambda: closing(clusters[0].kube())))
    console, health = terminal(), present.health
    lists = {"clusters": present.clusters, "open_faults": present.open_faults, "leftovers": present.leftovers}
    if as_json:
        counts = asdict(health) if isinstance(health, Health) else dict.fromkeys(field.name for field in fields(Health))
        console.rich.print_json(data=lists | counts)
        return
    rows = {name.replace("_", " "): ", ".join(items) or "none" for name, items in lists.items()}
    if isinstance(health, Health):
        rows |= {"nodes": health.describe_nodes(), "pods": health.describe_pods()}
    elif health:
        rows["nodes, pods"] = f"unknown: {health}"
    console.text(*(f"{name:<13}{text}" for name, text in rows.items()))
