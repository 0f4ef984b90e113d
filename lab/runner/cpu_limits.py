"""Treats the CPU caps, weights and pinning of a run like a fault: their undo is on disk first, and any process can carry it out."""

from typing import Any

from lab.core.cluster import Cluster
from lab.core.errors import Aborted
from lab.core.ledger import Entry, Ledger
from lab.core.paths import FAULT_LEDGER_FILE
from lab.experiments.experiment import Experiment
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
    after_s = 2 * experiment.steady_s + timeline_end_s(experiment) + 2 * experiment.workload.late_lines_s + MARGIN_S
    try:
        Ledger(cluster.state / FAULT_LEDGER_FILE.name).open(Entry(CPU_LIMITS, CPU_LIMITS, {}, cluster.clock.now_s() + after_s))
    except OSError as error:
        raise Aborted("write the ledger before the CPU caps", f"{error.strerror or error}; no cap was set", "free disk space") from error
    commands: list[dict[str, Any]] = []
    cluster.reset_cgroups(cluster.nodes.recording_copy(commands))
    cluster.nodes.register_undo(CPU_LIMITS, commands, after_s)


def remove(cluster: Cluster, ledger: Ledger) -> None:
    """Remove the run's limits, if it has any, and confirm that.

    Raises:
        NotHealed: the removal is not confirmed; the ledger keeps the entry.
    """
    for entry in ledger.open_entries():
        if entry.fault == CPU_LIMITS and (why := heal_entry(entry, cluster) or close_ledger_entry(ledger, entry)):
            raise not_healed_error([HealFailure(entry, why)])
