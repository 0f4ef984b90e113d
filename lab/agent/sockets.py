"""Counts the TCP connections of a process from the kernel's tables, which costs the process no CPU.

The tables /proc/PID/net/tcp and tcp6 have one row for each socket of the network namespace.
"""

import re
from pathlib import Path

from .processes import PROC

_ACCEPTED_ROW_PATTERN = (
    rb":%04X "  # The local port is filled in.
    rb"[0-9A-F]+:[0-9A-F]{4} "  # The remote address and port can be any.
    rb"01 "  # The connection is established.
    rb"(?:\S+ +){5}"  # The queues, timers and user do not matter.
    rb"[1-9]"  # The inode is 0 while a connection waits in the listen queue.
)


def count_accepted_connections(pid: int, port: int, proc: Path = PROC) -> int:
    """Count the established connections to this port in the network namespace of a process."""
    accepted_row = re.compile(_ACCEPTED_ROW_PATTERN % port)

    # A Go server that listens on 0.0.0.0 has its IPv4 connections in the table of IPv6. Reading a
    # table walks all sockets of the machine, so the second table is read only if needed.
    for name in ("tcp6", "tcp"):
        try:
            table = (proc / str(pid) / "net" / name).read_bytes()
        except (FileNotFoundError, ProcessLookupError):
            continue  # The kernel may lack IPv6, or the process may have exited.

        count = len(accepted_row.findall(table))
        if count:
            return count
    return 0
