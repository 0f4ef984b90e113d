"""Finds a running container engine, or starts one for the lab that cleans up after itself.

The *engine* is the Docker daemon that runs the nodes. If none is running and the user is root, the
lab starts its *own* engine: Debian's dockerd in a session of its own. That engine keeps its images
in the lab's cache, and everything else below /run. The lab never stops any other engine.
"""

import contextlib
import json
import os
import signal
import sys
from collections.abc import Mapping, Sequence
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
from lab.core import paths
from lab.core.clock import Clock
from lab.core.errors import Refused, Unavailable
from lab.core.files import write_atomically
from lab.core.progress import Progress

ENGINE_RUN_FOLDER = Path("/run/cascade-lab-engine")
"""This folder holds the own engine's pid file, sockets and saved state. A reboot removes it."""

PID_FILE_NAME = "dockerd.pid"
SAVED_NETWORK_FILE_NAME = "before.json"

BRIDGE_ADDRESS = "198.19.177.1/24"
"""Like all of the lab's addresses, this one is in `lab.clusters.kind.host.LAB_ADDRESS_RANGE`."""

NETWORK_POOL = "base=198.19.184.0/21,size=24"
"""A network without a given range gets one from this pool, apart from the lab's own ranges."""

PARENT_CGROUP = "docker"
"""dockerd leaves this cgroup behind (Docker's reference, dockerd, "Default cgroup parent")."""

KERNEL_LOG = Path("/dev/kmsg")
"""The kubelet reads OOM kills from this device, and exits without it."""

START_TIMEOUT_S = 60.0
"""dockerd answers after 1 to 3 s, but much later on a busy disk."""

STOP_TIMEOUT_S = 40.0
"""dockerd gives containers 15 s to stop, and then kills them."""


@dataclass(frozen=True, slots=True)
class Engine:
    """Holds the address of a running engine, as in DOCKER_HOST, and whether the lab started it."""

    host: str
    ours: bool


def find_running_engine() -> Engine | None:
    """Return the engine that the user has chosen, if it answers."""
    chosen = address()
    if ping(chosen.unencrypted_host) != "answers":
        return None

    is_ours = chosen.host == DEFAULT_HOST and own_dockerd_pid() is not None
    return Engine(chosen.host, ours=is_ours)


def ensure_engine(progress: Progress, clock: Clock | None = None) -> Engine:
    """Return the running engine, or start the lab's own. Missing programs are installed first.

    Raises:
        Refused: the lab cannot use the chosen engine, or this user cannot install one.
        Unavailable: this user cannot start an engine, or the started engine does not answer.
    """
    running = find_running_engine()
    is_ours = running is not None and running.ours
    obstacle = find_engine_obstacle(read_engine_info(running), ours=is_ours)
    if obstacle:
        tried = f"use the container engine at {address().description}"
        raise Refused(tried, obstacle.why, obstacle.fix)

    if running:
        tools = [name for name in packages.ENGINE_TOOLS if name not in packages.DAEMON_ONLY_TOOLS]
        packages.install_missing(tools, progress)
        return running

    packages.install_missing(packages.ENGINE_TOOLS, progress)
    running = find_running_engine()  # With systemd, the installation starts the engine.
    return running or _start_own_engine(progress, clock or SystemClock())


def stop_own_engine(progress: Progress, clock: Clock | None = None) -> bool:
    """Stop the lab's own engine, and return whether it was running.

    Its mounts, bridge, firewall rules and sockets are removed, also if it was killed earlier. The
    images stay in the cache.
    """
    pid = own_dockerd_pid()
    if pid is None:
        can_clean_up = os.geteuid() == 0 and ENGINE_RUN_FOLDER.exists()
        if not can_clean_up:
            return False

    with progress.step("Stopping the lab's own container engine", STOP_TIMEOUT_S) as step:
        if pid is not None:
            step.set_detail(f"dockerd, pid {pid}")
            _stop_daemons(pid, clock or SystemClock())
        _remove_leftovers()
    return pid is not None


