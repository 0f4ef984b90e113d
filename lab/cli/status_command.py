"""Defines `lab status`, which shows the lab's clusters, active faults and leftovers.

The command should start quickly, so this module imports a back end only for `--context`.
"""

from contextlib import closing
from dataclasses import asdict, fields, replace
from typing import Annotated

from lab.cli.context_options import ContextOption, KubeconfigOption, resolve_context_options
from lab.cli.help import flag, register_command
from lab.clusters.kind import engine, leftovers
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths
from lab.live.console import terminal
from lab.platform.health import ClusterHealth, read_health_quickly
from lab.runner.lock import is_held

LABEL_COLUMNS = 13


@register_command(
    "lab status", "lab status --json", "lab status --context staging", see=("lab heal", "lab down")
)
def status(
    as_json: Annotated[bool, flag("--json", "print JSON")] = False,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
) -> None:
    """Show what the lab has on this machine.

    Lists clusters, active faults and leftovers of earlier runs, and counts the Ready nodes and the
    app's running pods. Changes nothing. `--context` shows an existing cluster instead.
    """
    kube_context = resolve_context_options(context, kubeconfig)
    if kube_context:
        from lab.backends.existing import remote  # noqa: PLC0415

        inventory = remote.status(kube_context, terminal(on_stderr=as_json))
    else:
        inventory = _read_local_inventory()

    if as_json:
        _print_as_json(inventory)
    else:
        _print_as_table(inventory)


def _read_local_inventory() -> leftovers.LabInventory:
    clusters = open_clusters() if engine.find_running_engine() else []
    inventory = leftovers.read_status(clusters, is_held(paths.LOCK))
    if not inventory.clusters:
        return inventory

    health = read_health_quickly(lambda: closing(clusters[0].kube()))
    return replace(inventory, health=health)


def _print_as_json(inventory: leftovers.LabInventory) -> None:
    """Print the inventory. If the counts of nodes and pods are unknown, they are null."""
    if isinstance(inventory.health, ClusterHealth):
        counts = asdict(inventory.health)
    else:
        counts = dict.fromkeys(field.name for field in fields(ClusterHealth))

    lists = {
        "clusters": inventory.clusters,
        "open_faults": inventory.open_faults,
        "leftovers": inventory.leftovers,
    }
    terminal().rich.print_json(data=lists | counts)


def _print_as_table(inventory: leftovers.LabInventory) -> None:
    rows = {
        "clusters": ", ".join(inventory.clusters) or "none",
        "open faults": ", ".join(inventory.open_faults) or "none",
        "leftovers": ", ".join(inventory.leftovers) or "none",
    }

    # In place of the counts, `health` can be the reason why they could not be read.
    health = inventory.health
    if isinstance(health, ClusterHealth):
        rows["nodes"] = health.describe_nodes()
        rows["pods"] = health.describe_pods()
    elif health:
        rows["nodes, pods"] = f"unknown: {health}"

    terminal().text(*(label.ljust(LABEL_COLUMNS) + text for label, text in rows.items()))
