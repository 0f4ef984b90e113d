"""Runs a command on cgroup v2, on a host that has mounted the version 1 controllers: `python -m tests.cluster.cgroup2 COMMAND...`.

COMMAND runs in a copy of the checkout, and no container engine may be running before. Unused controllers move to version 2, and are
mounted again at the end. The memory controller is usually in use and stays, so the copy sets no memory limits. A host with version 2
needs none of this.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.core.paths import project

ROOT = Path("/sys/fs/cgroup")
CONTROLLERS = ("cpu", "cpuacct", "cpuset", "blkio", "devices", "freezer", "pids")
NEEDED = {"cpu", "cpuset", "io", "pids"}
PARTS = (
    "lab",
    "manifests",
    "images",
    "loadtests",
    "scripts",
    "kind-config.yaml",
    "kind-neighbour.yaml",
)
FOR_MAKE = ("Makefile", "pyproject.toml", "uv.lock", "README.md", "LICENSE")
BUSY_ALLOWED_S = 60
"""A compiler that has just been started may end within this time."""
MEMORY_CHECK = '    "memory": ("MemoryLimit",),\n'
"""With this line, `lab up` refuses a machine without the memory controller."""
SHIPPER_RESOURCES = ("lab/logs/objects.py", "lab/logs/pod_specs.py")
"""These files set the memory of the shippers' containers. For Kubernetes, a limit of 0 is no limit."""
ENTER = 'umount --recursive /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec "$@"'


class UnsupportedHost(Exception):
    """This host cannot run the lab on cgroup v2."""


def unified_root() -> Path:
    """Return the folder where this host has mounted cgroup v2."""
    return ROOT if (ROOT / "cgroup.controllers").exists() else ROOT / "unified"


@contextmanager
def controllers_moved() -> Iterator[None]:
    """Move the controllers in `NEEDED` to cgroup v2 for the block, unless the host has them there.

    Raises:
        UnsupportedHost: a controller is in use, or the host does not let go of it.
    """
    mounted = [name for name in CONTROLLERS if (ROOT / name).is_mount()]
    if used := [
        name for name in mounted if any(child.is_dir() for child in (ROOT / name).iterdir())
    ]:
        raise UnsupportedHost(f"the version 1 controllers {', '.join(used)} are in use")
    with ExitStack() as on_exit:
        for name in mounted:
            _retry(["umount", str(ROOT / name)])
            on_exit.callback(
                _retry, ["mount", "-t", "cgroup", "-o", name, "cgroup", str(ROOT / name)]
            )
        _await_controllers()
        yield


def _retry(argv: list[str]) -> None:
    """Mount or unmount a controller as soon as it is free. Programs built with Go 1.25 or later hold the `cpu` controller while they run,
    and a removed cgroup holds its controllers for a moment.
    """
    clock = SystemClock()
    for _ in range(BUSY_ALLOWED_S):
        ran = subprocess.run(argv, capture_output=True, text=True, check=False)
        if ran.returncode == 0:
            return
        clock.sleep(1)
    raise UnsupportedHost(
        f"{' '.join(argv)}: {ran.stderr.strip()}; `lsof {argv[-1]}` may show who uses it"
    )


def _await_controllers() -> None:
    clock, offered = SystemClock(), set[str]()
    for _ in range(10 * BUSY_ALLOWED_S):  # The kernel hands them over a moment later.
        offered = set((unified_root() / "cgroup.controllers").read_text().split())
        if offered >= NEEDED:
            return
        clock.sleep(0.1)
    raise UnsupportedHost(
        f"cgroup v2 did not get the controllers {', '.join(sorted(NEEDED - offered))}"
    )


def copy_of_lab(folder: Path) -> None:
    """Copy what the lab runs from, and adapt the copy to a machine without the memory controller."""
    for part in PARTS + FOR_MAKE:
        source = project() / part
        if source.is_dir():
            shutil.copytree(source, folder / part, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            shutil.copy(source, folder / part)
    for manifest in (folder / "manifests").rglob("*.yaml"):
        manifest.write_text(unlimited(manifest.read_text()))
    for name in SHIPPER_RESOURCES:
        text, count = re.subn(r'"memory": "\d+Mi"', '"memory": "0"', (folder / name).read_text())
        assert count, f"{name} no longer sets any memory"
        (folder / name).write_text(text)
    doctor = folder / "lab" / "clusters" / "kind" / "doctor.py"
    assert MEMORY_CHECK in doctor.read_text()
    doctor.write_text(doctor.read_text().replace(MEMORY_CHECK, ""))
    coredns = folder / "manifests" / "coredns-patch.yaml"
    coredns.write_text(
        f"{coredns.read_text()}      containers:\n        - name: coredns\n          resources: {{limits: {{memory: null}}}}\n"
    )
    for config in folder.glob("kind-*.yaml"):
        config.write_text(
            config.read_text().replace(
                "kind: KubeletConfiguration\n",
                "kind: KubeletConfiguration\n    singleProcessOOMKill: true\n",
            )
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


def run(command: list[str]) -> int:
    """Run a command on cgroup v2 and return its exit code.

    Raises:
        UnsupportedHost: this host has cgroup v2 already, or its controllers cannot be moved.
    """
    if unified_root() == ROOT:
        raise UnsupportedHost("this host has cgroup v2, and all other tests ran on it")
    with controllers_moved(), tempfile.TemporaryDirectory(prefix="cascade-lab-cgroup2-") as folder:
        copy_of_lab(Path(folder))
        on_version_2 = ["unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, "sh"]
        return subprocess.run([*on_version_2, *command], cwd=folder, check=False).returncode


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
