"""Puts the lab before other work on its machine, with the CPU weight of one cgroup.

That cgroup holds nothing but the lab, and Docker creates the lab's containers in it. The lab's
other processes join it in subgroups that are named after the cgroup they came from, such as
`from-user.slice`. So undoing the priority needs no other record.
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
SUBGROUP_PREFIX = "from-"

DEFAULT_WEIGHT = 100
"""Weights are in systemd's CPUWeight units on both cgroup versions."""
_DEFAULT_V1_SHARES = 1024
PROCESSES_WEIGHT = 1600
"""The lab's own processes weigh as much as the node of Kafka and Consul's servers, so that no probe
waits for the nodes of the app."""

LAB_ADDRESS_PREFIX = "198.19."
"""Docker's proxy for a published port of the lab leads to such an address."""
EMPTYING_PASSES = 5
"""A process can start a child while it is moved, so a subgroup may need more than one pass."""


class LabCgroup:
    """Represents the lab's cgroup, which is found as an ancestor of the agent's own.

    On cgroup v1, it has one folder for each controller. On v2, the only controller is named "".

    Raises:
        CommandFailed: the agent runs in another cgroup, as on an existing cluster.
    """

    def __init__(self, proc: Path = PROC, groups: Path = CGROUPS) -> None:
        self._proc = proc
        self._is_v1 = (groups / "cpu/cpu.shares").exists()
        if self._is_v1:
            cpu_controller = "cpu"
            self._roots = {"cpu": groups / "cpu", "cpuacct": groups / "cpuacct"}
        else:
            cpu_controller = ""
            self._roots = {"": groups}

        lab_path = _lab_ancestor(self._cgroup_of("self", cpu_controller))
        self._folders = {controller: root / lab_path for controller, root in self._roots.items()}
        self._cpu_folder = self._folders[cpu_controller]

    def weight(self) -> int:
        """Return the weight of the lab against the other work."""
        if self._is_v1:
            shares = int((self._cpu_folder / "cpu.shares").read_text(encoding="ascii"))
            return round(shares * DEFAULT_WEIGHT / _DEFAULT_V1_SHARES)
        return int((self._cpu_folder / "cpu.weight").read_text(encoding="ascii"))

    def used_s(self) -> float:
        """Return the CPU seconds that the lab has used."""
        if self._is_v1:
            used_ns = (self._folders["cpuacct"] / "cpuacct.usage").read_text(encoding="ascii")
            return int(used_ns) / 1e9

        lines = (self._cpu_folder / "cpu.stat").read_text(encoding="ascii").splitlines()
        counters = dict(line.split() for line in lines)
        return int(counters["usage_usec"]) / 1e6

    def raise_priority(self, weight: int, pids: Iterable[int]) -> None:
        """Set the lab's weight, and move these processes into its cgroup.

        Children that the processes start later are in the cgroup too. The call is idempotent.
        """
        self._write_weight(self._cpu_folder, weight)
        for pid in pids:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # It has exited.
                self._move_in(pid)

    def restore_priority(self) -> None:
        """Undo `raise_priority`. The call is idempotent."""
        if self.weight() != DEFAULT_WEIGHT:
            self._write_weight(self._cpu_folder, DEFAULT_WEIGHT)

        for controller, folder in self._folders.items():
            for subgroup in folder.glob(f"{SUBGROUP_PREFIX}*"):
                _remove_subgroup(subgroup, self._roots[controller])

    def _move_in(self, pid: int) -> None:
        for controller, folder in self._folders.items():
            origin = self._cgroup_of(str(pid), controller).lstrip("/")
            is_inside = (self._roots[controller] / origin).is_relative_to(folder)
            if is_inside:
                continue

            subgroup = folder / (SUBGROUP_PREFIX + quote(origin, safe="@:"))
            subgroup.mkdir(exist_ok=True)
            if folder == self._cpu_folder:
                self._write_weight(subgroup, PROCESSES_WEIGHT)
            (subgroup / "cgroup.procs").write_text(str(pid), encoding="ascii")

    def _write_weight(self, folder: Path, weight: int) -> None:
        if self._is_v1:
            shares = weight * _DEFAULT_V1_SHARES // DEFAULT_WEIGHT
            (folder / "cpu.shares").write_text(str(shares), encoding="ascii")
        else:
            (folder / "cpu.weight").write_text(str(weight), encoding="ascii")

    def _cgroup_of(self, pid_or_self: str, controller: str) -> str:
        text = (self._proc / pid_or_self / "cgroup").read_text(encoding="utf-8")
        for line in text.splitlines():
            _, controllers, path = line.split(":", 2)
            if controller in controllers.split(","):
                return path
        return "/"


def docker_helper_pids() -> list[int]:
    """Return Docker's processes that carry only the lab's traffic.

    These are the proxies of the lab's ports, and the shim of the agent's container.
    """
    proxies = [pid for pid in processes.pids_named("docker-proxy") if _leads_to_lab(pid)]
    shims = [pid for pid in processes.pids_named("containerd-shim") if pid == os.getppid()]
    return proxies + shims


def _leads_to_lab(proxy_pid: int) -> bool:
    arguments = processes.cmdline(proxy_pid)
    return any(argument.startswith(LAB_ADDRESS_PREFIX) for argument in arguments)


def _lab_ancestor(agent_cgroup: str) -> Path:
    """Cut the path after the lab's cgroup: "/cascadelab.slice/ID" becomes "cascadelab.slice"."""
    parts = Path(agent_cgroup).parts[1:]
    for depth, part in enumerate(parts, start=1):
        if part.removesuffix(".slice") == CGROUP_NAME:
            return Path(*parts[:depth])
    raise CommandFailed("find the lab's cgroup", "the node agent runs outside it")


def _remove_subgroup(subgroup: Path, root: Path) -> None:
    """Move the processes of a subgroup back to where they came from, and remove the subgroup."""
    for _ in range(EMPTYING_PASSES):
        try:
            _move_processes_back(subgroup, root)
            subgroup.rmdir()
        except OSError as error:
            # EBUSY means that the subgroup has a new process, or that the root cgroup accepts none.
            # In the second case, the subgroup stays until `lab down`, without a weight.
            if error.errno == errno.EBUSY:
                continue
            # A subgroup vanishes if another session is undoing the priority too.
            if error.errno not in (errno.ENOENT, errno.ENODEV):
                raise
        return  # The subgroup is gone.


def _move_processes_back(subgroup: Path, root: Path) -> None:
    origin = root / unquote(subgroup.name.removeprefix(SUBGROUP_PREFIX))
    for pid in (subgroup / "cgroup.procs").read_text(encoding="ascii").split():
        target = origin if origin.is_dir() else root  # The origin may have been removed meanwhile.
        with contextlib.suppress(ProcessLookupError):
            (target / "cgroup.procs").write_text(pid, encoding="ascii")
