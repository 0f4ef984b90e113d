"""Reports what this machine offers to the lab: CPU cores, and Linux capabilities.

kind's nodes are privileged containers, which ask for every capability. A sandbox can withhold some
of them even from root, by removing them from the *bounding set* of its processes.
"""

import ctypes
import os
import sys

CAPABILITY_NAMES = """
    CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
    NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO
    SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME
    SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG
    WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE
""".split()  # noqa: SIM905
"""These are the capabilities of Linux 5.9 and later, without CAP_. The index is their number."""
_PR_CAPBSET_READ = 23
"""With this option, prctl(2) returns 1 if a capability is in the bounding set, 0 if it is not, and
-1 if the kernel does not know it."""


def usable_cores() -> int:
    """Return the number of cores that this process may use."""
    if sys.platform == "linux":
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def missing_capabilities() -> list[int]:
    """Return the numbers of the capabilities that a privileged container cannot get here."""
    if sys.platform != "linux":
        return []  # Containers run in a virtual machine, which has all capabilities.

    libc = ctypes.CDLL(None)
    numbers = range(len(CAPABILITY_NAMES))
    return [number for number in numbers if libc.prctl(_PR_CAPBSET_READ, number, 0, 0, 0) == 0]
