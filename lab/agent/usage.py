"""Reads the CPU, memory and disk use of single containers and services in a node, without asking the container runtime."""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from .failure import CommandFailed
from .nodes import Node
from .processes import PROC

STATE_DIR = "var/lib/shipper"
"""Each shipper's container has its state folder here (lab/logs/objects.py)."""


class CgroupUsage:
    """Finds each cgroup once, because searching a node's cgroups costs far more than reading one."""

    def __init__(self, proc: Path = PROC) -> None:
        self._proc = proc
        self._paths: dict[str, str] = {}

    def read(self, node: Node, names: Sequence[str]) -> dict[str, tuple[float, int | None, int | None]]:
        """Return the CPU seconds, memory bytes and disk bytes for each container id or unit name that has running processes."""
        if unknown := [name for name in names if name not in self._paths]:
            self._paths |= node.find_cgroups(unknown)
        usage = {}
        for name in names:
            with contextlib.suppress(CommandFailed):  # The container has ended.
                if (path := self._paths.get(name)) and (pids := node.cgroup_pids(path)):
                    state = self._proc / str(pids[0]) / "root" / STATE_DIR
                    usage[name] = (node.cgroup_used_s(path), node.cgroup_memory_bytes(path), _disk_bytes(state))
        return usage


def _disk_bytes(folder: Path) -> int | None:
    if not os.path.isdir(folder):  # noqa: PTH112  # Path.is_dir raises if the process is ending.
        return None
    total = 0
    for parent, _, files in os.walk(folder):
        for file in files:
            with contextlib.suppress(OSError):  # The shipper has deleted the file.
                total += 512 * Path(parent, file).lstat().st_blocks
    return total
