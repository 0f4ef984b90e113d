"""Provides the real lab for the cluster tests. It starts when a test first needs it."""

import os
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.cluster.command import PODS, lab
from tests.cluster.machine import machine
from tests.cluster.watched import WatchedRun, watched

AFTER_BASELINE = "test_vault_secrets"
"""This module inspects what baseline has left, so it runs on that cluster."""
BEFORE_CASCADE = "test_guarded"
"""This module runs a baseline on two pods, like the killed runners before it."""
ON_ANY_CLUSTER = (
    "test_agent",
    "test_actions",
    "test_shipper_chart",
    "test_shipper_fix",
    "test_shipper_opensearch",
    "test_shipper_scenarios",
)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Move these modules to where the cluster that they need is running. All other tests keep their order.

    A test here without the mark would remove the user's lab in `make test`, so it stops the session.
    """
    if unmarked := [item.nodeid for item in items if item.path.parent == Path(__file__).parent and not item.get_closest_marker("cluster")]:
        raise pytest.UsageError(f"{unmarked[0]} needs pytest.mark.cluster")
    _move(items, AFTER_BASELINE, behind="test_baseline_")
    _move(items, BEFORE_CASCADE, behind="test_a_killed_runner_")
    for module in ON_ANY_CLUSTER:
        _move(items, module, behind="test_a_killed_runner_")


def _move(items: list[pytest.Item], module: str, behind: str) -> None:
    """Put the tests of a module behind the last one of test_lab.py whose name begins with `behind`."""
    moved = [item for item in items if item.path.stem == module]
    others = [item for item in items if item not in moved]
    place = max(
        (number for number, item in enumerate(others, 1) if item.path.stem == "test_lab" and item.name.startswith(behind)), default=0
    )
    if moved and place:
        items[:] = [*others[:place], *moved, *others[place:]]


BRIEF = ("outage_s=15", "flood_s=15", "recovery_s=30", "metastable_after_s=20", "shape.cap_multiple=1.8")
BRIEF += (f"workload.pods={PODS}", "workload.requests_per_s=4")
"""This takes 90 s instead of 570 s. It has more CPU, because a shared machine can slow down by half, which would fire link 2."""


@pytest.fixture(scope="session", autouse=True)
def may_change_this_machine() -> None:
    """Skip the tests unless the lab can start, which needs root on Debian or a running engine."""
    if os.geteuid() != 0 and not Path("/var/run/docker.sock").exists():
        pytest.skip("no container engine runs, and starting one takes root")


@pytest.fixture(scope="session")
def up() -> Callable[[], None]:
    """Return a function that starts the lab."""

    def ensure() -> None:
        assert lab("up", timeout_s=3600).code == 0

    return ensure


@pytest.fixture(scope="session")
def before() -> dict[str, object]:
    """Return the state of the machine without the lab."""
    lab("down")
    return machine()


@pytest.fixture(scope="session", autouse=True)
def after(before: dict[str, object]) -> Iterator[None]:
    """Remove the lab after the tests, whatever fails."""
    yield
    lab("down")


@pytest.fixture(scope="session")
def baseline(tmp_path_factory: pytest.TempPathFactory, up: Callable[[], None]) -> WatchedRun:
    """Run baseline with fewer pods, for a shorter time."""
    up()
    return watched("baseline", tmp_path_factory.mktemp("baseline") / "run", *BRIEF)
