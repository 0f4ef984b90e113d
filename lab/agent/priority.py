"""Puts the lab before other work on its machine, with the CPU weight of one cgroup that holds nothing but the lab.

Docker creates the lab's containers in that cgroup. The lab's processes outside them join it in subgroups that are named after the cgroup
they came from, so undoing it needs no other record.
"""

import contextlib
import errno
import os
from collections.abc import Iterable
from pathlib import Path
from urllib.parse import quote, unquote

from . import processes
from .failure import CommandFailed
from .processes import CGROUPS, PROC

CGROUP_NAME = "cascadelab"
"""The name has no hyphen, because systemd would nest the slice at each one."""

DEFAULT_WEIGHT = 100
"""Weights are in systemd's CPUWeight units on both cgroup versions."""

PROCESSES_WEIGHT = 1600
"""The lab's own processes weigh as much as the core node, so that no probe waits for an app node."""

SUBGROUP_PREFIX = "from-"
LAB_ADDRESS_PREFIX = "198.19."
"""Docker's proxy for a published port of the lab leads to such an address."""

EMPTYING_PASSES = 5
"""A process can start a child while it is moved, so a subgroup may need more than one pass."""


class LabCgroup:
    """Represents the cgroup that holds the agent's own container, on cgroup v1 or v2.

    Raises:
        CommandFailed: the agent runs in another cgroup, as on an existing cluster.
    """

    def __init__(self, proc: Path = PROC, groups: Path = CGROUPS) -> None:
        self._proc = proc
        self._v1 = (groups / "cpu/cpu.shares").exists()
        self._roots = {name: groups / name for name in ("cpu", "cpuacct")} if self._v1 else {"": groups}
        parts = Path(self._cgroup_of("self", next(iter(self._roots)))).parts[1:]
        depth = next((number for number, part in enumerate(parts, 1) if part.removesuffix(".slice") == CGROUP_NAME), None)
        if depth is None:
            raise CommandFailed("find the lab's cgroup", "the node agent runs outside it")
        self._folders = {controller: root.joinpath(*parts[:depth]) for controller, root in self._roots.items()}
        self._cpu_folder = next(iter(self._folders.values()))

    def weight(self) -> int:
        """Return the weight of the lab against the other work."""
        text = (self._cpu_folder / ("cpu.shares" if self._v1 else "cpu.weight")).read_text(encoding="ascii")
        return round(int(text) * DEFAULT_WEIGHT / 1024) if self._v1 else int(text)

    def used_s(self) -> float:
        """Return the CPU seconds that the lab has used."""
        if self._v1:
            return int((self._folders["cpuacct"] / "cpuacct.usage").read_text(encoding="ascii")) / 1e9
        counters = dict(line.split() for line in (self._cpu_folder / "cpu.stat").read_text(encoding="ascii").splitlines())
        return int(counters["usage_usec"]) / 1e6

    def raise_priority(self, weight: int, pids: Iterable[int]) -> None:
        """Set the lab's weight, and move these processes into its cgroup. Their later children follow them. The call is idempotent."""
        self._write_weight(self._cpu_folder, weight)
        for pid in pids:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The process has exited.
                self._move_in(pid)

    def restore_priority(self) -> None:
        """Undo `raise_priority`. The call is idempotent."""
        if self.weight() != DEFAULT_WEIGHT:
            self._write_weight(self._cpu_folder, DEFAULT_WEIGHT)
        for controller, folder in self._folders.items():
            for subgroup in folder.glob(f"{SUBGROUP_PREFIX}*"):
                _dissolve(subgroup, self._roots[controller])

    def _move_in(self, pid: int) -> None:
        for controller, folder in self._folders.items():
            origin = self._cgroup_of(str(pid), controller).lstrip("/")
            if (self._roots[controller] / origin).is_relative_to(folder):
                continue
            subgroup = folder / f"{SUBGROUP_PREFIX}{quote(origin, safe='@:')}"
            subgroup.mkdir(exist_ok=True)
            if folder == self._cpu_folder:
                self._write_weight(subgroup, PROCESSES_WEIGHT)
            (subgroup / "cgroup.procs").write_text(str(pid), encoding="ascii")

    def _write_weight(self, folder: Path, weight: int) -> None:
        name, value = ("cpu.shares", weight * 1024 // DEFAULT_WEIGHT) if self._v1 else ("cpu.weight", weight)
        (folder / name).write_text(str(value), encoding="ascii")

    def _cgroup_of(self, process: str, controller: str) -> str:
        lines = (line.split(":", 2) for line in (self._proc / process / "cgroup").read_text(encoding="utf-8").splitlines())
        return next((path for _, controllers, path in lines if controller in controllers.split(",")), "/")


def docker_helper_pids() -> list[int]:
    """Return Docker's processes that carry only the lab's traffic: the proxies of its ports, and the shim of the agent's container."""
    proxies = [
        pid
        for pid in processes.pids_named("docker-proxy")
        if any(argument.startswith(LAB_ADDRESS_PREFIX) for argument in processes.cmdline(pid))
    ]
    shims = [pid for pid in processes.pids_named("containerd-shim") if pid == os.getppid()]
    return [*proxies, *shims]


def _dissolve(subgroup: Path, root: Path) -> None:
    """Move the processes back, or to the root if their cgroup has been removed meanwhile, and remove the subgroup."""
    origin = root / unquote(subgroup.name.removeprefix(SUBGROUP_PREFIX))
    for _ in range(EMPTYING_PASSES):
        try:
            for pid in (subgroup / "cgroup.procs").read_text(encoding="ascii").split():
                with contextlib.suppress(ProcessLookupError):
                    ((origin if origin.is_dir() else root) / "cgroup.procs").write_text(pid, encoding="ascii")
            subgroup.rmdir()
        except OSError as error:
            if error.errno == errno.EBUSY:  # It has a new process. If the root takes none, it stays until `lab down`, without a weight.
                continue
            if error.errno not in (errno.ENOENT, errno.ENODEV):  # Another session is undoing the priority too.
                raise
        return
