"""Reads and changes counters and settings of the whole machine."""

import contextlib
import errno
import ipaddress
import os
import socket
import struct
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from . import processes
from .failure import CommandFailed
from .priority import LabCgroup
from .processes import PROC, TICKS_PER_S

INOTIFY_LIMIT_FILE = PROC / "sys/fs/inotify/max_user_instances"
START_TIME_TOLERANCE_S = 2.0
"""The kernel recomputes its boot time when the clock is corrected, so start times can shift a little."""
LAB_SHARE_MAX = 0.85
"""The lab can take this share of the CPU. The Docker daemon, the kernel and the other work keep the rest."""

SPEED_TRIALS, SPEED_TRIAL_PAUSE_S = 10, 0.1
"""A shared core can switch between full and half speed several times a second, so one trial does not show its capacity."""

LAB_NETWORK = ipaddress.IPv4Network("198.18.0.0/15")
"""All addresses of the lab are in RFC 2544's benchmarking range."""
ROUTE_METRIC = 4096
"""The blackhole route has this metric, so that the route of any existing bridge wins."""
_RTM_NEWROUTE, _RTM_DELROUTE = 24, 25
_NLM_F_REQUEST, _NLM_F_ACK, _NLM_F_CREATE_EXCL = 0x1, 0x4, 0x600  # 0x600 is NLM_F_CREATE | NLM_F_EXCL.
_MAIN_TABLE, _PROTO_STATIC, _SCOPE_UNIVERSE, _RTN_BLACKHOLE = 254, 4, 0, 6
_RTA_DST, _RTA_PRIORITY = 1, 6
"""These numbers are from Linux's rtnetlink.h and netlink.h."""


@dataclass(frozen=True, slots=True)
class MachineCpu:
    """Holds the machine's CPU seconds since boot, summed over all cores. The hypervisor gave the stolen ones to other machines.

    `lab_s` counts what the lab has used. It is None where the lab cannot come before other work, as on an existing cluster.
    """

    idle_s: float
    stolen_s: float
    all_s: float
    lab_s: float | None = None

    def spare_share_since(self, before: "MachineCpu") -> float:
        """Return the share of the CPU that the lab could have used in addition: idle time, or time that it can take from other work."""
        all_s = max(self.all_s - before.all_s, 1e-9)
        idle_share = (self.idle_s - before.idle_s) / all_s
        if self.lab_s is None or before.lab_s is None:
            return idle_share
        taken_s = (self.lab_s - before.lab_s) + (self.stolen_s - before.stolen_s)
        return max(idle_share, LAB_SHARE_MAX - taken_s / all_s)


def cpu_seconds() -> MachineCpu:
    """Read the machine's CPU counters from /proc/stat, and the lab's from its cgroup."""
    with (PROC / "stat").open(encoding="ascii") as opened:
        user, nice, system, idle, waiting, irq, soft, stolen = (int(ticks) / TICKS_PER_S for ticks in opened.readline().split()[1:9])
    lab_s = None
    with contextlib.suppress(CommandFailed, OSError):
        lab_s = LabCgroup().used_s()
    return MachineCpu(idle + waiting, stolen, user + nice + system + idle + waiting + irq + soft + stolen, lab_s)


def idle_and_total_cpu_seconds() -> dict[str, tuple[float, float]]:
    """Return the idle and the total CPU seconds of the machine (`cpu`) and of each core (`cpu0`) from /proc/stat."""
    rows = (line.split() for line in (PROC / "stat").read_text(encoding="ascii").splitlines() if line.startswith("cpu"))
    return {row[0]: (sum(map(int, row[4:6])) / TICKS_PER_S, sum(map(int, row[1:9])) / TICKS_PER_S) for row in rows}


def raise_inotify_limit(at_least: int = 0) -> int:
    """Raise the limit of inotify instances per user to `at_least` if it is lower, and return the previous limit."""
    before = int(INOTIFY_LIMIT_FILE.read_text(encoding="ascii"))
    if before < at_least:
        INOTIFY_LIMIT_FILE.write_text(str(at_least), encoding="ascii")
    return before


