"""Treats the caps, weights, pinning and priority of a run like faults: their undo is on disk first, and any process can carry it out."""

from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import Aborted
from lab.core.ledger import Entry, Ledger
from lab.core.nodes import CPU_PRIORITY
from lab.core.paths import FAULT_LEDGER_FILE
from lab.experiments.experiment import Experiment
from lab.platform import priority
from lab.platform.cluster import ManagedCluster
from lab.runner.heal import CPU_LIMITS, HealFailure, close_ledger_entry, heal_entry, not_healed_error
from lab.runner.timeline import timeline_end_s

MARGIN_S = 3600.0
"""A run that is alive keeps its limits this much longer than its phases, which covers the sizing, the healing and the count of lines."""


def store_undo(cluster: ManagedCluster, experiment: Experiment) -> None:
    """Write the undo to the ledger and to the node agent. Call this before the first limit is set.

    Raises:
        LabError: it is not on disk, so no limit may be set.
    """
    after_s = 3 * experiment.steady_s + timeline_end_s(experiment) + 2 * experiment.workload.late_lines_s + MARGIN_S
    _open_ledger_entry(cluster, CPU_LIMITS, after_s)
    commands: list[dict[str, Any]] = []
    cluster.reset_cgroups(cluster.nodes.recording_copy(commands))
    cluster.nodes.register_undo(CPU_LIMITS, commands, after_s)


def raise_priority(cluster: ManagedCluster, *, is_capped: bool = False) -> priority.Priority:
    """Write the undo to the ledger, and put the lab before other work until `remove`, if `priority.is_needed`.

    Raises:
        LabError: the undo is not on disk, so nothing was changed.
    """
    if not priority.is_needed(cluster, is_capped=is_capped):
        return priority.Priority(cluster.nodes.priority_weight(), includes_runner=False)
    _open_ledger_entry(cluster, CPU_PRIORITY, priority.DURATION_S_MAX)
    return priority.raise_priority(cluster.nodes)


def remove(cluster: Cluster, ledger: Ledger) -> None:
    """Remove the run's limits and then its priority, if it has any, and confirm that.

    Raises:
        NotHealed: a removal is not confirmed; the ledger keeps that entry.
    """
    entries = [entry for entry in reversed(ledger.open_entries()) if entry.fault in (CPU_LIMITS, CPU_PRIORITY)]
    failed = [HealFailure(entry, why) for entry in entries if (why := heal_entry(entry, cluster) or close_ledger_entry(ledger, entry))]
    if failed:
        raise not_healed_error(failed)


def _open_ledger_entry(cluster: ManagedCluster, name: str, after_s: float) -> None:
    try:
        Ledger(cluster.state / FAULT_LEDGER_FILE.name).open(Entry(name, name, {}, cluster.clock.now_s() + after_s))
    except OSError as error:
        raise Aborted(f"write the ledger before {name}", f"{error.strerror or error}; nothing was set", "free disk space") from error
