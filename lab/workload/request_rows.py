"""Collects the CSV rows that Locust's workers print in their pods into one file on this machine."""

import threading
from pathlib import Path

from lab.adapters.child_process import ChildProcess

CSV_HEADER = b"at_s,epoch_s,profile,name,latency_ms,status,error\r\n"
"""These are the columns that loadtests/shared.py writes."""


class RowCollector:
    """Appends the standard output of several programs to a CSV file, with a thread for each."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file_lock = threading.Lock()
        self._threads: list[threading.Thread] = []
        self._has_received_output = threading.Event()

    def follow(self, program: ChildProcess, pod: str) -> None:
        """Copy the rows of a program in the background, until its output ends."""
        name = f"requests of {pod}"
        thread = threading.Thread(target=self._copy_rows, args=(program,), name=name, daemon=True)
        self._threads.append(thread)
        thread.start()

    def wait_for_output(self, timeout_s: float) -> bool:
        """Return True as soon as any program has ever printed, or False after `timeout_s`."""
        return self._has_received_output.wait(timeout_s)

    def wait_for_last_rows(self, timeout_s: float) -> None:
        """Wait up to `timeout_s` for the rest of each program's output. Stop the programs first."""
        for thread in self._threads:
            thread.join(timeout_s)

    def _copy_rows(self, program: ChildProcess) -> None:
        with program.output:
            for row in program.output:
                self._append(row)
                self._has_received_output.set()

    def _append(self, row: bytes) -> None:
        with self._file_lock, self._path.open("ab") as file:
            is_new_file = file.tell() == 0
            if is_new_file:
                file.write(CSV_HEADER)

            # A row without its end would run into the next row, and spoil that too.
            if row.endswith(b"\n"):
                file.write(row)
