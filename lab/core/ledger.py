"""The ledger is a file of all faults that must be healed. Each fault is recorded before it is injected.

It has one JSON object per line, synced to disk. An `open` line has everything that another process needs to heal the fault, and a
`closed` line confirms that the fault is healed.
"""

import errno
import json
import os
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

_GIVEN_UP_SUFFIX = "/given-up"


@dataclass(frozen=True, slots=True)
class Entry:
    """Describes one open fault.

    Args:
        id: is unique in the ledger.
        fault: the fault's class in the fault table.
        record: the settings of the fault.
        heal_by_s: the monotonic time after which the watchdog heals the fault, even if the runner is alive.
    """

    id: str
    fault: str
    record: dict[str, Any]
    heal_by_s: float

    def as_given_up(self, heal_by_s: float) -> "Entry":
        """Return a second entry for a fault whose injection or heal did not end with its run."""
        return replace(self, id=self.id + _GIVEN_UP_SUFFIX, heal_by_s=heal_by_s)

    @property
    def is_given_up(self) -> bool:
        """Return whether the fault may still take effect, so the watchdog must not close it."""
        return self.id.endswith(_GIVEN_UP_SUFFIX)


class Ledger:
    """Reads and writes the append-only file of opened and closed faults."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def open(self, entry: Entry) -> None:
        """Write `entry` to disk. Inject the fault only after this returns.

        Raises:
            OSError: the entry cannot be written, so nothing may be injected.
        """
        self._append_line({"change": "open", **asdict(entry)})

    def close(self, entry_id: str) -> None:
        """Record that a fault is confirmed as healed. The call is idempotent, because the runner and the watchdog may both heal it.

        Raises:
            OSError: the line cannot be written, so the fault stays open until the next heal.
        """
        self._append_line({"change": "closed", "id": entry_id})

    def open_entries(self) -> list[Entry]:
        """Return the open faults, oldest first.

        An incomplete line is skipped: its `open` call never returned, so its fault was not injected.
        """
        entries: dict[str, Entry] = {}
        if not self._path.exists():
            return []
        for line in self._path.read_text(encoding="utf-8", errors="replace").splitlines():
            try:
                raw = json.loads(line)
                if raw.pop("change") == "open":
                    entries[raw["id"]] = Entry(**raw)
                else:
                    entries.pop(raw["id"], None)
            except (ValueError, KeyError, TypeError, AttributeError):
                continue
        return list(entries.values())

    def _append_line(self, line: dict[str, Any]) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        file = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        try:
            size = os.fstat(file).st_size
            ends_mid_line = size > 0 and os.pread(file, 1, size - 1) != b"\n"
            text = ("\n" if ends_mid_line else "") + json.dumps(line) + "\n"
            written = os.write(file, text.encode())
            if written < len(text):
                raise OSError(errno.ENOSPC, f"only {written} of {len(text)} bytes reached {self._path}")
            os.fsync(file)
        finally:
            os.close(file)
        self._sync_folder()

    def _sync_folder(self) -> None:
        folder = os.open(self._path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
