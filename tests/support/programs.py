"""Finds the programs that scripts/readers and scripts/programs provide. A test that lacks one is skipped, but fails in CI."""

import os

import pytest

from lab.adapters import shell
from lab.core import paths

FOLDER = paths.cache() / "tools" / "test-bin"


def require(program):
    """Skip the running test unless this program is installed. With CI=true, fail instead, so that CI cannot pass without the test."""
    if not shell.which(program):
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(
            f"{program} is not installed; `make test-slow` gets it"
        )
