"""Runs images/workload/app.py with its log on stdout instead of in a file.

After a restart, the tally has the number of lines written so far. A write blocks while the
container runtime does not read. With ALSO_TO_FILE, the lines go to both, so that sidecars and
DaemonSets can be compared on the same lines.
"""

import os
import sys

sys.path.insert(0, "/opt/workload")

import app
import tally

STDOUT = 1


class Stdout(app.LogFile):
    """Replaces the log file."""

    def __init__(self) -> None:
        self.counters = tally.open_counters()
        self.file = STDOUT
        self.size, self.written = (
            self.counters[tally.WRITTEN_BYTES],
            self.counters[tally.WRITTEN_LINES],
        )
        self.head = f'{{"pod": "{tally.POD}", "seq": '


class FileAndStdout(app.LogFile):
    """Copies the new lines of the log file to stdout."""

    def log(self, count: int, message: str) -> None:
        start = self.size
        super().log(count, message)
        sys.stdout.buffer.write(os.pread(self.file, self.size - start, start))
        sys.stdout.buffer.flush()


app.LogFile = FileAndStdout if os.environ.get("ALSO_TO_FILE") else Stdout
app.main()
