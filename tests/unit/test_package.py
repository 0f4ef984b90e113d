"""Tests that the wheel has every file that the checkout has beside lab/, and that these are found from any folder."""

import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from hatchling.builders.wheel import WheelBuilder

from lab.core.paths import project

pytestmark = pytest.mark.slow

BESIDE = (
    "images",
    "loadtests",
    "manifests",
    "scripts/boundcaps",
    "kind-config.yaml",
    "kind-neighbour.yaml",
)
"""What `lab up` and `lab run` read of a checkout."""


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the wheel's files, as an installer lays them out."""
    place = tmp_path_factory.mktemp("installed")
    (wheel,) = WheelBuilder(str(project())).build(directory=str(place), versions=["standard"])
    with zipfile.ZipFile(wheel) as files:
        files.extractall(place / "site")
    return place / "site"


def files(place: Path) -> set[str]:
    return {
        str(file.relative_to(place))
        for file in place.rglob("*")
        if file.is_file() and "__pycache__" not in file.parts
    }


def test_the_wheel_has_every_file_that_the_lab_reads(installed: Path) -> None:
    for name in BESIDE:
        here, there = project() / name, installed / "lab" / "project" / name
        if here.is_file():
            assert there.read_bytes() == here.read_bytes()
        else:
            assert len(files(here)) > 2
            assert files(there) == files(here)


def test_an_installed_lab_rehearses_a_run_in_an_empty_folder(
    installed: Path, tmp_path: Path
) -> None:
    command = "from lab.cli.main import main; main()"
    words = [
        "run",
        "baseline",
        "--dry-run",
        "--verbose",
        "--set",
        "components=[manifests/mitigations/sidecar-limit]",
    ]
    ran = subprocess.run(
        [sys.executable, "-c", command, *words],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(installed)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stderr
    assert f"{installed}/lab/project/manifests/mitigations/sidecar-limit" in ran.stdout
    assert str(project()) not in ran.stdout
    assert list(tmp_path.iterdir()) == []


def test_a_clone_that_converts_line_ends_keeps_those_of_scripts(tmp_path: Path) -> None:
    (tmp_path / ".gitattributes").write_bytes((project() / ".gitattributes").read_bytes())
    script = "git init -q && echo true > setup && git add . && rm setup && git -c core.autocrlf=true checkout -q setup"
    subprocess.run(["sh", "-c", script], cwd=tmp_path, env={"PATH": os.environ["PATH"]}, check=True)
    assert (tmp_path / "setup").read_bytes() == b"true\n"
