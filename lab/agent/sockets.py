"""Counts the TCP connections of a process from the kernel's tables, which costs that process no CPU."""

import contextlib
import re
from pathlib import Path

from .processes import PROC


def count_accepted_connections(pid: int, port: int, proc: Path = PROC) -> int:
    """Return the established connections to this port in the network namespace of a process.

    A connection that waits in the listen queue has the inode 0, and is left out. A Go server that listens on 0.0.0.0 has its IPv4
    connections in the table of IPv6. Reading a table walks all sockets of the machine, so the second is read only if needed.
    """
    accepted = re.compile(rb":%04X [0-9A-F]+:[0-9A-F]{4} 01 (?:\S+ +){5}[1-9]" % port)
    for table in ("tcp6", "tcp"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The kernel may lack IPv6, or the process may have exited.
            if count := len(accepted.findall((proc / str(pid) / "net" / table).read_bytes())):
                return count
    return 0
