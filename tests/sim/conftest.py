"""Compiles the pool before the first test that needs it. Of several workers only one compiles."""

import pytest

from lab.backends.simulator import load_or_compile


@pytest.fixture(scope="session", autouse=True)
def compiled() -> None:
    load_or_compile()
