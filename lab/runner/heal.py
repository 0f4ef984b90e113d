"""Heals the faults that are open in the ledger. The runner, `lab heal` and the watchdog each use this module in their own process."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, cast

from lab.core.cluster import Cluster
from lab.core.errors import LabError, NotHealed
from lab.core.ledger import Entry, Ledger
from lab.core.nodes import CPU_PRIORITY
from lab.core.polling import poll
from lab.faults.operator_action import Targets
from lab.faults.table import ACTIONS, OPERATOR_ACTIONS, SHIPPER_TEST_FAULTS

if TYPE_CHECKING:
    from lab.platform.cluster import ManagedCluster

SHIPPER_TEST_HEAL_TIMEOUT_S = 120.0
"""The writers are gone only when their kubelets have ended them, which takes over 30 s beside the 30 shippers of a fix on 2 cores."""
HEAL_TIMEOUT_S = 30.0
"""Resuming the broker takes milliseconds, but a starved Docker daemon needs seconds to answer."""

POLL_INTERVAL_S = 0.2

BROKER_QUOTA = "broker-quota"
"""The ledger has Kafka's quota under this name (`lab.runner.quota`)."""
CPU_LIMITS = "cpu-limits"
"""It has the caps, weights and pinning under this name (`lab.runner.cpu_limits`)."""


@dataclass(frozen=True, slots=True)
class HealFailure:
    """Describes a fault that is not confirmed as healed."""

    entry: Entry
    why: str


def heal_entry(entry: Entry, cluster: Cluster, targets: Targets | None = None) -> str | None:
    """Heal a fault or undo an action repeatedly until the cluster confirms that it is gone. Return None then, and otherwise the reason.

    Only the run's own process has `targets`, with the clients that an action may have shed.
    """
    if entry.fault not in {*ACTIONS, *OPERATOR_ACTIONS, *SHIPPER_TEST_FAULTS, BROKER_QUOTA, CPU_LIMITS, CPU_PRIORITY}:
        return f"unknown fault {entry.fault!r}"
    heal, is_active = _heal_and_check(entry, targets or Targets(cluster))

    def attempt() -> str | None:
        try:
            if not _has_ended_with_cluster(entry, cluster):
                heal()
                if is_active():
                    return "it is still active"
            cluster.nodes.clear_undo(entry.id)
        except LabError as error:
            return f"{error.tried}: {error.cause}"
        except Exception as error:  # noqa: BLE001  # A starved cluster can cause any error, so healing is retried.
            return f"{type(error).__name__}: {error}"
        return None

    timeout_s = SHIPPER_TEST_HEAL_TIMEOUT_S if entry.fault in SHIPPER_TEST_FAULTS else HEAL_TIMEOUT_S
    problem = poll(cluster.clock, attempt, timeout_s, POLL_INTERVAL_S)
    return problem and f"{problem}, after {timeout_s:g} s"


def _has_ended_with_cluster(entry: Entry, cluster: Cluster) -> bool:
    """Return whether the entry is a setting of a cluster that has stopped, as after a reboot. The lab never reuses such a cluster."""
    from lab.platform.cluster import ManagedCluster  # noqa: PLC0415  # A simulated run loads this module, but no client.

    return entry.fault in (BROKER_QUOTA, CPU_LIMITS) and isinstance(cluster, ManagedCluster) and not cluster.running_nodes()


def _heal_and_check(entry: Entry, targets: Targets) -> tuple[Callable[[], None], Callable[[], bool]]:
    """Return the functions that heal the entry's fault or action, and that say whether it is active.

    The record is not validated, because another version of the lab may have written it. Unknown fields are ignored.
    """
    if entry.fault == CPU_LIMITS:
        cluster = cast("ManagedCluster", targets.cluster)
        return cluster.remove_cpu_limits, cluster.has_cpu_limits
    if entry.fault == CPU_PRIORITY:
        return targets.cluster.nodes.restore_priority, targets.cluster.nodes.has_priority
    if entry.fault == BROKER_QUOTA:
        quota = targets.cluster.broker_quota()
        return quota.remove, lambda: quota.read() is not None
    if entry.fault in OPERATOR_ACTIONS:
        action, baseline = OPERATOR_ACTIONS[entry.fault].model_construct(**entry.record["settings"]), entry.record["baseline"]
        return partial(action.undo, targets, baseline), partial(action.is_active, targets, baseline)
    fault = (ACTIONS | SHIPPER_TEST_FAULTS)[entry.fault].model_construct(**{**entry.record, "fault": entry.fault, "remedy": entry.fault})
    return partial(fault.heal, targets.cluster), partial(fault.is_active, targets.cluster)


def claim_and_heal(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Claim the lab for this process, heal the faults that dead processes left, and return their names.

    The ledger and the node agent know the same faults, unless one of their files is lost.

    Raises:
        Refused: a process elsewhere uses the lab.
        NotHealed: at least one fault is not healed; the others are.
    """
    cluster.nodes.acquire_client_lock()
    healed = heal_open_faults(ledger, cluster)
    cluster.nodes.undo_all()
    return healed


def heal_open_faults(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Heal every open fault with `heal_and_close`."""
    return heal_and_close(ledger.open_entries(), ledger, cluster)


def heal_and_close(entries: Sequence[Entry], ledger: Ledger, cluster: Cluster) -> list[str]:
    """Heal these faults, newest first, close them in the ledger, and return their names.

    Kafka's quota goes last, because its end releases a flood that would take capped nodes down.

    Raises:
        NotHealed: at least one fault is not healed; the others are.
    """
    healed: list[str] = []
    failed: list[HealFailure] = []
    newest_first = reversed(entries)
    for entry in sorted(newest_first, key=lambda entry: entry.fault == BROKER_QUOTA):
        why = heal_entry(entry, cluster) or close_ledger_entry(ledger, entry)
        if why is None:
            healed.append(entry.fault)
        else:
            failed.append(HealFailure(entry, why))
    if failed:
        raise not_healed_error(failed)
    return healed


def close_ledger_entry(ledger: Ledger, entry: Entry) -> str | None:
    """Record in the ledger that the fault is healed. Return None on success, and otherwise the reason."""
    try:
        ledger.close(entry.id)
    except OSError as error:
        return f"healed, but the ledger could not be written: {error.strerror or error}"
    return None


def not_healed_error(failed: list[HealFailure]) -> NotHealed:
    """Return one error that names all faults that are not healed."""
    names = ", ".join(failure.entry.fault for failure in failed)
    return NotHealed(f"heal {names}", "; ".join(failure.why for failure in failed), "lab heal; if that fails too: lab down && lab up")
