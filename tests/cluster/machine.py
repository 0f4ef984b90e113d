"""Reads the state of this machine that the lab might change. As a program, it prints JSON."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import psutil

from lab.core import paths

CGROUPS = Path("/sys/fs/cgroup")


def machine() -> dict[str, object]:
    """Return the routes, links, packet filter, mounts, processes, limits, CPU weights, and the state folder."""

    def lines(*argv: str) -> list[str]:
        return sorted(
            subprocess.run(argv, capture_output=True, text=True, check=False).stdout.splitlines()
        )

    def rules(table: str) -> list[str]:
        # A bare machine has no iptables until the lab installs it. The default ACCEPT policies that appear then are not counted.
        if shutil.which("iptables") is None:
            return []
        return [
            line
            for line in lines("iptables", "-t", table, "-S")
            if not (line.startswith("-P ") and line.endswith(" ACCEPT"))
        ]

    def belongs_to_lab(name: str) -> bool:
        return any(
            mark in name
            for mark in (
                "cascade-lab",
                "dockerd",
                "containerd",
                "kubelet",
                "consul",
                "kafka",
                "locust",
            )
        )

    # Match only the program or Python script, so that an editor or a shell with the lab's folder in its arguments does not count.
    every = [process.info["cmdline"] or [""] for process in psutil.process_iter(["cmdline"])]
    commands = [" ".join(argv[:3] if "python" in argv[0] else argv[:1]) for argv in every]
    return {
        "routes": lines("ip", "-o", "route", "show", "table", "all"),
        "links": [line.split(":")[1] for line in lines("ip", "-o", "link")],
        "iptables": rules("filter") + rules("nat"),
        "mounts": sorted(
            line.split()[1]
            for line in Path("/proc/self/mounts").read_text(encoding="utf-8").splitlines()
        ),
        "processes": sorted(
            {
                command.split()[0]
                for command in commands
                if command.strip() and belongs_to_lab(command) and "pytest" not in command
            }
        ),
        "inotify": Path("/proc/sys/fs/inotify/max_user_instances").read_text(encoding="ascii"),
        "forwarding": Path("/proc/sys/net/ipv4/ip_forward").read_text(encoding="ascii"),
        "state": paths.STATE.exists(),
        "cpu weights": cpu_weights(),
        "cgroups of the lab": sorted(
            str(path)
            for pattern in ("cascadelab*", "*/cascadelab*")
            for path in CGROUPS.glob(pattern)
        ),
    }


def cpu_weights() -> dict[str, int]:
    """Return each weight that is not the default, of all autogroups and of all cgroups that are no container or a part of one."""
    root, name, default = (
        (CGROUPS / "cpu", "cpu.shares", 1024)
        if (CGROUPS / "cpu/cpu.shares").exists()
        else (CGROUPS, "cpu.weight", 100)
    )
    weights = {}
    for folder, children, files in os.walk(root):
        children[:] = [child for child in children if not re.search("[0-9a-f]{64}", child)]
        with contextlib.suppress(OSError):  # The cgroup was removed meanwhile.
            if name in files and (weight := int(Path(folder, name).read_text())) != default:
                weights[str(Path(folder).relative_to(root))] = round(100 * weight / default)
    for file in Path("/proc").glob("[0-9]*/autogroup"):
        with contextlib.suppress(OSError, ValueError):
            group, _, niceness = file.read_text().split()
            weights |= {group: int(niceness)} if int(niceness) else {}
    return weights


def prioritized_programs() -> set[str]:
    """Return the programs that have joined the lab's cgroup from outside its containers."""
    names = set()
    for process in psutil.process_iter():
        with contextlib.suppress(OSError, psutil.Error):
            if re.search(
                r"/cascadelab[^/]*/from-", Path(f"/proc/{process.pid}/cgroup").read_text()
            ):
                names.add(" ".join(process.cmdline()))
    return names


def dying_cgroups() -> int:
    """Count the memory cgroups that were removed, but that the kernel keeps because they still hold pages."""
    controllers = [
        line.split() for line in Path("/proc/cgroups").read_text(encoding="ascii").splitlines()
    ]
    kept = next(int(words[2]) for words in controllers if words[0] == "memory")
    root = Path("/sys/fs/cgroup/memory")
    return kept - sum(1 for _ in os.walk(root if root.is_dir() else root.parent))


if __name__ == "__main__":
    json.dump(machine(), sys.stdout)
