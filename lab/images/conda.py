"""Downloads prebuilt programs from conda-forge, which saves compiling them.

The host needs no conda: a conda client from PyPI installs the packages into a temporary folder, and
only the wanted programs are kept. On linux/amd64 they are pinned by hash, and elsewhere by version.
"""

import shutil
import sys
import tempfile
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.adapters.pip_and_uv import with_network_settings
from lab.core.errors import LabError
from lab.core.paths import cache
from lab.core.progress import ProgressStep
from lab.images import golang, lockfile, target, versions, wheel
from lab.images.parts import recipe_folder

FETCH_TIMEOUT_S = 600.0
"""This allows for 130 MB at 2 Mbit/s."""

FETCH_TRIES = 2
"""Chosen: a second try takes seconds, and compiling takes minutes."""


@dataclass(frozen=True, slots=True)
class PrebuiltPackages:
    """Describes conda-forge packages that are downloaded together.

    Args:
        build: the packages' build for linux/amd64.
        recipe: the folder below images/ whose programs.lock has that build's hashes.
        smoke_test: one of the programs and its arguments; it must succeed on this host.
    """

    names: tuple[str, ...]
    version: str
    build: str
    recipe: str
    smoke_test: tuple[str, ...]


PREBUILT_PACKAGES = {
    "kubernetes": PrebuiltPackages(
        names=("kubernetes-server", "kubernetes-node", "kubernetes-client"),
        version=versions.KUBERNETES,
        build=versions.KUBERNETES_BUILD,
        recipe="kubernetes",
        smoke_test=("kubeadm", "version"),
    ),
    "kind": PrebuiltPackages(
        names=("kubernetes-kind",),
        version=versions.KIND,
        build=versions.KIND_BUILD,
        recipe="kind",
        smoke_test=("kind", "version"),
    ),
    "coredns": PrebuiltPackages(
        names=("coredns",),
        version=versions.COREDNS_PREBUILT,
        build=versions.COREDNS_PREBUILT_BUILD,
        recipe="coredns",
        smoke_test=("coredns", "-version"),
    ),
}
"""These Go programs are compiled only if they cannot be downloaded."""

HELM = PrebuiltPackages(
    names=("kubernetes-helm",),
    version=versions.HELM,
    build=versions.HELM_BUILD,
    recipe="helm",
    smoke_test=("helm", "version"),
)
KUBECTL = PrebuiltPackages(
    names=("kubernetes-client",),
    version=versions.KUBERNETES,
    build=versions.KUBERNETES_BUILD,
    recipe="kubernetes",
    smoke_test=("kubectl", "version", "--client"),
)
PROMETHEUS = PrebuiltPackages(
    names=("prometheus",),
    version=versions.PROMETHEUS,
    build=versions.PROMETHEUS_BUILD,
    recipe="prometheus",
    smoke_test=("prometheus", "--version"),
)


def has_pinned_builds() -> bool:
    """Return whether this machine runs the builds whose hashes are in the lock files."""
    return sys.platform == "linux" and target.HOST_ARCH == "amd64"


def download_programs(
    step: ProgressStep, log: Path, packages: PrebuiltPackages, destinations: Mapping[str, Path]
) -> list[Path]:
    """Download the packages for this machine, and move each named program to its destination.

    Raises:
        LabError: the channel does not answer, the programs differ from programs.lock, or they do
            not run on this host.
    """
    step.set_detail(f"conda-forge, log {log}")
    work_root = cache() / "work"
    work_root.mkdir(parents=True, exist_ok=True)

    with tempfile.TemporaryDirectory(dir=work_root, prefix=f"prebuilt-{packages.recipe}-") as work:
        bin_folder = _install(step, log, packages, Path(work))

        test_program, *test_arguments = packages.smoke_test
        if has_pinned_builds():
            _verify_programs(bin_folder, {*destinations, test_program}, packages.recipe)
        shell.run([str(bin_folder / test_program), *test_arguments], timeout_s=60, log=log)

        return [
            golang.move_atomically(bin_folder / name, destination)
            for name, destination in destinations.items()
        ]


def short_cause(error: LabError) -> str:
    """Return the start of an error's cause, to be used within one line of a message."""
    return " ".join(error.cause.split())[:160]


def _install(step: ProgressStep, log: Path, packages: PrebuiltPackages, work: Path) -> Path:
    """Install the packages below `work`, and return the folder of their programs."""
    client_venv = work / "venv"
    wheel.install_into_venv(versions.CONDA_WHEEL, client_venv)

    pin = f"=={packages.version}"
    if has_pinned_builds():
        pin += f" {packages.build}"

    prefix = work / "env"
    installer = recipe_folder("kubernetes") / "install.py"
    argv = [str(client_venv / "bin" / "python"), str(installer), str(prefix)]
    argv += [f"{name} {pin}" for name in packages.names]

    # The conda client reads the same variables for its proxy and certificates as uv.
    argv = with_network_settings(cache() / "tools", argv)
    for attempt in range(1, FETCH_TRIES + 1):
        try:
            shell.run(argv, timeout_s=FETCH_TIMEOUT_S, log=log)
            break
        except LabError as error:
            if attempt == FETCH_TRIES:
                raise
            step.set_detail(f"conda-forge again, after {short_cause(error)}; log {log}")
            shutil.rmtree(prefix, ignore_errors=True)
    return prefix / "bin"


def _verify_programs(bin_folder: Path, names: Collection[str], recipe: str) -> None:
    """Delete all but the named programs, and check those against the recipe's lock file."""
    locked = lockfile.read_checksums(recipe, "programs.lock")
    for entry in bin_folder.iterdir():
        if entry.name not in names:
            entry.unlink()
    lockfile.verify_checksums(bin_folder, {name: locked[name] for name in names})
