"""Heals the faults that are open in the ledger. Used at the start and end of a run, by `lab heal` and by the watchdog, each in its own
process.
"""

from dataclasses import dataclass

from lab.core.cluster import Cluster
from lab.core.errors import LabError, NotHealed
from lab.core.ledger import Entry, Ledger
from lab.faults.table import ACTS

SEEN_WITHIN_S = 30.0
"""Chosen: time limit for healing one fault. Resuming the broker takes milliseconds, but a starved container engine needs seconds to
answer."""

LOOK_EVERY_S = 0.2


@dataclass(frozen=True, slots=True)
class Failure:
    """One fault that is not confirmed as healed."""

    entry: Entry
    why: str


def heal_entry(entry: Entry, cluster: Cluster) -> str | None:
    """Heal the fault of one ledger entry, repeatedly, until the cluster confirms that it is gone; returns None then, otherwise the reason."""
    if entry.fault not in ACTS:
        return f"unknown fault {entry.fault!r}"
    # Unchecked, because other versions have other limits. What this version does not know is left out.
    fault = ACTS[entry.fault].model_construct(**{**entry.record, "fault": entry.fault, "remedy": entry.fault})
    until_s = cluster.clock.now_s() + SEEN_WITHIN_S
    while True:
        try:
            fault.heal(cluster)
            if not fault.is_active(cluster):
                cluster.nodes.clear_undo(entry.id)
                return None
            last = "it is still active"
        except LabError as error:
            last = f"{error.tried}: {error.cause}"
        except Exception as error:  # noqa: BLE001  # a starved cluster can answer anything; try again
            last = f"{type(error).__name__}: {error}"
        if cluster.clock.now_s() >= until_s:
            return f"{last}, after {SEEN_WITHIN_S:g} s"
        cluster.clock.sleep(LOOK_EVERY_S)


def take_over(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Take the lab for this process, and heal all that dead processes left; returns the names of the healed faults.

    The ledger and the node agent know the same faults, unless the file of one is lost.

    Raises:
        Refused: a process elsewhere uses the lab.
        NotHealed: at least one fault is not healed; the others are.
    """
    cluster.nodes.claim()
    healed = heal_open(ledger, cluster)
    cluster.nodes.undo_all()
    return healed


def heal_open(ledger: Ledger, cluster: Cluster) -> list[str]:
    """Heal every open fault, newest first, and close it in the ledger; returns the names of the healed faults.

    Raises:
        NotHealed: at least one fault is not healed; the others are.
    """
    healed: list[str] = []
    failed: list[Failure] = []
    for entry in reversed(ledger.open_entries()):
        why = heal_entry(entry, cluster) or close(ledger, entry)
        if why is None:
            healed.append(entry.fault)
        else:
            failed.append(Failure(entry, why))
    if failed:
        raise not_healed(failed)
    return healed


def close(ledger: Ledger, entry: Entry) -> str | None:
    """Record in the ledger that the fault is healed; returns None on success, otherwise the reason."""
    try:
        ledger.close(entry.id)
    except OSError as error:
        return f"healed, but the ledger could not be written: {error.strerror or error}"
    return None


def not_healed(failed: list[Failure]) -> NotHealed:
    """One error for all faults that are not healed."""
    names = ", ".join(failure.entry.fault for failure in failed)
    return NotHealed(f"heal {names}", "; ".join(failure.why for failure in failed), "lab heal; if that fails too: lab down && lab up")
