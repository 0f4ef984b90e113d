"""Compiles Go programs from pinned modules: static, stripped and reproducible.

The toolchain is the host's if that is recent enough, and otherwise one from PyPI. Modules, build
cache and finished programs all stay in the lab's cache. `lab.images.programs` lists the programs.
"""

import functools
import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path

from lab.adapters import shell
from lab.core.errors import Command, LabError, Unavailable
from lab.core.paths import cache
from lab.core.progress import Progress
from lab.images import slim, target, wheel
from lab.images.parts import BuildContext, recipe_folder
from lab.images.versions import GO_MINOR_MIN, GO_WHEEL

BUILD_TIMEOUT_S = 3600.0
"""Kubernetes compiles in 7 minutes on 2 cores. The rest allows for slow cores and networks."""

STRIP_SYMBOLS = "-ldflags=-s -w"
NO_DEBUG_INFO = "-gcflags=all=-dwarf=false"
"""The linker strips debugging information anyway, and compiling is faster without it."""


@dataclass(frozen=True, slots=True)
class GoProgram:
    """Describes one `go build`. A change of its packages, names or options causes a rebuild.

    Args:
        recipe: the folder below images/ with go.mod and go.sum.
        packages: the import paths of the main packages.
        names: the programs' file names. "server=etcd" renames the output `server` to `etcd`.
        linker_variables: package variables that the linker sets, as "path.name=value".
        flags: more flags for `go build`.
        slimmed_module: a module that is built without what the lab never uses (`lab.images.slim`).
        expect_s: the seconds that a first build takes on 2 cores.
        name: the part's name after "go-", if that differs from `recipe`.
    """

    recipe: str
    packages: tuple[str, ...]
    names: tuple[str, ...]
    linker_variables: tuple[str, ...] = ()
    flags: tuple[str, ...] = ()
    slimmed_module: str = ""
    expect_s: float = 60.0
    name: str = ""

    @property
    def part(self) -> str:
        """Return the name of the program's part, such as "go-etcd"."""
        return f"go-{self.name or self.recipe}"


def compile_program(context: BuildContext, program: GoProgram) -> list[Path]:
    """Compile for the engine's platform, and return the programs' paths in the cache."""
    context.step.set_detail(f"fetching modules, log {context.log}")
    work = _work_folder(context)
    module = work / "module"
    output = work / "out"
    shutil.rmtree(work, ignore_errors=True)
    shutil.copytree(recipe_folder(program.recipe), module)
    output.mkdir()
    if program.slimmed_module:
        _replace_with_slimmed_copy(context, program.slimmed_module, module)

    context.step.set_detail(f"compiling, log {context.log}")
    linker_flags = " -X ".join([STRIP_SYMBOLS, *program.linker_variables])
    argv = [str(find_go()), "build", "-v", "-o", f"{output}/", NO_DEBUG_INFO, linker_flags]
    argv += [*program.flags, *program.packages]
    env = {**go_environment(), "GOOS": "linux", "GOARCH": target.engine_architecture()}
    shell.run(argv, timeout_s=BUILD_TIMEOUT_S, log=context.log, env=env, cwd=module)

    binaries = []
    for name in program.names:
        output_name, _, new_name = name.partition("=")
        binaries.append(move_atomically(output / output_name, binary_path(new_name or output_name)))
    shutil.rmtree(work, ignore_errors=True)
    return binaries


def _replace_with_slimmed_copy(context: BuildContext, dependency: str, module: Path) -> None:
    """Make the module in this folder use a slimmed copy of one of its dependencies."""
    copy_slimmed = slim.COPY_SLIMMED[dependency]
    copy_slimmed(module_folder(context, dependency, pins_folder=module), module / "source")

    argv = [str(find_go()), "mod", "edit", f"-replace={dependency}=./source"]
    shell.run(argv, timeout_s=60, env=go_environment(), cwd=module)


def install_module(context: BuildContext, module: str, name: str) -> Path:
    """Compile the program `name` of PATH@VERSION, whose own go.mod pins all its dependencies."""
    work = _work_folder(context)
    argv = [str(find_go()), "install", "-v", NO_DEBUG_INFO, STRIP_SYMBOLS, module]
    env = {**go_environment(), "GOBIN": str(work)}
    shell.run(argv, timeout_s=BUILD_TIMEOUT_S, log=context.log, env=env)
    return move_atomically(work / name, binary_path(name))


