"""Finds a running container engine, or starts one for the lab that cleans up after itself.

The lab's engine is Debian's dockerd in its own session. Its images are kept in the cache, everything else is below /run.
"""

import contextlib
import json
import os
import signal
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.adapters import packages, shell
from lab.adapters.capabilities import missing_capabilities
from lab.adapters.clock import SystemClock
from lab.adapters.docker import Docker
from lab.adapters.engine_address import DEFAULT_HOST, SOCKET, address, ping
from lab.adapters.engine_products import find_product
from lab.clusters.kind import firewall
from lab.clusters.kind.obstacles import find_engine_obstacle, is_remote
from lab.core.clock import Clock
from lab.core.errors import Refused, Unavailable
from lab.core.files import write_atomically
from lab.core.paths import cache, project
from lab.core.progress import Progress

ENGINE_RUN_FOLDER = Path("/run/cascade-lab-engine")
"""This folder holds the pid file, sockets and saved state of the lab's engine; a reboot removes it."""

BRIDGE_ADDRESS = "198.19.177.1/24"
"""Like all of the lab's addresses, this one is in `lab.clusters.kind.host.LAB_ADDRESS_RANGE`."""

NETWORK_POOL = "base=198.19.184.0/21,size=24"
"""Networks without a given range get one from this pool, which does not overlap with the lab's own ranges."""

PARENT_CGROUP = "docker"
"""dockerd leaves this parent cgroup behind (Docker's reference, dockerd, "Default cgroup parent")."""

KERNEL_LOG = Path("/dev/kmsg")
"""The kubelet reads OOM kills from this device, and exits without it."""

START_TIMEOUT_S = 60.0
"""dockerd answers after 1 to 3 s, but much later on a busy disk."""

STOP_TIMEOUT_S = 40.0
"""dockerd gives containers 15 s to stop, and then kills them."""


@dataclass(frozen=True, slots=True)
class Engine:
    """Holds the address of a running container engine, and whether the lab started it."""

    host: str
    ours: bool


def find_running_engine() -> Engine | None:
    """Return the engine that the user has chosen, if it answers."""
    host = address().host
    return (
        Engine(host, ours=host == DEFAULT_HOST and own_dockerd_pid() is not None) if ping(address().unencrypted_host) == "answers" else None
    )


def ensure_engine(progress: Progress, clock: Clock | None = None) -> Engine:
    """Find a running engine, or start one for the lab. Installs Docker first if possible, and reports it.

    Raises:
        Refused: the lab cannot use the chosen engine, or none is running, and this user cannot install or start one.
        Unavailable: the started engine does not answer.
    """
    running = find_running_engine()
    if problem := find_engine_obstacle(read_engine_info(running), ours=running is not None and running.ours):
        raise Refused(f"use the container engine at {address().description}", problem.why, problem.fix)
    if running:
        packages.install_missing([name for name in packages.ENGINE_TOOLS if name not in packages.DAEMON_ONLY_TOOLS], progress)
        return running
    packages.install_missing(packages.ENGINE_TOOLS, progress)
    running = find_running_engine()  # With systemd, the installation starts the engine.
    return running or _start_own_engine(progress, clock or SystemClock())


def stop_own_engine(progress: Progress, clock: Clock | None = None) -> bool:
    """Stop the lab's engine and remove its mounts, bridge, firewall rules and sockets. Returns False if there was none.

    The images stay in the cache. An engine that the lab did not start is never stopped.
    """
    pid = own_dockerd_pid()
    if pid is None and (os.geteuid() != 0 or not ENGINE_RUN_FOLDER.exists()):
        return False
    with progress.step("Stopping the lab's own container engine", STOP_TIMEOUT_S) as step:
        if pid is not None:
            step.set_detail(f"dockerd, pid {pid}")
            _stop_daemons(pid, clock or SystemClock())
        _remove_leftovers()
    return pid is not None


def has_leftovers() -> bool:
    """Return whether the lab's engine ended without `stop_own_engine` (a reboot, SIGKILL). Only a running engine can clean up."""
    return (
        os.geteuid() == 0
        and own_dockerd_pid() is None
        and (ENGINE_RUN_FOLDER.exists() or any((cache() / "engine" / "containers").glob("*")))
    )


def own_dockerd_pid() -> int | None:
    """Return the pid of this user's own dockerd for the lab, or None if it is not running. Detects a pid that another program has
    reused.
    """
    try:
        pid = int((ENGINE_RUN_FOLDER / "dockerd.pid").read_text())
        words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except (FileNotFoundError, PermissionError, ProcessLookupError, ValueError):
        return None
    return pid if str(ENGINE_RUN_FOLDER / "dockerd.pid").encode() in words else None


def read_engine_info(running: Engine | None) -> dict[str, Any]:
    """Return the output of `docker info` and `docker version`, or an empty dict if no engine is running."""
    if running is None:
        return {}
    with contextlib.closing(Docker()) as docker:
        return docker.info()


def has_kernel_log(info: Mapping[str, Any]) -> bool | None:
    """Return whether the nodes of this running engine would get `KERNEL_LOG`, or None if that cannot be found out yet."""
    if not is_remote(info):
        return KERNEL_LOG.is_char_device() and not KERNEL_LOG.is_symlink()  # Docker passes no links on to a container.
    with contextlib.suppress(Unavailable), contextlib.closing(Docker()) as docker:
        return docker.offers_device(str(KERNEL_LOG))
    return None


def find_name_conflicts() -> list[str]:
    """Return the foreign containers, networks and volumes that have names that the lab needs."""
    with contextlib.closing(Docker()) as docker:
        return docker.name_conflicts()


