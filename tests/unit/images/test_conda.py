"""Kubernetes, kind and CoreDNS come from conda-forge, and are compiled if that fails."""

import hashlib
from pathlib import Path

import pytest

from lab.adapters import shell
from lab.adapters.pip_and_uv import with_network_settings
from lab.core.errors import LabError, Unavailable
from lab.images import conda, golang, lockfile, programs, target, tools, wheel
from lab.images.parts import BuildContext
from tests.support.fakes import FakeProgress, FakeStep

PROGRAMS = {"kubernetes": programs.KUBERNETES_PROGRAMS, "kind": ("kind",), "coredns": ("coredns",)}
PACKAGED = {**PROGRAMS, "helm": ("helm",)}


class Channel:
    """A fake conda-forge that installs files with the given content, or does not answer if that is None."""

    def __init__(self):
        self.content = "prebuilt"
        self.crashes = 0
        self.asked = []

    def run(self, argv, **_):
        argv = argv[len(with_network_settings(Path(), [])) :]
        if argv[1:] and argv[1].endswith("install.py"):
            self.asked.append(argv[3:])
            if len(self.asked) <= self.crashes:
                raise LabError("run install.py", "exit -11")
            if self.content is None:
                raise LabError("run install.py", "no route to host")
            folder = Path(argv[2]) / "bin"
            folder.mkdir(parents=True)
            for name in PACKAGED[folder.parents[1].name.split("-")[1]]:
                (folder / name).write_text(self.content)


def compiled(name):
    golang.binary_path(name).parent.mkdir(exist_ok=True)
    golang.binary_path(name).write_text("compiled")
    return golang.binary_path(name)


@pytest.fixture
def channel(monkeypatch):
    channel = Channel()
    monkeypatch.setattr(shell, "run", channel.run)
    monkeypatch.setattr(wheel, "install_into_venv", lambda requirement, venv: None)
    monkeypatch.setattr(
        lockfile,
        "read_checksums",
        lambda recipe, name: dict.fromkeys(
            PACKAGED[recipe], hashlib.sha256(b"prebuilt").hexdigest()
        ),
    )
    monkeypatch.setattr(target, "HOST_ARCH", "amd64")
    monkeypatch.setattr(target, "is_native_platform", lambda: True)
    monkeypatch.setattr(programs, "require_disk_space", lambda way, missing: None)
    monkeypatch.setattr(
        golang,
        "compile_program",
        lambda context, program: [compiled(name) for name in program.names],
    )
    monkeypatch.setattr(golang, "install_module", lambda context, module, name: compiled(name))
    return channel


def make(name, folder, step=None):
    """Make the part; return the contents of its programs, and its log."""
    log = folder / f"go-{name}.log"
    log.touch()
    programs.go_program_part(f"go-{name}").make(BuildContext(step or FakeStep(), log, {}))
    return {golang.binary_path(program).read_text() for program in PROGRAMS[name]}, log.read_text()


@pytest.mark.parametrize("name", PROGRAMS)
def test_prebuilt_programs_are_not_compiled(channel, tmp_path, name):
    assert make(name, tmp_path) == ({"prebuilt"}, "")


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.parametrize(
    ("content", "reason"), [(None, "no route to host"), ("tampered", "missing, new or changed")]
)
def test_a_failed_download_falls_back_to_compiling_and_logs_the_reason(
    channel, tmp_path, name, content, reason
):
    channel.content = content
    step = FakeStep()
    contents, log = make(name, tmp_path, step)
    assert contents == {"compiled"}
    assert reason in log
    assert reason in step.said[-1]


def test_a_download_that_fails_once_is_tried_again(channel, tmp_path):
    channel.crashes = 1
    assert make("coredns", tmp_path)[0] == {"prebuilt"}


def test_helm_is_downloaded_once_and_only_if_the_user_has_none(channel, monkeypatch):
    monkeypatch.setattr(shell, "which", lambda name: Path("/usr/bin/helm"))
    assert (tools.ensure_helm(FakeProgress()), channel.asked) == (Path("/usr/bin/helm"), [])
    monkeypatch.setattr(shell, "which", lambda name: None)
    assert [tools.ensure_helm(FakeProgress()).read_text() for _ in range(2)] == ["prebuilt"] * 2
    assert len(channel.asked) == 1


@pytest.mark.parametrize(
    ("content", "reason"), [(None, "no route to host"), ("tampered", "changed: helm")]
)
def test_a_failed_download_of_helm_says_how_to_install_it(channel, monkeypatch, content, reason):
    monkeypatch.setattr(shell, "which", lambda name: None)
    channel.content = content
    with pytest.raises(Unavailable, match=f"(?s){reason}.*helm.sh"):
        tools.ensure_helm(FakeProgress())


def test_kubectl_for_arm_is_pinned_by_version_and_not_by_the_build_for_amd64(channel, monkeypatch):
    monkeypatch.setattr(shell, "which", lambda name: None)
    monkeypatch.setattr(target, "HOST_ARCH", "arm64")
    channel.content = "for arm"
    assert tools.ensure_kubectl(FakeProgress()).read_text() == "for arm"
    assert channel.asked == [["kubernetes-client ==1.34.3"]]


def test_kind_is_compiled_on_a_platform_without_a_pinned_build(channel, tmp_path, monkeypatch):
    monkeypatch.setattr(target, "HOST_ARCH", "arm64")
    assert make("kind", tmp_path)[0] == {"compiled"}


@pytest.mark.parametrize("name", conda.PREBUILT_PACKAGES)
def test_the_lock_file_has_every_program(name):
    assert set(PROGRAMS[name]) <= lockfile.read_checksums(name, "programs.lock").keys()
