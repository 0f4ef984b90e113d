"""Images are for the engine's platform."""

import pytest

from lab.core.errors import Refused
from lab.images import golang, target
from lab.images.parts import BuildContext, Part
from lab.images.schedule import build_parts
from tests.support.fakes import FakeClock, FakeProgress


@pytest.fixture(autouse=True)
def arm_engine(tmp_path, monkeypatch):
    """Fake an arm64 engine, and a `go` whose programs contain the platform that they were compiled for."""
    for name, script in {"docker": "echo arm64", "go": 'echo "$GOOS/$GOARCH" >"$4/pause"'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr(golang, "find_go", lambda: tmp_path / "go")
    monkeypatch.setattr(target, "HOST_ARCH", "amd64")


def test_programs_are_compiled_for_the_engine(tmp_path):
    with FakeProgress().step("pause") as step:
        (program,) = golang.compile_program(
            BuildContext(step, tmp_path / "pause.log", {}),
            golang.GoProgram("pause", (".",), ("pause",)),
        )
    assert program.read_text() == "linux/arm64\n"


def test_a_base_image_for_another_platform_is_refused_before_anything_is_built():
    with pytest.raises(Refused, match="for linux/arm64"):
        build_parts(
            [Part("debian", pytest.fail, bool, tools=("debootstrap",))], FakeProgress(), FakeClock()
        )
