"""Reports the CPU cores of this machine, and the Linux capabilities that a sandbox withholds from containers."""

import ctypes
import os
import sys

CAPABILITY_NAMES = """CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
NET_BIND_SERVICE NET_BROADCAST
NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME
SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
CHECKPOINT_RESTORE""".split()  # noqa: SIM905
"""This lists the capabilities of Linux 5.9 and later in numerical order, without the prefix CAP_."""
_PR_CAPBSET_READ = 23
"""This prctl(2) option returns 1 if a capability is in the bounding set, 0 if it is not, and -1 if it is unknown."""


def usable_cores() -> int:
    """Return the number of cores that this process may use."""
    if sys.platform == "linux":
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def missing_capabilities() -> list[int]:
    """Return the capabilities that `docker run --privileged` needs and this host lacks. Outside Linux, containers run in a VM and lack
    none.
    """
    if sys.platform != "linux":
        return []
    return [number for number in range(len(CAPABILITY_NAMES)) if ctypes.CDLL(None).prctl(_PR_CAPBSET_READ, number, 0, 0, 0) == 0]
