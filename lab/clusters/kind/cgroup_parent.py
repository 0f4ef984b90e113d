"""Makes kind create its nodes in the lab's cgroup.

All of the lab's containers share one cgroup, so that a run can raise their CPU weight together.
kind has no setting for that, but it runs the first `docker` on its PATH. So the lab puts a wrapper
there that adds `--cgroup-parent` to each `docker run`.
"""

import os
import shlex
import shutil

from lab.core import paths
from lab.core.files import write_atomically

WRAPPER_TEMPLATE = """#!/bin/sh
if [ "$1" = run ]; then
  shift
  exec {docker} run --cgroup-parent={parent} "$@"
fi
exec {docker} "$@"
"""


def path_with_wrapper(parent: str) -> str:
    """Write the wrapper for the cgroup `parent`, and return a value for PATH that has it first."""
    real_docker = shutil.which("docker") or "/usr/bin/docker"
    script = WRAPPER_TEMPLATE.format(docker=shlex.quote(real_docker), parent=shlex.quote(parent))

    wrapper = paths.cache() / "kind-docker" / "docker"
    wrapper.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(wrapper, script)
    wrapper.chmod(0o755)

    return os.pathsep.join([str(wrapper.parent), os.environ.get("PATH", os.defpath)])
