"""Undoes the changes that the ledger lists: faults, operator's actions, Kafka's quota, CPU limits.

The *ledger* is a file with one entry for each change to the cluster. An entry has all that is
needed to heal it, so this also works in another process after the run has died. An entry is closed
only once the cluster confirms the heal. Its field `fault` names the change, of whatever kind.

The functions for a single entry return a failure instead of raising it, so that their callers go
on to heal the other entries.
"""

from collections.abc import Callable, Sequence
from copy import copy
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from lab.core.cluster import Cluster
from lab.core.errors import HEAL_ADVICE, Aborted, LabError, NotHealed
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.nodes import CPU_PRIORITY
from lab.core.polling import poll
from lab.faults.operator_action import Targets
from lab.faults.table import FAULTS, OPERATOR_ACTIONS, SHIPPER_TEST_FAULTS

if TYPE_CHECKING:
    from lab.platform.cluster import ManagedCluster

HEAL_TIMEOUT_S = 30.0
"""Resuming the broker takes milliseconds, but a starved Docker daemon needs seconds to answer."""

SHIPPER_TEST_HEAL_TIMEOUT_S = 120.0
"""Healing a test of a log shipper waits until the kubelets have ended its pods. That takes over
30 s when 30 shippers share 2 cores."""

POLL_INTERVAL_S = 0.2

BROKER_QUOTA = "broker-quota"
"""The ledger's name for Kafka's quota (`lab.runner.quota`)."""

CPU_LIMITS = "cpu-limits"
"""The ledger's name for the nodes' CPU caps, weights and pinning (`lab.runner.cpu_limits`)."""


@dataclass(frozen=True, slots=True)
class HealFailure:
    """Describes a fault that is not confirmed as healed."""

    entry: LedgerEntry
    why: str


@dataclass(frozen=True, slots=True)
class _Undo:
    heal: Callable[[], None]
    is_active: Callable[[], bool]
    is_slow: bool = False  # The heal gets `SHIPPER_TEST_HEAL_TIMEOUT_S`.
    ends_with_cluster: bool = False  # Nothing is left to undo if the cluster has stopped.


