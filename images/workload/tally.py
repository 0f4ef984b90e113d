"""The pod's tally is a file of 64 bytes on the node, with counters that its containers share and
the lab reads.

The file outlives the pod, so the lines of an evicted pod can still be counted. Reading it costs a
starved node no CPU. Each counter has one writer, and an aligned 8-byte store is atomic.
"""

# pathlib costs as much to import as the rest of this program.
# ruff: noqa: PTH118

import mmap
import os

FOLDER = os.environ.get("TALLY_DIR", "/var/lib/cascade-lab/tally")
POD = os.environ.get("POD_NAME", "nopod")
HOST = os.environ.get("NODE_NAME", "nohost")
LOG_DIR = os.environ.get("LOG_DIR", "/var/log/app")

SIZE = 64
WRITTEN_LINES, WRITTEN_BYTES, SHIPPED_LINES, SHIPPED_BYTES, LOGGER_CPU_US, METRICS_ACKED = range(6)


def open_counters() -> memoryview:
    """Map this pod's tally as eight 64-bit counters (little endian on all supported machines), and
    create it if needed.
    """
    file = os.open(os.path.join(FOLDER, POD), os.O_RDWR | os.O_CREAT, 0o644)
    os.ftruncate(file, SIZE)
    counters = memoryview(mmap.mmap(file, SIZE)).cast("Q")
    os.close(file)
    return counters


opened = open_counters  # Loggers that are built on this image may use this name.
