"""Gives every test the same environment, however the tests were started."""

import gc
import os
import signal
from collections.abc import Iterator

import pytest
from hypothesis import given, settings, strategies

from lab.adapters import engine_address
from tests.support import programs

pytest_plugins = ["tests.support.quick"]

os.environ["PATH"] += (
    f":/usr/sbin:{programs.FOLDER}"  # Debian installs HAProxy into /usr/sbin, which only root has on PATH.
)

gc.set_threshold(200_000, 20, 50)  # Imports and histories create many objects, and little garbage.

settings.register_profile(
    "any machine", deadline=None
)  # a busy one takes longer than the 200 ms that an example may take
settings.load_profile("any machine")


def pytest_collection_finish() -> None:
    """Exclude the imported modules from garbage collection, which would take a third of the time of tests with histories.

    Hypothesis runs once before that. On Python 3.14 it would not find the frozen owner of its random generator, and warn.
    """
    given(strategies.none())(lambda _: None)()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Check the programs that a test names with the mark `needs`, before its fixtures run."""
    for mark in item.iter_markers("needs"):
        programs.require(*mark.args)


@pytest.fixture(scope="session", autouse=True)
def default_signal_handlers() -> Iterator[None]:
    """Restore the default signal handlers. Background jobs ignore SIGINT and nohup ignores SIGHUP, so tests of signals would hang."""
    heard = {
        signal.SIGINT: signal.default_int_handler,
        signal.SIGHUP: signal.SIG_DFL,
        signal.SIGTERM: signal.SIG_DFL,
    }
    before = {number: signal.signal(number, handler) for number, handler in heard.items()}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.fixture(autouse=True)
def fresh_engine_choice() -> None:
    """Clear the cached choice of the container engine, so that each test may select another."""
    engine_address.address.cache_clear()


@pytest.fixture(scope="session", autouse=True)
def temporary_logs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Write logs to a temporary folder, so that they do not push out the developer's own logs."""
    place = tmp_path_factory.mktemp("logs")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("lab.live.command_log.log_folder", lambda: place)
        yield
