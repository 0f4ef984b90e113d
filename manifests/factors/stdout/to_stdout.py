"""Runs images/workload/app.py with its log on stdout instead of in a file.

After a restart, the tally has the number of lines written so far. A write blocks while the container runtime does not read.
"""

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
        self.size, self.written = self.counters[tally.WRITTEN_BYTES], self.counters[tally.WRITTEN_LINES]
        self.head = f'{{"pod": "{tally.POD}", "seq": '


app.LogFile = Stdout
app.main()
