"""Finds out whether this machine's kernel has netfilter queues, for `lab doctor`.

The fault slow-network needs such a queue to delay packets. The answer comes from the kernel's build
configuration, so that no module is loaded and nothing is changed.
"""

import gzip
import platform
from pathlib import Path

from lab.faults.slow_network import KERNEL_OPTION


def has_netfilter_queue(root: Path = Path("/")) -> bool | None:
    """Return whether the queue is built in or a module, or None if no configuration is readable."""
    config = _read_kernel_config(root)
    if config is None:
        return None

    # The line reads OPTION=y or OPTION=m. A disabled option appears only in a comment.
    return f"\n{KERNEL_OPTION}=".encode() in config


def _read_kernel_config(root: Path) -> bytes | None:
    release = platform.release()
    for name in ("proc/config.gz", f"boot/config-{release}", f"lib/modules/{release}/config"):
        try:
            content = (root / name).read_bytes()
            return gzip.decompress(content) if name.endswith(".gz") else content
        except OSError:
            continue
    return None
