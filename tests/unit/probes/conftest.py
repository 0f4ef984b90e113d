import pytest

from lab.probes.polling import Poller
from tests.support.fakes import FakeClock


@pytest.fixture
def clock():
    return FakeClock(100.0)


@pytest.fixture(autouse=True)
def synchronous_polling(monkeypatch):
    """Make each sample wait for its own result, however busy the machine is."""
    monkeypatch.setattr(Poller, "poll", lambda self, measure, name: list(measure()))
