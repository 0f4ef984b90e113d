"""Downloads prebuilt programs from conda-forge, which saves compiling them."""

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.core.errors import Unavailable
from lab.core.paths import cache, project
from lab.images import golang, lockfile, target, versions, wheel
from lab.images.parts import BuildContext

FETCH_TIMEOUT_S = 600.0
"""This allows for 130 MB at 2 Mbit/s."""


@dataclass(frozen=True, slots=True)
class PrebuiltPackages:
    """Lists conda-forge packages whose programs are pinned by hash.

    Args:
        packages: conda match specifications, each with version and build.
        smoke_test: a program of the packages and its arguments; it must succeed on this host.
    """

    packages: tuple[str, ...]
    smoke_test: tuple[str, ...]


PREBUILT_PACKAGES = {
    "kubernetes": PrebuiltPackages(
        tuple(f"kubernetes-{part} =={versions.KUBERNETES} {versions.KUBERNETES_BUILD}" for part in ("server", "node", "client")),
        ("kubeadm", "version"),
    ),
    "kind": PrebuiltPackages((f"kubernetes-kind =={versions.KIND} {versions.KIND_BUILD}",), ("kind", "version")),
    "coredns": PrebuiltPackages((f"coredns =={versions.COREDNS_PREBUILT} {versions.COREDNS_PREBUILT_BUILD}",), ("coredns", "-version")),
}
"""Each key names the folder below images/ whose programs.lock holds the hashes."""


def download_programs(context: BuildContext, recipe: str, names: Sequence[str]) -> list[Path]:
    """Download the packages `PREBUILT[recipe]`, and move the named programs into the cache's bin folder.

    Raises:
        LabError: the channel does not answer, the programs differ from programs.lock, or they do not run on this host.
    """
    if target.HOST_ARCH != "amd64" or not target.is_native_platform():
        raise Unavailable(f"download {recipe} from conda-forge", "only its linux/amd64 build is pinned", "nothing: it is compiled instead")
    context.step.set_detail(f"conda-forge, log {context.log}")
    work = cache() / "work" / f"{context.log.stem}-prebuilt"
    try:
        wheel.install_into_venv(versions.CONDA_WHEEL, work / "venv")
        argv = [str(work / "venv" / "bin" / "python"), str(project() / "images" / "kubernetes" / "install.py")]
        shell.run([*argv, str(work / "env"), *PREBUILT_PACKAGES[recipe].packages], timeout_s=FETCH_TIMEOUT_S, log=context.log)
        programs = work / "env" / "bin"
        lockfile.verify_checksums(programs, lockfile.read_checksums(recipe, "programs.lock"))
        program, *arguments = PREBUILT_PACKAGES[recipe].smoke_test
        shell.run([str(programs / program), *arguments], timeout_s=60, log=context.log)
        return [golang.move_atomically(programs / name, golang.binary_path(name)) for name in names]
    finally:
        shutil.rmtree(work, ignore_errors=True)