def set_blackhole_route(cidr: str, *, present: bool) -> None:
    """Add or remove a route that drops packets to these addresses. The call is idempotent.

    Raises:
        OSError: the kernel refused the change.
        ValueError: the addresses are not all in the lab's range.
    """
    if sys.platform != "linux":  # The agent always runs on Linux, but the lab imports this module on macOS too.
        raise OSError(errno.ENOSYS, "only Linux has such routes")
    network = ipaddress.IPv4Network(cidr)
    if not network.subnet_of(LAB_NETWORK):
        raise ValueError(f"{cidr} is not in the lab's range {LAB_NETWORK}")
    protocol = _PROTO_STATIC if present else 0  # When deleting, 0 matches a route of any protocol.
    route = struct.pack("=BBBBBBBBI", socket.AF_INET, network.prefixlen, 0, 0, _MAIN_TABLE, protocol, _SCOPE_UNIVERSE, _RTN_BLACKHOLE, 0)
    body = route + struct.pack("=HH4s", 8, _RTA_DST, network.network_address.packed) + struct.pack("=HHI", 8, _RTA_PRIORITY, ROUTE_METRIC)
    flags = _NLM_F_REQUEST | _NLM_F_ACK | (_NLM_F_CREATE_EXCL if present else 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.sendall(struct.pack("=IHHII", 16 + len(body), _RTM_NEWROUTE if present else _RTM_DELROUTE, flags, 1, 0) + body)
        code = -struct.unpack_from("=i", kernel.recv(4096), 16)[0]
    if code not in (0, errno.EEXIST if present else errno.ESRCH):
        raise OSError(code, os.strerror(code))


def has_blackhole(cidr: str) -> bool:
    """Return whether a blackhole route to these addresses exists."""
    first = ipaddress.IPv4Network(cidr).network_address.packed[::-1].hex().upper()
    routes = (line.split() for line in (PROC / "net/route").read_text(encoding="ascii").splitlines())
    return any(route[:2] == ["*", first] for route in routes)


def fixed_work_cpu_s(cores: Sequence[int] = (), pause_s: float = SPEED_TRIAL_PAUSE_S) -> float:
    """Return the mean CPU time of a short loop. The time that it waits for a core does not count.

    The trials take turns on `cores`, because cores can differ in kind and in clock. Without
    `cores`, the kernel chooses.
    """
    used_s = 0.0
    for trial in range(SPEED_TRIALS):
        time.sleep(pause_s)
        core = cores[trial % len(cores)] if cores else None
        with _running_on(core):
            before_s = time.thread_time()
            sum(number * number for number in range(20_000))
            used_s += time.thread_time() - before_s
    return used_s / SPEED_TRIALS


@contextlib.contextmanager
def _running_on(core: int | None) -> Iterator[None]:
    """Move this thread to one core, and release it afterwards, since it runs other commands too."""
    # The agent always runs on Linux, but the lab imports this module on macOS too.
    if sys.platform != "linux" or core is None:
        yield
        return

    allowed_cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {core})
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed_cores)


def is_process(pid: int, started_s: float) -> bool:
    """Return whether this machine has a process with this pid and start time. The lab may run on another machine, or in a container."""
    return abs(started_s - processes.start_time_s(pid)) < START_TIME_TOLERANCE_S


def read_file_end(file: Path, size: int) -> bytes:
    """Return the last `size` bytes of a file, or nothing if the file was deleted in the meantime."""
    try:
        with file.open("rb") as opened:
            opened.seek(max(0, opened.seek(0, os.SEEK_END) - size))
            return opened.read()
    except FileNotFoundError:
        return b""


def write_atomically(file: Path, text: str) -> None:
    """Replace a file so that no reader sees a part of it, and create missing folders."""
    file.parent.mkdir(parents=True, exist_ok=True)
    temporary = file.with_name(f".{file.name}.draft")
    temporary.write_text(text, encoding="utf-8")
    temporary.replace(file)