def has_leftovers() -> bool:
    """Return whether the lab's own engine ended without `stop_own_engine`, by a reboot or SIGKILL.

    Only a running engine can remove the containers that are left.
    """
    if os.geteuid() != 0 or own_dockerd_pid() is not None:
        return False

    containers_folder = _data_root() / "containers"
    return ENGINE_RUN_FOLDER.exists() or any(containers_folder.glob("*"))


def own_dockerd_pid() -> int | None:
    """Return the pid of the lab's own dockerd, or None if it is not running for this user."""
    pid_file = ENGINE_RUN_FOLDER / PID_FILE_NAME
    try:
        pid = int(pid_file.read_text())
        argv = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except (FileNotFoundError, PermissionError, ProcessLookupError, ValueError):
        return None

    # Another program may have reused the pid. Only the lab's dockerd names the pid file.
    return pid if str(pid_file).encode() in argv else None


def read_engine_info(running: Engine | None) -> dict[str, Any]:
    """Return the fields of `docker info` and `docker version`; none if no engine is running."""
    if running is None:
        return {}
    with contextlib.closing(Docker()) as docker:
        return docker.info()


def has_kernel_log(info: Mapping[str, Any]) -> bool | None:
    """Return whether a running engine's nodes would get `KERNEL_LOG`, or None if not known yet."""
    if not is_remote(info):
        # Docker passes no links on to a container.
        return KERNEL_LOG.is_char_device() and not KERNEL_LOG.is_symlink()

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


def _data_root() -> Path:
    return paths.cache() / "engine"


def _start_own_engine(progress: Progress, clock: Clock) -> Engine:
    if os.geteuid() != 0:
        cause = f"none is running at {SOCKET}, and starting one requires root"
        raise Unavailable("reach a container engine", cause, find_product(DEFAULT_HOST).start)

    log = paths.cache() / "logs" / "engine.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.unlink(missing_ok=True)
    _prepare_run_folder()

    with progress.step("Starting the lab's own container engine", START_TIMEOUT_S) as step:
        step.set_detail(f"log {log}")
        pid = shell.spawn(_dockerd_command(), log=log)
        if _wait_for_answer(pid, clock):
            step.set_detail("lab down stops it")
            return Engine(DEFAULT_HOST, ours=True)

    last_lines = log.read_text(errors="replace").splitlines()[-10:]
    raise Unavailable("start the container engine", "\n".join(last_lines), f"read {log}")


def _prepare_run_folder() -> None:
    """Create `ENGINE_RUN_FOLDER`, and save there the network settings that dockerd will change."""
    ENGINE_RUN_FOLDER.mkdir(mode=0o700, parents=True, exist_ok=True)

    # dockerd does not start if another program now has the pid in an old file.
    (ENGINE_RUN_FOLDER / PID_FILE_NAME).unlink(missing_ok=True)

    # After a killed engine, keep the settings from before that engine's start.
    saved_network = ENGINE_RUN_FOLDER / SAVED_NETWORK_FILE_NAME
    if not saved_network.exists():
        write_atomically(saved_network, json.dumps(firewall.read_network_settings()))


def _dockerd_command() -> list[str]:
    argv = [
        "dockerd",
        *("--host", f"unix://{SOCKET}"),
        *("--data-root", str(_data_root())),
        *("--exec-root", str(ENGINE_RUN_FOLDER / "exec")),
        *("--pidfile", str(ENGINE_RUN_FOLDER / PID_FILE_NAME)),
        *("--bip", BRIDGE_ADDRESS),
        *("--default-address-pool", NETWORK_POOL),
        *("--log-opt", "max-size=16m"),
        *("--log-opt", "max-file=2"),
    ]

    # runc cannot start a privileged container on a host that withholds capabilities.
    if missing_capabilities():
        runtime = _install_boundcaps()
        argv += ["--add-runtime", f"boundcaps={runtime}", "--default-runtime", "boundcaps"]
    return argv


def _install_boundcaps() -> Path:
    """Copy the runtime scripts/boundcaps into the cache, and return the copy's path."""
    script = (paths.project() / "scripts" / "boundcaps").read_text()
    _, body = script.split("\n", 1)

    # The copy names this Python, because a version manager's shim would add 100 ms to every exec.
    copy = paths.cache() / "bin" / "boundcaps"
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.write_text(f"#!{Path(sys.executable).resolve()} -IS\n{body}")
    copy.chmod(0o755)
    return copy