def has_agent() -> bool:
    """Return whether the node agent's container or volume exists."""
    with contextlib.closing(Docker()) as docker:
        return docker.has_agent()


def _start_own_engine(progress: Progress, clock: Clock) -> Engine:
    if os.geteuid() != 0:
        cause = f"none is running at {SOCKET}, and starting one requires root"
        raise Unavailable("reach a container engine", cause, find_product(DEFAULT_HOST).start)
    log = cache() / "logs" / "engine.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)
    ENGINE_RUN_FOLDER.mkdir(mode=0o700, parents=True, exist_ok=True)
    (ENGINE_RUN_FOLDER / "dockerd.pid").unlink(missing_ok=True)  # dockerd does not start if another program has this pid now
    if not (ENGINE_RUN_FOLDER / "before.json").exists():  # After a killed engine, keep the state from before its start.
        write_atomically(ENGINE_RUN_FOLDER / "before.json", json.dumps(firewall.read_network_settings()))
    with progress.step("Starting the lab's own container engine", START_TIMEOUT_S) as step:
        step.set_detail(f"log {log}")
        pid = shell.spawn(_dockerd_command(), log=log)
        end_s = clock.now_s() + START_TIMEOUT_S
        while clock.now_s() < end_s:
            if ping(DEFAULT_HOST) == "answers":
                step.set_detail("lab down stops it")
                return Engine(DEFAULT_HOST, ours=True)
            if not Path(f"/proc/{pid}/exe").exists():
                break
            clock.sleep(0.2)
    said = "\n".join(log.read_text(errors="replace").splitlines()[-10:])
    raise Unavailable("start the container engine", said, f"read {log}")


def _dockerd_command() -> list[str]:
    argv = ["dockerd", "--host", f"unix://{SOCKET}", "--data-root", str(cache() / "engine"), "--exec-root", str(ENGINE_RUN_FOLDER / "exec")]
    argv += ["--pidfile", str(ENGINE_RUN_FOLDER / "dockerd.pid"), "--bip", BRIDGE_ADDRESS, "--default-address-pool", NETWORK_POOL]
    argv += ["--log-opt", "max-size=16m", "--log-opt", "max-file=2"]
    return argv + (["--add-runtime", f"boundcaps={_install_shim()}", "--default-runtime", "boundcaps"] if missing_capabilities() else [])


def _install_shim() -> Path:
    """Install scripts/boundcaps with this Python as its interpreter: a version manager's shim would add 100 ms to every exec."""
    text = (project() / "scripts" / "boundcaps").read_text().split("\n", 1)[1]
    place = cache() / "bin" / "boundcaps"
    place.parent.mkdir(parents=True, exist_ok=True)
    place.write_text(f"#!{Path(sys.executable).resolve()} -IS\n{text}")
    place.chmod(0o755)
    return place


def _stop_daemons(pid: int, clock: Clock) -> None:
    """Stop dockerd and its containerd with SIGTERM, and then with SIGKILL."""
    containerd_pid = ENGINE_RUN_FOLDER / "exec" / "containerd" / "containerd.pid"
    pids = [pid, *([int(containerd_pid.read_text())] if containerd_pid.exists() else [])]
    for sign in (signal.SIGTERM, signal.SIGKILL):
        for daemon in pids if sign == signal.SIGKILL else [pid]:
            _signal_if_running(daemon, sign)
        end_s = clock.now_s() + STOP_TIMEOUT_S
        while clock.now_s() < end_s and any(_is_running(daemon) for daemon in pids):
            clock.sleep(0.1)
        if not any(_is_running(daemon) for daemon in pids):
            return
    raise Unavailable(
        f"end the container engine, pid {pid}", f"still running {STOP_TIMEOUT_S:.0f} s after SIGKILL", f"ps -o pid,stat,wchan,args -p {pid}"
    )


def _signal_if_running(pid: int, sign: signal.Signals) -> None:
    if _is_running(pid):
        os.kill(pid, sign)


def _is_running(pid: int) -> bool:
    """Return whether this process is running; a zombie is not."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False
    return stat.rsplit(")", 1)[1].split()[0] != "Z"


def _remove_leftovers() -> None:
    """Remove what dockerd leaves behind."""
    below = [str(ENGINE_RUN_FOLDER), str(cache() / "engine")]
    mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    for mount in sorted((place for place in mounts if any(place == root or place.startswith(f"{root}/") for root in below)), reverse=True):
        shell.run_unchecked(["umount", "--lazy", mount], timeout_s=10)
    _remove_cgroup(PARENT_CGROUP)
    firewall.restore_network_settings(
        json.loads((ENGINE_RUN_FOLDER / "before.json").read_text()) if (ENGINE_RUN_FOLDER / "before.json").exists() else {}
    )
    SOCKET.unlink(missing_ok=True)
    shell.run_unchecked(["rm", "-rf", str(ENGINE_RUN_FOLDER)], timeout_s=30)


def _remove_cgroup(name: str, groups: Path = Path("/sys/fs/cgroup")) -> None:
    """Remove an engine's control group from every hierarchy, with its dead subgroups. A group with a container stays.

    On cgroup v1 the file cache of an ended container keeps its group, and with each run the kernel would use more memory. It frees a group
    only while no other container of this engine runs.
    """
    for group in (groups / name, *groups.glob(f"*/{name}")):
        if not group.is_dir() or any(child.is_dir() for child in group.iterdir()):
            continue  # Some hierarchies have two names.
        with contextlib.suppress(OSError):  # It is harmless if the kernel reports the group as busy.
            if (pages := group / "memory.force_empty").exists():
                pages.write_text("0", encoding="ascii")
            group.rmdir()
