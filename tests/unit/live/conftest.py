"""Provides a stored run for the tests of `lab watch`."""

from pathlib import Path

import pytest

from tests.support import histories


@pytest.fixture(scope="module")
def stored(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a run's folder with the made-up cascade."""
    return histories.store(
        histories.cascade().history(), tmp_path_factory.mktemp("runs") / "20190115T000000Z-cascade"
    )
