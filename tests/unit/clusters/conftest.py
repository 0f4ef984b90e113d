"""Tests of clusters have a state folder of their own, so that they cannot change the lab of this machine."""

from pathlib import Path

import pytest

from lab.adapters import engine_address
from lab.core import paths


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Give the test its own state folder."""
    before, folder = paths.STATE, tmp_path / "state"
    for name, place in vars(paths).copy().items():
        if isinstance(place, Path) and place.is_relative_to(before):
            monkeypatch.setattr(paths, name, folder / place.relative_to(before))
    folder.mkdir()
    return folder


@pytest.fixture(autouse=True)
def docker_socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Give the test a default Docker socket at which nothing listens, and a home folder without Docker's settings."""
    place = tmp_path / "docker.sock"
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    monkeypatch.setattr(engine_address, "SOCKET", place)
    monkeypatch.setattr(engine_address, "DEFAULT_HOST", f"unix://{place}")
    return place