def claim_and_heal(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Claim the lab for this process, heal the faults of dead processes, and return their names.

    Raises:
        Refused: a process elsewhere uses the lab.
        NotHealed: at least one fault is not healed; the others are.
    """
    cluster.nodes.acquire_client_lock()
    healed = heal_open_faults(ledger, cluster)

    # The agent on the nodes keeps its own list. Undo what only it knows, as after a lost ledger.
    cluster.nodes.undo_all()
    return healed


def heal_open_faults(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Heal and close every open entry of the ledger, and return their names."""
    return heal_and_close(ledger.open_entries(), ledger, cluster)


def heal_and_close(entries: Sequence[LedgerEntry], ledger: Ledger, cluster: Cluster) -> list[str]:
    """Heal the entries, newest first, close them in the ledger, and return their names.

    Raises:
        NotHealed: at least one entry is not healed; the others are.
    """
    # Kafka's quota goes last, because its end releases a flood of logs that would take down nodes
    # whose CPU is still limited.
    quotas = [entry for entry in reversed(entries) if entry.fault == BROKER_QUOTA]
    others = [entry for entry in reversed(entries) if entry.fault != BROKER_QUOTA]

    healed: list[str] = []
    failures: list[HealFailure] = []
    for entry in others + quotas:
        failure = heal_and_close_entry(entry, ledger, cluster)
        if failure:
            failures.append(failure)
        else:
            healed.append(entry.fault)

    if failures:
        raise not_healed_error(failures)
    return healed


def heal_and_close_entry(
    entry: LedgerEntry, ledger: Ledger, cluster: Cluster, targets: Targets | None = None
) -> HealFailure | None:
    """Call `heal_entry`, and close the entry if that succeeds. Return the failure, if any."""
    if failure := heal_entry(entry, cluster, targets):
        return failure
    return close_ledger_entry(ledger, entry)


def heal_entry(
    entry: LedgerEntry, cluster: Cluster, targets: Targets | None = None
) -> HealFailure | None:
    """Repeat an entry's heal until the cluster confirms it. Return the failure, if any.

    The run's own process passes `targets`, so that an undo can also reach its load generator.
    """
    undo = _undo_for(entry, targets or Targets(cluster))
    if undo is None:
        return HealFailure(entry, f"unknown fault {entry.fault!r}")

    attempt = partial(_try_healing, entry, undo, cluster)
    timeout_s = SHIPPER_TEST_HEAL_TIMEOUT_S if undo.is_slow else HEAL_TIMEOUT_S
    problem = poll(cluster.clock, attempt, timeout_s, POLL_INTERVAL_S)
    if problem is None:
        return None
    return HealFailure(entry, f"{problem}, after {timeout_s:g} s")


def _undo_for(entry: LedgerEntry, targets: Targets) -> _Undo | None:
    """Return how to heal an entry, or None if this version of the lab does not know its kind."""
    name = entry.fault
    cluster = targets.cluster

    if name == CPU_LIMITS:
        managed = cast("ManagedCluster", cluster)  # Only the lab's own cluster gets limits.
        return _Undo(managed.remove_cpu_limits, managed.has_cpu_limits, ends_with_cluster=True)
    if name == CPU_PRIORITY:
        return _Undo(cluster.nodes.restore_priority, cluster.nodes.has_priority)
    if name == BROKER_QUOTA:
        quota = cluster.broker_quota()
        return _Undo(quota.remove, lambda: quota.read() is not None, ends_with_cluster=True)

    # Another version of the lab may have written the record. So both branches load it with
    # `model_construct`, which validates nothing and ignores unknown fields.
    if name in OPERATOR_ACTIONS:
        action = OPERATOR_ACTIONS[name].model_construct(**entry.record["settings"])
        baseline = entry.record["baseline"]
        return _Undo(
            heal=partial(action.undo, targets, baseline),
            is_active=partial(action.is_active, targets, baseline),
        )

    if fault_class := FAULTS.get(name) or SHIPPER_TEST_FAULTS.get(name):
        fields = {**entry.record, "fault": name}
        fault = fault_class.model_construct(**fields)
        return _Undo(
            heal=partial(fault.heal, cluster),
            is_active=partial(fault.is_active, cluster),
            is_slow=name in SHIPPER_TEST_FAULTS,
        )
    return None


def _try_healing(entry: LedgerEntry, undo: _Undo, cluster: Cluster) -> str | None:
    """Heal the entry once, and delete the node agent's undo commands. Return any problem."""
    try:
        has_ended = undo.ends_with_cluster and _is_stopped(cluster)
        if not has_ended:
            undo.heal()
            if undo.is_active():
                return "it is still active"
        cluster.nodes.clear_undo(entry.id)
    except LabError as error:
        return f"{error.tried}: {error.cause}"
    except Exception as error:  # noqa: BLE001  # A starved cluster can cause any error.
        return f"{type(error).__name__}: {error}"
    return None


def _is_stopped(cluster: Cluster) -> bool:
    """Return whether the cluster is down, as after a reboot. The lab never reuses it then."""
    # The import is late, so that a simulated run need not load the Kubernetes client.
    from lab.platform.cluster import ManagedCluster  # noqa: PLC0415

    return isinstance(cluster, ManagedCluster) and not cluster.running_nodes()


def recording_copy(cluster: Cluster, commands: list[dict[str, Any]]) -> Cluster:
    """Return a cluster that appends its nodes' commands to `commands` instead of running them."""
    recording_cluster = copy(cluster)
    recording_cluster.nodes = cluster.nodes.recording_copy(commands)
    return recording_cluster


def open_ledger_entry(ledger: Ledger, entry: LedgerEntry, name: str, on_failure: str) -> None:
    """Write an entry before its change, or raise `Aborted`, which ends with `on_failure`."""
    try:
        ledger.open(entry)
    except OSError as error:
        cause = f"{error.strerror or error}; {on_failure}"
        raise Aborted(f"write the ledger before {name}", cause, "free disk space") from error


def close_ledger_entry(ledger: Ledger, entry: LedgerEntry) -> HealFailure | None:
    """Record in the ledger that the entry is healed. Return the failure, if any."""
    try:
        ledger.close(entry.id)
    except OSError as error:
        reason = error.strerror or error
        return HealFailure(entry, f"healed, but the ledger could not be written: {reason}")
    return None


def not_healed_error(failed: list[HealFailure]) -> NotHealed:
    """Return one error that names all faults that are not healed."""
    names = ", ".join(failure.entry.fault for failure in failed)
    causes = "; ".join(failure.why for failure in failed)
    return NotHealed(f"heal {names}", causes, HEAL_ADVICE)
