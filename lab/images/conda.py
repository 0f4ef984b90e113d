"""Downloads prebuilt programs from conda-forge, which saves compiling them."""

import shutil
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.adapters.pip_and_uv import network_variables
from lab.core.errors import LabError
from lab.core.paths import cache, project
from lab.core.progress import Step
from lab.images import golang, lockfile, target, versions, wheel

FETCH_TIMEOUT_S = 600.0
"""This allows for 130 MB at 2 Mbit/s."""
FETCH_TRIES = 2
"""Chosen: a second try takes seconds, and compiling takes minutes."""


@dataclass(frozen=True, slots=True)
class PrebuiltPackages:
    """Lists conda-forge packages. On linux/amd64 their programs are pinned by hash, and elsewhere by version.

    Args:
        names: the packages.
        version: their version.
        build: their build for linux/amd64.
        recipe: the folder below images/ whose programs.lock holds the hashes of that build.
        smoke_test: a program of the packages and its arguments; it must succeed on this host.
    """

    names: tuple[str, ...]
    version: str
    build: str
    recipe: str
    smoke_test: tuple[str, ...]


_KUBERNETES = (versions.KUBERNETES, versions.KUBERNETES_BUILD, "kubernetes")

PREBUILT_PACKAGES = {
    "kubernetes": PrebuiltPackages(("kubernetes-server", "kubernetes-node", "kubernetes-client"), *_KUBERNETES, ("kubeadm", "version")),
    "kind": PrebuiltPackages(("kubernetes-kind",), versions.KIND, versions.KIND_BUILD, "kind", ("kind", "version")),
    "coredns": PrebuiltPackages(
        ("coredns",), versions.COREDNS_PREBUILT, versions.COREDNS_PREBUILT_BUILD, "coredns", ("coredns", "-version")
    ),
}
"""These programs are compiled if they cannot be downloaded."""

HELM = PrebuiltPackages(("kubernetes-helm",), versions.HELM, versions.HELM_BUILD, "helm", ("helm", "version"))
KUBECTL = PrebuiltPackages(("kubernetes-client",), *_KUBERNETES, ("kubectl", "version", "--client"))


def has_pinned_builds() -> bool:
    """Return whether this machine runs the builds whose hashes are in the lock files."""
    return sys.platform == "linux" and target.HOST_ARCH == "amd64"


def download_programs(step: Step, log: Path, packages: PrebuiltPackages, destinations: Mapping[str, Path]) -> list[Path]:
    """Download the packages for this machine, and move the named programs to their destinations.

    Raises:
        LabError: the channel does not answer, the programs differ from programs.lock, or they do not run on this host.
    """
    step.set_detail(f"conda-forge, log {log}")
    (cache() / "work").mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=cache() / "work", prefix=f"prebuilt-{packages.recipe}-") as work:
        programs = _install(step, log, packages, Path(work))
        if has_pinned_builds():
            locked = lockfile.read_checksums(packages.recipe, "programs.lock")
            names = {*destinations, packages.smoke_test[0]}
            for unused in (entry for entry in programs.iterdir() if entry.name not in names):
                unused.unlink()
            lockfile.verify_checksums(programs, {name: locked[name] for name in names})
        program, *arguments = packages.smoke_test
        shell.run([str(programs / program), *arguments], timeout_s=60, log=log)
        return [golang.move_atomically(programs / name, path) for name, path in destinations.items()]


def _install(step: Step, log: Path, packages: PrebuiltPackages, work: Path) -> Path:
    """Install the packages below `work` in at most `FETCH_TRIES` tries, and return the folder of their programs."""
    wheel.install_into_venv(versions.CONDA_WHEEL, work / "venv")
    build = f" {packages.build}" if has_pinned_builds() else ""
    argv = [str(work / "venv" / "bin" / "python"), str(project() / "images" / "kubernetes" / "install.py"), str(work / "env")]
    argv += [f"{name} =={packages.version}{build}" for name in packages.names]
    # The conda client reads the same variables for its proxy and certificates as uv.
    network = network_variables(cache() / "tools")
    for _ in range(FETCH_TRIES - 1):
        try:
            shell.run(argv, timeout_s=FETCH_TIMEOUT_S, log=log, env=network)
            break
        except LabError as failed:
            step.set_detail(f"conda-forge again, after {short_cause(failed)}; log {log}")
            shutil.rmtree(work / "env", ignore_errors=True)
    else:
        shell.run(argv, timeout_s=FETCH_TIMEOUT_S, log=log, env=network)
    return work / "env" / "bin"


def short_cause(error: LabError) -> str:
    """Return the cause of an error as a part of one line."""
    return " ".join(error.cause.split())[:160]
