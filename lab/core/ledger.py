"""Keeps the *ledger*, a file that lists every fault that has yet to be healed.

A fault is written to the ledger before it is injected. If the run dies, the watchdog or the next
run reads the ledger and heals what is still open. The file only grows, by one JSON object per line:

    {"change": "open", "id": "RUN/0", "fault": "pause-broker", "record": {...}, "heal_by_s": 912.5}
    {"change": "closed", "id": "RUN/0"}
"""

import errno
import json
import os
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

_OPEN_FLAGS = os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
_GIVEN_UP_SUFFIX = "/given-up"


@dataclass(frozen=True, slots=True)
class LedgerEntry:
    """Holds everything that another process needs to heal one fault.

    Args:
        id: unique in the ledger.
        fault: the name of the fault's class in `lab.faults.table`.
        record: the settings of the fault.
        heal_by_s: the monotonic time after which the watchdog heals the fault, even if the runner
            is still alive.
    """

    id: str
    fault: str
    record: dict[str, Any]
    heal_by_s: float

    def as_given_up(self, heal_by_s: float) -> "LedgerEntry":
        """Return a second entry for a fault whose injection or heal did not end with its run."""
        return replace(self, id=self.id + _GIVEN_UP_SUFFIX, heal_by_s=heal_by_s)

    @property
    def is_given_up(self) -> bool:
        """Return whether the fault may still take effect, so the watchdog must not close it."""
        return self.id.endswith(_GIVEN_UP_SUFFIX)


class Ledger:
    """Reads and appends to the file of opened and closed faults. Each line is synced to disk."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def open(self, entry: LedgerEntry) -> None:
        """Record a fault. The caller must inject it only after this returns.

        Raises:
            OSError: the entry cannot be written, so nothing may be injected.
        """
        self._append_line({"change": "open", **asdict(entry)})

    def close(self, entry_id: str) -> None:
        """Record that a fault is confirmed as healed.

        The call is idempotent, because the runner and the watchdog may both heal the fault.

        Raises:
            OSError: the line cannot be written, so the fault stays open until the next heal.
        """
        self._append_line({"change": "closed", "id": entry_id})

    def open_entries(self) -> list[LedgerEntry]:
        """Return the faults that were opened and not closed, oldest first."""
        if not self._path.exists():
            return []

        entries_by_id: dict[str, LedgerEntry] = {}
        for line in self._path.read_text(encoding="utf-8", errors="replace").splitlines():
            try:
                fields = json.loads(line)
                if fields["change"] == "open":
                    entries_by_id[fields["id"]] = _entry_from(fields)
                elif fields["change"] == "closed":
                    entries_by_id.pop(fields["id"], None)
            except (ValueError, KeyError, TypeError):
                # The line was cut short or damaged, so it does not say what to heal.
                continue
        return list(entries_by_id.values())

    def _append_line(self, fields: dict[str, Any]) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)

        descriptor = os.open(self._path, _OPEN_FLAGS, 0o644)
        try:
            line = json.dumps(fields) + "\n"
            if _ends_mid_line(descriptor):
                # An earlier write was cut short, and its rest must not spoil this line.
                line = "\n" + line

            written_bytes = os.write(descriptor, line.encode())
            if written_bytes < len(line):
                message = f"only {written_bytes} of {len(line)} bytes reached {self._path}"
                raise OSError(errno.ENOSPC, message)
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

        # A new file survives a crash only once its folder is on disk too.
        _sync_folder(self._path.parent)


def _entry_from(fields: dict[str, Any]) -> LedgerEntry:
    """Ignore unknown fields, because another version of the lab may have written the line."""
    return LedgerEntry(fields["id"], fields["fault"], fields["record"], fields["heal_by_s"])


def _ends_mid_line(descriptor: int) -> bool:
    size = os.fstat(descriptor).st_size
    return size > 0 and os.pread(descriptor, 1, size - 1) != b"\n"


def _sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
