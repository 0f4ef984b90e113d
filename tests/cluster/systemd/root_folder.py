"""Makes the box's root folder from Debian's packages, and caches it: `.venv/bin/python -m tests.cluster.systemd.root_folder`."""

import shutil

from lab.adapters import packages, shell
from lab.core.paths import cache
from lab.live.console import terminal

RELEASE = "forky"
"""Debian's testing release has Docker 28 and Python 3.14. Debian 13 has only Docker 26.1 and Python 3.13."""
PACKAGES = (
    *("systemd", "systemd-sysv", "dbus", "iptables", "iproute2", "procps", "ca-certificates"),
    *("docker.io", "docker-cli", "docker-buildx"),
    *("python3", "python3-venv", "make", "git"),
)
"""These are a base system, Docker, and what the README asks for."""
TIMEOUT_S = 1800
"""It takes 2 to 3 minutes with a fast mirror."""


def folder():
    """Return the cache folder that has the root folder and the logs."""
    return cache() / "systemd-box"


def ensure(progress):
    """Return the root folder. It is made if it is missing, or if the list of packages has changed."""
    root, stamp, log = folder() / "root", folder() / "root.made-from", folder() / "mmdebstrap.log"
    wanted = " ".join([RELEASE, *PACKAGES])
    if root.is_dir() and stamp.exists() and stamp.read_text() == wanted:
        return root
    packages.install_missing(["mmdebstrap"], progress)
    stamp.unlink(missing_ok=True)
    log.unlink(missing_ok=True)
    shutil.rmtree(root, ignore_errors=True)
    options = ["--variant=minbase", f"--include={','.join(PACKAGES)}", "--dpkgopt=force-unsafe-io"]
    options += [
        '--aptopt=Acquire::Check-Valid-Until "false"'
    ]  # A mirror's copy of a testing release can be out of date.
    with progress.step(f"Making a root folder of Debian {RELEASE}", TIMEOUT_S) as step:
        step.set_detail(f"log {log}")
        # With a mount namespace, an interrupt leaves no mounts.
        shell.run(
            ["unshare", "--mount", "mmdebstrap", *options, RELEASE, str(root)],
            timeout_s=TIMEOUT_S,
            log=log,
        )
    stamp.write_text(wanted)
    return root


if __name__ == "__main__":
    print(ensure(terminal()))  # noqa: T201
