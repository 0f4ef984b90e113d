"""Defines the lab's Go programs as parts: Kubernetes, etcd, kind, CoreDNS, Consul, Vault, consul-template and pause."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from lab.core.errors import LabError
from lab.core.paths import project
from lab.core.progress import Step
from lab.images import conda, golang, target, versions
from lab.images.golang import GoProgram
from lab.images.needs import require_disk_space
from lab.images.parts import BuildContext, Part, are_files_present, files_stamp
from lab.images.slim import BEATS, DISCOVER, VAULT

KUBERNETES_PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubeadm", "kubectl")


def _kubernetes_program() -> GoProgram:
    major, minor, _ = versions.KUBERNETES.split(".")
    facts = {"gitVersion": f"v{versions.KUBERNETES}", "gitMajor": major, "gitMinor": minor, "gitTreeState": "clean"}
    homes = ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")
    linker_variables = tuple(f"{home}.{name}={value}" for home in homes for name, value in facts.items())
    return GoProgram(
        "kubernetes",
        tuple(f"k8s.io/kubernetes/cmd/{name}" for name in KUBERNETES_PROGRAMS),
        KUBERNETES_PROGRAMS,
        linker_variables,
        expect_s=420,
    )


def _consul_program(version: str, expect_s: float) -> GoProgram:
    """Describe Consul at a version of `versions.CONSUL_RECIPES`. The 1.2 versions get their release name, without which 1.2.2 reports
    "1.2.2-dev", and are built without the clouds' clients.
    """
    recipe = versions.CONSUL_RECIPES[version]
    main = "github.com/hashicorp/consul"
    names = ("consul",) if recipe == "consul" else (f"consul={recipe}",)
    if not version.startswith("1.2."):
        return GoProgram(recipe, (main,), names, expect_s=expect_s)
    return GoProgram(recipe, (main,), names, (f"{main}/version.GitDescribe={version}",), slimmed_module=DISCOVER, expect_s=expect_s)


PROGRAMS = (
    _kubernetes_program(),
    GoProgram("coredns", (".",), ("coredns",), expect_s=100),
    # etcd has the same go.mod as CoreDNS, so that the packages they share are compiled once. conda-forge and Debian only have etcd 3.4.
    GoProgram("coredns", ("go.etcd.io/etcd/server/v3",), ("server=etcd",), expect_s=80, name="etcd"),
    _consul_program(versions.CONSUL, expect_s=60),
    GoProgram("pause", (".",), ("pause",), expect_s=3),
    GoProgram("vault", (VAULT,), ("vault",), flags=("-tags=vault",), slimmed_module=VAULT, expect_s=80),
    GoProgram("consul-template", ("github.com/hashicorp/consul-template",), ("consul-template",), expect_s=60),
    _consul_program("1.2.2-newgossip", expect_s=60),
    _consul_program("1.2.3", expect_s=100),
    _consul_program("1.22.3", expect_s=440),
    GoProgram(versions.VAULT_RAFT_RECIPE, (VAULT,), (f"vault={versions.VAULT_RAFT_RECIPE}",), flags=("-tags=vault",), expect_s=300),
    GoProgram("cri-dockerd", ("github.com/Mirantis/cri-dockerd",), ("cri-dockerd",), expect_s=300),  # 0.4 and later reject Docker 20.10.
    # The tags leave out the service discovery of Prometheus for clouds, whose clients take longer to compile than all the rest.
    GoProgram("otel-collector", (".",), ("otelcol-contrib",), flags=("-tags=remove_all_sd,enable_kubernetes_sd",), expect_s=700),
    GoProgram("filebeat", (".",), ("filebeat",), slimmed_module=BEATS, expect_s=150),
    GoProgram("fluentd-collector", (".",), ("fluentd-collector",), expect_s=40),
)


def go_program_part(name: str) -> Part:
    """Return the part `go-kind`, or `go-NAME` for one of `PROGRAMS`."""
    if name == "go-kind":
        make = partial(_download_or_compile, "kind", ("kind",), _compile_kind)
        return Part(name, make, are_files_present, (), _recipe_files("kind"), (golang.toolchain_version(), versions.KIND), expect_s=30)
    program = next(program for program in PROGRAMS if name == f"go-{program.name or program.recipe}")
    settings = (
        golang.toolchain_version(),
        *program.packages,
        *program.names,
        *program.linker_variables,
        *program.flags,
        *filter(None, [program.slimmed_module]),
    )
    make = partial(_download_or_compile, program.name or program.recipe, program.names, partial(golang.compile_program, program=program))
    return Part(name, make, are_files_present, (), _recipe_files(program.recipe), settings, program.expect_s)


def _recipe_files(recipe: str) -> tuple[Path, ...]:
    folder = project() / "images" / recipe
    return tuple(sorted(entry for entry in folder.iterdir() if entry.suffix in {".go", ".mod", ".sum", ".lock", ".py"}))


def _download_or_compile(
    name: str, programs: Sequence[str], compile_all: Callable[[BuildContext], list[Path]], context: BuildContext
) -> dict[str, Any]:
    """Download the programs if conda-forge has them and answers; otherwise compile them.

    The expected time of such a part is that of compiling, so that it starts early in either case.
    """
    if name not in conda.PREBUILT_PACKAGES:
        return files_stamp(*compile_all(context))
    why = "only its linux/amd64 build on conda-forge is pinned"
    if conda.has_pinned_builds() and target.is_native_platform():
        destinations = {program: golang.binary_path(program) for program in programs}
        try:
            return files_stamp(*conda.download_programs(context.step, context.log, conda.PREBUILT_PACKAGES[name], destinations))
        except LabError as failed:
            why = f"the download from conda-forge failed ({conda.short_cause(failed)})"
            with context.log.open("a") as log:
                log.write(f"{failed}\n")
    if name == "kubernetes":
        require_disk_space("compile", missing=1.0)
    step = _ExplainedStep(context.step, f"not prebuilt, because {why}")
    step.set_detail(f"compiling, log {context.log}")
    return files_stamp(*compile_all(replace(context, step=step)))


@dataclass(frozen=True, slots=True)
class _ExplainedStep:
    """Keeps a reason in front of every detail of a step."""

    step: Step
    reason: str

    def set_detail(self, text: str) -> None:
        self.step.set_detail(f"{self.reason}; {text}")


def _compile_kind(context: BuildContext) -> list[Path]:
    return [golang.install_module(context, f"sigs.k8s.io/kind@v{versions.KIND}", "kind")]
