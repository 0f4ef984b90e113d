"""Runs a command on cgroup v2, on a host that has mounted the version 1 controllers: `python -m tests.cluster.cgroup2 COMMAND...`.

COMMAND runs in a copy of the checkout, and no container engine may be running before. Unused controllers move to version 2, and are
mounted again at the end. The memory controller is usually in use and stays, so the copy sets no memory limits. The kubelet then resets
the pods' CPU weight each minute, and this script restores it. A host with version 2 needs none of this.
"""

import re
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.core.nodes import PODS
from lab.core.paths import project

ROOT = Path("/sys/fs/cgroup")
CONTROLLERS = ("cpu", "cpuacct", "cpuset", "blkio", "devices", "freezer", "pids")
KUBELETS_WEIGHT = 200
"""The kubelet's own weight of all pods is 39 per core, and the lab's is larger than this."""
NEEDED = {"cpu", "cpuset", "io", "pids"}
PARTS = ("lab", "manifests", "images", "loadtests", "scripts", "kind-config.yaml", "kind-neighbour.yaml")
FOR_MAKE = ("Makefile", "pyproject.toml", "uv.lock", "README.md", "LICENSE")
UNMOUNT_ALLOWED_S = 60
"""A compiler that has just been started may end within this time."""
ENTER = 'umount --recursive /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"'


class UnsupportedHost(Exception):
    """This host cannot run the lab on cgroup v2."""


@contextmanager
def prefix() -> Iterator[list[str]]:
    """Yield the arguments that make the following command see cgroup v2.

    Raises:
        CannotTry: a controller is in use, or the host does not let go of it.
    """
    if (ROOT / "cgroup.controllers").exists():
        raise UnsupportedHost("this host has cgroup v2, and all other tests ran on it")
    mounted = [name for name in CONTROLLERS if (ROOT / name).is_mount()]
    if used := [name for name in mounted if any(child.is_dir() for child in (ROOT / name).iterdir())]:
        raise UnsupportedHost(f"the version 1 controllers {', '.join(used)} are in use")
    try:
        for name in mounted:
            _unmount(ROOT / name)
        _await_controllers()
        yield ["unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, "sh"]
    finally:
        for name in mounted:
            if not (ROOT / name).is_mount():
                subprocess.run(["mount", "-t", "cgroup", "-o", name, "cgroup", ROOT / name], check=True)


def _unmount(place: Path) -> None:
    """Unmount the version 1 controllers. Programs built with Go 1.25 or later hold the `cpu` controller while they run."""
    clock = SystemClock()
    for _ in range(UNMOUNT_ALLOWED_S):
        ran = subprocess.run(["umount", place], capture_output=True, text=True, check=False)
        if ran.returncode == 0:
            return
        clock.sleep(1)
    raise UnsupportedHost(f"{ran.stderr.strip()}; `lsof {place}` shows by whom")


def _await_controllers() -> None:
    clock, offered = SystemClock(), set[str]()
    for _ in range(50):  # the kernel hands them over a moment later
        offered = set((ROOT / "unified" / "cgroup.controllers").read_text().split())
        if offered >= NEEDED:
            return
        clock.sleep(0.1)
    raise UnsupportedHost(f"cgroup v2 did not get the controllers {', '.join(sorted(NEEDED - offered))}")


def copy_of_lab(folder: Path) -> None:
    """Copy what the lab runs from, without memory limits."""
    for part in PARTS + FOR_MAKE:
        source = project() / part
        if source.is_dir():
            shutil.copytree(source, folder / part, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(source, folder / part)
    for manifest in (folder / "manifests").rglob("*.yaml"):
        manifest.write_text(unlimited(manifest.read_text()))
    coredns = folder / "manifests" / "coredns-patch.yaml"
    coredns.write_text(
        f"{coredns.read_text()}      containers:\n        - name: coredns\n          resources: {{limits: {{memory: null}}}}\n"
    )
    for config in folder.glob("kind-*.yaml"):
        config.write_text(
            config.read_text().replace("kind: KubeletConfiguration\n", "kind: KubeletConfiguration\n    singleProcessOOMKill: true\n")
        )


def unlimited(manifest: str) -> str:
    """Return the manifest without its containers' memory limits."""
    kept, inside = [], None
    for line in manifest.splitlines(keepends=True):
        indent = len(line) - len(line.lstrip())
        if inside is not None and line.strip() and indent <= inside:
            inside = None
        if inside is None or not re.match(r"\s+memory:", line):
            kept.append(line)
        if re.match(r"\s+limits:\s*$", line):
            inside = indent
    return "".join(kept)


@contextmanager
def weight_restored() -> Iterator[None]:
    """Put the pods' weight back whenever the kubelet resets it, in every node that has been given it once."""
    done = threading.Event()

    def hold() -> None:
        given: dict[Path, str] = {}
        while not done.wait(0.5):
            for file in (ROOT / "unified").glob(f"docker/*/{PODS}/cpu.weight"):
                try:
                    weight = file.read_text()
                    if int(weight) > KUBELETS_WEIGHT:
                        given[file] = weight
                    elif file in given:
                        file.write_text(given[file])
                except (OSError, ValueError):
                    continue  # the node has just ended

    thread = threading.Thread(target=hold, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def run(command: list[str]) -> int:
    """Run a command on cgroup v2 and return its exit code.

    Raises:
        CannotTry: see `prefix`.
    """
    with prefix() as words, tempfile.TemporaryDirectory(prefix="cascade-lab-cgroup2-") as folder, weight_restored():
        copy_of_lab(Path(folder))
        return subprocess.run([*words, *command], cwd=folder, check=False).returncode


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
