"""Finds out whether this machine's kernel has netfilter queues, without loading or changing anything."""

import gzip
import platform
from contextlib import suppress
from pathlib import Path

from lab.faults.slow_network import KERNEL_OPTION


def has_netfilter_queue(root: Path = Path("/")) -> bool | None:
    """Return whether the kernel's configuration has them, built in or as a module, or None if it cannot be read."""
    release = platform.release()
    for name in ("proc/config.gz", f"boot/config-{release}", f"lib/modules/{release}/config"):
        with suppress(OSError):
            content = (root / name).read_bytes()
            return f"\n{KERNEL_OPTION}=".encode() in (gzip.decompress(content) if name.endswith(".gz") else content)
    return None
