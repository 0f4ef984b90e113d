"""Provides the real lab for the cluster tests. Each test asks for the state that it needs, so that it can run alone.

With `KEEP_LAB=1`, the session uses a lab that is already running, and does not remove it at the end.
"""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.cluster.command import lab
from tests.cluster.machine import machine


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Stop the session if a test here lacks the mark, because it would remove the user's lab in `make test`."""
    if unmarked := [
        item.nodeid
        for item in items
        if item.path.parent == Path(__file__).parent and not item.get_closest_marker("cluster")
    ]:
        raise pytest.UsageError(f"{unmarked[0]} needs pytest.mark.cluster")


@pytest.fixture(scope="session", autouse=True)
def fresh_lab(request: pytest.FixtureRequest) -> Iterator[None]:
    """Remove the lab before and after the tests. Skip them unless it can start, which needs root on Debian or a running engine."""
    if os.geteuid() != 0 and not Path("/var/run/docker.sock").exists():
        pytest.skip("no container engine runs, and starting one takes root")
    if os.environ.get("KEEP_LAB"):
        yield
        return
    request.getfixturevalue("before")
    yield
    lab("down")


@pytest.fixture(scope="session")
def before() -> dict[str, object]:
    """Return the state of the machine without the lab."""
    lab("down")
    return machine()


@pytest.fixture(scope="session")
def up() -> Callable[[], None]:
    """Return a function that starts the lab, or repairs the one that another test has left."""

    def ensure() -> None:
        answer = lab("up", timeout_s=3600)
        assert answer.code == 0, answer.text

    return ensure