def module_folder(context: BuildContext, module: str, pins_folder: Path | None = None) -> Path:
    """Return the folder of PATH@VERSION in the module cache, after downloading it if necessary.

    If `module` has no version, the go.mod in `pins_folder` decides.
    """
    argv = [str(find_go()), "mod", "download", "-json", module]
    output = shell.run(argv, timeout_s=600, env=go_environment(), cwd=pins_folder)
    with context.log.open("a") as log:
        log.write(output)

    folder = re.search(r'"Dir": "(.*)"', output)
    if not folder:
        raise LabError(f"find the files of {module}", output, Command("lab images build --clean"))
    return Path(folder[1])


def _work_folder(context: BuildContext) -> Path:
    # The log is named after the part, so parallel builds get different folders.
    return cache() / "work" / context.log.stem


def binary_path(name: str) -> Path:
    """Return where the cache keeps a compiled or downloaded program."""
    return cache() / "bin" / name


def move_atomically(source: Path, destination: Path) -> Path:
    """Move a finished program so that nobody sees half of it, and return the destination."""
    destination.parent.mkdir(parents=True, exist_ok=True)
    draft = destination.with_name(f".{destination.name}.{os.getpid()}")
    shutil.move(source, draft)
    draft.replace(destination)
    return destination


def go_environment() -> dict[str, str]:
    """Return the variables for every go command.

    They select static builds and caches inside the lab's cache, and forbid toolchain downloads. The
    user's other `go env -w` settings, such as a proxy, still apply.
    """
    root = cache() / "go"
    return {
        "CGO_ENABLED": "0",
        "GOFLAGS": "-buildvcs=false -mod=mod -trimpath",
        "GOTOOLCHAIN": "local",
        "GOMODCACHE": str(root / "mod"),
        "GOCACHE": str(root / "build"),
        "GOBIN": str(root / "bin"),
        "GOGC": "400",  # The compiler collects garbage less often.
        "GOMEMLIMIT": "2GiB",
        "GOWORK": "off",
        "GO111MODULE": "on",
    }


def ensure_toolchain(progress: Progress) -> None:
    """Make sure that a Go toolchain exists, and show a step if it has to be downloaded."""
    if _cached_go_path().exists() or _recent_host_go():
        return

    title = f"Installing a Go toolchain ({GO_WHEEL}) into the cache"
    with progress.step(title, wheel.INSTALL_TIMEOUT_S):
        find_go()


@functools.cache
def find_go() -> Path:
    """Return the host's go if it is recent, and otherwise the cache's, installed on first use."""
    if host_go := _recent_host_go():
        return host_go

    link = _cached_go_path()
    if not link.exists():
        venv = link.parents[1] / "venv"
        wheel.install_into_venv(GO_WHEEL, venv)
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)  # A broken link does not count as existing.
        link.symlink_to(_find_go_in_venv(venv))
    return link


@functools.cache
def toolchain_version() -> str:
    """Return "go1.26.3" for cache keys, or "go1.26.3 for arm64" if it compiles for another CPU."""
    argv = [str(find_go()), "env", "GOVERSION"]
    version = shell.run(argv, timeout_s=60, env=go_environment()).strip()

    architecture = target.engine_architecture()
    if architecture == target.HOST_ARCH:
        return version
    return f"{version} for {architecture}"


def _recent_host_go() -> Path | None:
    host_go = shell.which("go")
    if host_go and _go_minor_version(host_go) >= GO_MINOR_MIN:
        return host_go
    return None


def _go_minor_version(go: Path) -> int:
    """Return 26 for Go 1.26.3, or 0 if the program does not tell its version."""
    argv = [str(go), "env", "GOVERSION"]
    output = shell.run_unchecked(argv, timeout_s=60, env={"GOTOOLCHAIN": "local"}).out
    version = re.match(r"go1\.(\d+)", output)
    return int(version[1]) if version else 0


def _cached_go_path() -> Path:
    return cache() / "tools" / "go" / "bin" / "go"


def _find_go_in_venv(venv: Path) -> Path:
    for candidate in [venv / "bin" / "go", *venv.glob("lib/python*/site-packages/**/bin/go")]:
        if candidate.exists():
            return candidate

    advice = f"install Go 1.{GO_MINOR_MIN} or newer, then run again"
    raise Unavailable(f"find go in {GO_WHEEL}", f"no bin/go below {venv}", advice)