def _wait_for_answer(dockerd_pid: int, clock: Clock) -> bool:
    """Wait until the new dockerd answers. Return False if it exits or the time is up."""
    deadline_s = clock.now_s() + START_TIMEOUT_S
    while clock.now_s() < deadline_s:
        if ping(DEFAULT_HOST) == "answers":
            return True
        if not Path(f"/proc/{dockerd_pid}/exe").exists():
            return False
        clock.sleep(0.2)
    return False


def _stop_daemons(dockerd_pid: int, clock: Clock) -> None:
    """Ask dockerd to stop, and kill it and its containerd if they do not end in time."""
    pids = [dockerd_pid]
    containerd_pid_file = ENGINE_RUN_FOLDER / "exec" / "containerd" / "containerd.pid"
    if containerd_pid_file.exists():
        pids.append(int(containerd_pid_file.read_text()))

    _signal_if_running(dockerd_pid, signal.SIGTERM)
    if _wait_for_exit(pids, clock):
        return

    for pid in pids:
        _signal_if_running(pid, signal.SIGKILL)
    if not _wait_for_exit(pids, clock):
        raise Unavailable(
            f"end the container engine, pid {dockerd_pid}",
            f"still running {STOP_TIMEOUT_S:.0f} s after SIGKILL",
            f"ps -o pid,stat,wchan,args -p {dockerd_pid}",
        )


def _wait_for_exit(pids: Sequence[int], clock: Clock) -> bool:
    """Wait up to `STOP_TIMEOUT_S` for the processes to end, and return whether all did."""
    deadline_s = clock.now_s() + STOP_TIMEOUT_S
    while clock.now_s() < deadline_s and any(map(_is_running, pids)):
        clock.sleep(0.1)
    return not any(map(_is_running, pids))


def _signal_if_running(pid: int, signal_number: signal.Signals) -> None:
    if _is_running(pid):
        os.kill(pid, signal_number)


def _is_running(pid: int) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False

    # The line reads "PID (NAME) STATE ...", and the name may contain spaces and parentheses.
    _, after_name = stat.rsplit(")", 1)
    state = after_name.split()[0]
    return state != "Z"


def _remove_leftovers() -> None:
    """Remove what dockerd leaves behind: mounts, a cgroup, network settings and files."""
    # In reverse order, a mount comes before the one that contains it.
    for mount_point in sorted(_engine_mount_points(), reverse=True):
        shell.run_unchecked(["umount", "--lazy", mount_point], timeout_s=10)
    _remove_cgroup(PARENT_CGROUP)

    saved_network = ENGINE_RUN_FOLDER / SAVED_NETWORK_FILE_NAME
    settings = json.loads(saved_network.read_text()) if saved_network.exists() else {}
    firewall.restore_network_settings(settings)

    SOCKET.unlink(missing_ok=True)
    shell.run_unchecked(["rm", "-rf", str(ENGINE_RUN_FOLDER)], timeout_s=30)


def _engine_mount_points() -> list[str]:
    """Return the mount points at or below the own engine's two folders."""
    prefixes = (f"{ENGINE_RUN_FOLDER}/", f"{_data_root()}/")
    mount_points = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    return [mount_point for mount_point in mount_points if f"{mount_point}/".startswith(prefixes)]


def _remove_cgroup(name: str, cgroups_root: Path = Path("/sys/fs/cgroup")) -> None:
    """Remove an engine's cgroup from every hierarchy, unless it still has a container.

    On cgroup v1 the file cache of an ended container keeps its dead subgroup alive, so with each
    run the kernel would use more memory. The kernel frees such a subgroup only while no other
    container of this engine runs.
    """
    for group in (cgroups_root / name, *cgroups_root.glob(f"*/{name}")):
        if not group.is_dir():
            continue  # Some hierarchies have two names, so the group may be gone already.
        has_container = any(child.is_dir() for child in group.iterdir())
        if has_container:
            continue

        with contextlib.suppress(OSError):  # It is harmless if the kernel reports a busy group.
            force_empty = group / "memory.force_empty"
            if force_empty.exists():
                force_empty.write_text("0", encoding="ascii")
            group.rmdir()
