"""What this machine can give: cores to the lab, and Linux capabilities to containers, of which sandboxes often withhold some."""

import ctypes
import os
import sys

NAMES = """CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE NET_BROADCAST NET_ADMIN
NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG
MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE""".split()  # noqa: SIM905
"""All capabilities of Linux 5.9 and later, by number, without CAP_."""
_READ_BOUNDING_SET = 23
"""PR_CAPBSET_READ of prctl(2): 1 if this process could pass the capability on, 0 if not, -1 if the kernel does not know it."""


def cores() -> int:
    """Number of cores that this process may use."""
    if sys.platform == "linux":
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def withheld() -> list[int]:
    """Capabilities that `docker run --privileged` needs, and that this host lacks; none if containers run in a virtual machine."""
    if sys.platform != "linux":
        return []
    return [number for number in range(len(NAMES)) if ctypes.CDLL(None).prctl(_READ_BOUNDING_SET, number, 0, 0, 0) == 0]
