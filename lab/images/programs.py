"""Lists the Go programs that the lab's images contain, and turns each into a part named "go-NAME".

Kubernetes, kind and CoreDNS are downloaded from conda-forge if possible. All other programs are
compiled from the modules that their recipe, a folder below images/, pins.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from lab.core.errors import LabError
from lab.core.progress import ProgressStep
from lab.images import conda, golang, target, versions
from lab.images.golang import GoProgram
from lab.images.needs import require_disk_space
from lab.images.parts import (
    BuildContext,
    BuildResult,
    Part,
    are_files_present,
    describe_files,
    recipe_folder,
)
from lab.images.slim import BEATS, DISCOVER, VAULT

CONSUL = "github.com/hashicorp/consul"

KUBERNETES_PROGRAMS = (
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "kubelet",
    "kubeadm",
    "kubectl",
)

SOURCE_SUFFIXES = frozenset([".go", ".mod", ".sum", ".lock", ".py"])
"""Only these files of a recipe go into a program's cache key, and not its image's Dockerfile."""


def _kubernetes_program() -> GoProgram:
    # Kubernetes learns its own version from variables that the linker sets in two packages.
    major, minor, _ = versions.KUBERNETES.split(".")
    version_info = {
        "gitVersion": f"v{versions.KUBERNETES}",
        "gitMajor": major,
        "gitMinor": minor,
        "gitTreeState": "clean",
    }
    linker_variables = []
    for package in ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version"):
        linker_variables += [f"{package}.{name}={value}" for name, value in version_info.items()]

    return GoProgram(
        "kubernetes",
        packages=tuple(f"k8s.io/kubernetes/cmd/{name}" for name in KUBERNETES_PROGRAMS),
        names=KUBERNETES_PROGRAMS,
        linker_variables=tuple(linker_variables),
        expect_s=420,
    )


def _consul_program(version: str, expect_s: float) -> GoProgram:
    """Describe Consul at a version of `versions.CONSUL_RECIPES`, named like its recipe."""
    recipe = versions.CONSUL_RECIPES[version]
    name = "consul" if recipe == "consul" else f"consul={recipe}"
    program = GoProgram(recipe, packages=(CONSUL,), names=(name,), expect_s=expect_s)
    if not version.startswith("1.2."):
        return program

    # Without its release name, 1.2.2 would report "1.2.2-dev".
    release_name = f"{CONSUL}/version.GitDescribe={version}"
    return replace(program, linker_variables=(release_name,), slimmed_module=DISCOVER)


PROGRAMS = (
    _kubernetes_program(),
    GoProgram("coredns", packages=(".",), names=("coredns",), expect_s=100),
    # conda-forge and Debian only have etcd 3.4. etcd shares the go.mod of CoreDNS, so that their
    # common packages are compiled once.
    GoProgram(
        "coredns",
        packages=("go.etcd.io/etcd/server/v3",),
        names=("server=etcd",),
        expect_s=80,
        name="etcd",
    ),
    GoProgram("pause", packages=(".",), names=("pause",), expect_s=3),
    _consul_program(versions.CONSUL, expect_s=60),
    _consul_program("1.2.2-newgossip", expect_s=60),
    _consul_program("1.2.3", expect_s=100),
    _consul_program("1.22.3", expect_s=440),
    GoProgram(
        "consul-template",
        packages=("github.com/hashicorp/consul-template",),
        names=("consul-template",),
        expect_s=60,
    ),
    GoProgram(
        "vault",
        packages=(VAULT,),
        names=("vault",),
        flags=("-tags=vault",),
        slimmed_module=VAULT,
        expect_s=80,
    ),
    GoProgram(
        versions.VAULT_RAFT_RECIPE,
        packages=(VAULT,),
        names=(f"vault={versions.VAULT_RAFT_RECIPE}",),
        flags=("-tags=vault",),
        expect_s=300,
    ),
    # cri-dockerd 0.4 and later reject Docker 20.10.
    GoProgram(
        "cri-dockerd",
        packages=("github.com/Mirantis/cri-dockerd",),
        names=("cri-dockerd",),
        expect_s=300,
    ),
    # The tags leave out Prometheus' service discovery for clouds, whose clients take longer to
    # compile than all the rest.
    GoProgram(
        "otel-collector",
        packages=(".",),
        names=("otelcol-contrib",),
        flags=("-tags=remove_all_sd,enable_kubernetes_sd",),
        expect_s=700,
    ),
    GoProgram("filebeat", packages=(".",), names=("filebeat",), slimmed_module=BEATS, expect_s=150),
    GoProgram("fluentd-collector", packages=(".",), names=("fluentd-collector",), expect_s=40),
)


def go_program_part(name: str) -> Part:
    """Return the part "go-kind", or the part of one of `PROGRAMS`.

    Its expected time is that of compiling, so that it starts early even if the download fails.
    """
    if name == "go-kind":
        return _kind_part()

    program = next(program for program in PROGRAMS if program.part == name)
    settings = [golang.toolchain_version(), *program.packages, *program.names]
    settings += [*program.linker_variables, *program.flags]
    if program.slimmed_module:
        settings.append(program.slimmed_module)

    compile_all = partial(golang.compile_program, program=program)
    return Part(
        name,
        partial(_download_or_compile, name.removeprefix("go-"), program.names, compile_all),
        are_files_present,
        files=_source_files(program.recipe),
        settings=tuple(settings),
        expect_s=program.expect_s,
    )


def _kind_part() -> Part:
    def compile_kind(context: BuildContext) -> list[Path]:
        return [golang.install_module(context, f"sigs.k8s.io/kind@v{versions.KIND}", "kind")]

    return Part(
        "go-kind",
        partial(_download_or_compile, "kind", ("kind",), compile_kind),
        are_files_present,
        files=_source_files("kind"),
        settings=(golang.toolchain_version(), versions.KIND),
        expect_s=30,
    )


def _source_files(recipe: str) -> tuple[Path, ...]:
    files = [file for file in recipe_folder(recipe).iterdir() if file.suffix in SOURCE_SUFFIXES]
    return tuple(sorted(files))


def _download_or_compile(
    name: str,
    file_names: Sequence[str],
    compile_all: Callable[[BuildContext], list[Path]],
    context: BuildContext,
) -> BuildResult:
    """Download a part's programs if conda-forge has them and answers, or else compile them."""
    packages = conda.PREBUILT_PACKAGES.get(name)
    if packages is None:
        return describe_files(*compile_all(context))

    if conda.has_pinned_builds() and target.is_native_platform():
        destinations = {file_name: golang.binary_path(file_name) for file_name in file_names}
        try:
            binaries = conda.download_programs(context.step, context.log, packages, destinations)
            return describe_files(*binaries)
        except LabError as error:
            why = f"the download from conda-forge failed ({conda.short_cause(error)})"
            with context.log.open("a") as log:
                log.write(f"{error}\n")
    else:
        why = "only its linux/amd64 build on conda-forge is pinned"

    if name == "kubernetes":
        require_disk_space("compile", missing=1.0)

    step = _ExplainedStep(context.step, f"not prebuilt, because {why}")
    step.set_detail(f"compiling, log {context.log}")
    return describe_files(*compile_all(replace(context, step=step)))


@dataclass(frozen=True, slots=True)
class _ExplainedStep:
    """Wraps a step, and keeps a reason in front of each of its details."""

    step: ProgressStep
    reason: str

    def set_detail(self, text: str) -> None:
        self.step.set_detail(f"{self.reason}; {text}")
