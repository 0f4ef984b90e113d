"""Reads the CPU, memory and disk use of single containers and services in a node.

The lab measures log shippers this way, without a call to the container runtime.
"""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from .failure import CommandFailed
from .nodes import Node
from .processes import PROC

STATE_DIR = "var/lib/shipper"
"""Each shipper's container has its state folder here (lab/logs/objects.py)."""
_BLOCK_BYTES = 512
"""stat(2) counts the space that a file occupies in blocks of this size."""

Usage = tuple[float, int | None, int | None]
"""These are the CPU seconds, the bytes of memory, and the bytes in `STATE_DIR`. None is unknown."""


class CgroupUsage:
    """Reads the usage of cgroups, and caches their paths, since a search costs more than a read."""

    def __init__(self, proc: Path = PROC) -> None:
        self._proc = proc
        self._group_by_name: dict[str, str] = {}

    def read(self, node: Node, names: Sequence[str]) -> dict[str, Usage]:
        """Return the usage for each container id or unit name that has running processes."""
        new_names = [name for name in names if name not in self._group_by_name]
        if new_names:
            self._group_by_name |= node.find_cgroups(new_names)

        usage_by_name = {}
        for name in names:
            group = self._group_by_name.get(name)
            usage = self._read_group(node, group) if group else None
            if usage:
                usage_by_name[name] = usage
        return usage_by_name

    def _read_group(self, node: Node, group: str) -> Usage | None:
        """Return the usage of a cgroup, or None if its container has ended."""
        try:
            pids = node.cgroup_pids(group)
            if not pids:
                return None
            cpu_s = node.cgroup_used_s(group)
            memory_bytes = node.cgroup_memory_bytes(group)
        except CommandFailed:
            return None

        # Any process of the container shows its file system.
        container_root = self._proc / str(pids[0]) / "root"
        return cpu_s, memory_bytes, _disk_bytes(container_root / STATE_DIR)


def _disk_bytes(folder: Path) -> int | None:
    # `Path.is_dir` would raise if the process is ending.
    if not os.path.isdir(folder):  # noqa: PTH112
        return None

    blocks = 0
    for parent, _, file_names in os.walk(folder):
        for file_name in file_names:
            with contextlib.suppress(OSError):  # The shipper has deleted the file.
                blocks += Path(parent, file_name).lstat().st_blocks
    return blocks * _BLOCK_BYTES
