"""Provides the pytest fixture `cascade_lab`, which runs an experiment or a shipper test.

Every pytest in the environment loads this plugin, so it imports the lab only when a test asks for
the fixture. `lab.testing` has the implementation.
"""

from collections.abc import Callable, Iterator
from contextlib import nullcontext
from typing import Any

import pytest

KEEP_CLUSTER_OPTION = "--keep-cascade-lab"


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that keeps the cluster after the session."""
    parser.getgroup("cascade-lab").addoption(
        KEEP_CLUSTER_OPTION,
        action="store_true",
        help="keep the lab's cluster after the session; lab down removes it",
    )


@pytest.fixture(scope="session")
def cascade_lab(pytestconfig: pytest.Config) -> Iterator[Callable[..., Any]]:
    """Run an experiment and fail unless links stay quiet:
    `cascade_lab("cascade", quiet=[3, 4, 6], components=["my-fix"])`.

    `cascade_lab.shipper_test("./chart", quick=True)` runs a shipper test, and fails if lines are
    lost.
    """
    from lab.testing import CascadeLabFixture  # noqa: PLC0415

    def print_uncaptured(text: str) -> None:
        """Print at once, because pytest shows captured output only after the test."""
        capture = pytestconfig.pluginmanager.getplugin("capturemanager")
        uncaptured = capture.global_and_fixture_disabled() if capture else nullcontext()
        with uncaptured:
            print(f"\n{text}", flush=True)  # noqa: T201

    keep_cluster = pytestconfig.getoption(KEEP_CLUSTER_OPTION)
    fixture = CascadeLabFixture(keep=keep_cluster, say=print_uncaptured)
    yield fixture
    fixture.close()
