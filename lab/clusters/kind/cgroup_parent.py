"""Makes kind create its nodes in the lab's cgroup. kind has no such setting, but it runs the first `docker` on its PATH."""

import os
import shlex
import shutil

from lab.core import paths
from lab.core.files import write_atomically

WRAPPER = """#!/bin/sh
if [ "$1" = run ]; then
  shift
  exec {docker} run --cgroup-parent={parent} "$@"
fi
exec {docker} "$@"
"""


def path_for_kind(parent: str) -> str:
    """Write a `docker` that starts containers in the cgroup `parent`, and return a value for PATH that has it first."""
    wrapper = paths.cache() / "kind-docker" / "docker"
    wrapper.parent.mkdir(parents=True, exist_ok=True)
    docker = shutil.which("docker") or "/usr/bin/docker"
    write_atomically(wrapper, WRAPPER.format(docker=shlex.quote(docker), parent=shlex.quote(parent)))
    wrapper.chmod(0o755)
    return os.pathsep.join([str(wrapper.parent), os.environ.get("PATH", os.defpath)])
