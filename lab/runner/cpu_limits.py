"""Makes sure that a run's CPU settings are removed again, even if the run is killed.

A run on kind may *limit* the nodes with CPU quotas, weights and pinning to cores, and may give the
lab *priority* over other work on the machine. Both are treated like faults: they are first written
to the *ledger*, a file from which any process can undo them. If that write fails, the functions
raise a `LabError`, and nothing may be set. `lab.sizing` sets the limits.
"""

from typing import Any

from lab.core.cluster import Cluster
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.nodes import CPU_PRIORITY
from lab.core.paths import FAULT_LEDGER_FILE
from lab.experiments.experiment import Experiment
from lab.platform import priority
from lab.platform.cluster import ManagedCluster
from lab.runner.heal import CPU_LIMITS, heal_and_close, open_ledger_entry
from lab.runner.steady import STEADY_PERIODS_MAX
from lab.runner.timeline import timeline_end_s

MARGIN_S = 3600.0
"""The limits expire this long after the planned end of a run. The margin covers the search for the
right limits, the healing, and the final count of log lines."""


def store_undo(cluster: ManagedCluster, experiment: Experiment) -> None:
    """Before any limit is set, store its undo in the ledger and at the lab's agent on the nodes."""
    phases_s = STEADY_PERIODS_MAX * experiment.steady_s + timeline_end_s(experiment)
    # The final count waits up to twice `late_lines_s` for log lines that are still on their way.
    late_lines_s_max = 2 * experiment.workload.late_lines_s
    undo_after_s = phases_s + late_lines_s_max + MARGIN_S
    _open_in_ledger(cluster, CPU_LIMITS, undo_after_s)

    # The agent needs the reset as commands. These nodes only record them, and change nothing.
    commands: list[dict[str, Any]] = []
    recording_nodes = cluster.nodes.recording_copy(commands)
    cluster.reset_cgroups(recording_nodes)
    cluster.nodes.register_undo(CPU_LIMITS, commands, undo_after_s)


def raise_priority(cluster: ManagedCluster, *, is_capped: bool = False) -> priority.Priority:
    """Give the lab priority until `remove`, if it needs that. Return the priority that it has.

    A large machine needs it only if the nodes get CPU quotas (`is_capped`). Otherwise the result
    has the containers' present weight, and says that this process has no priority.
    """
    if not priority.is_needed(cluster, is_capped=is_capped):
        return priority.Priority(cluster.nodes.priority_weight(), includes_runner=False)

    _open_in_ledger(cluster, CPU_PRIORITY, priority.DURATION_S_MAX)
    return priority.raise_priority(cluster.nodes)


def remove(cluster: Cluster, ledger: Ledger) -> None:
    """Remove the run's limits and then its priority, if it has any, and confirm that.

    Raises:
        NotHealed: a removal is not confirmed; the ledger keeps that entry.
    """
    cpu_settings = (CPU_LIMITS, CPU_PRIORITY)
    entries = [entry for entry in ledger.open_entries() if entry.fault in cpu_settings]
    heal_and_close(entries, ledger, cluster)


def _open_in_ledger(cluster: ManagedCluster, name: str, undo_after_s: float) -> None:
    ledger = Ledger(cluster.state / FAULT_LEDGER_FILE.name)  # `remove` must get this same file.
    heal_by_s = cluster.clock.now_s() + undo_after_s
    entry = LedgerEntry(id=name, fault=name, record={}, heal_by_s=heal_by_s)
    open_ledger_entry(ledger, entry, name, on_failure="nothing was set")
