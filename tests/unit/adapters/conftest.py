import socket

import pytest
from adapter_fakes import web

import lab.adapters.kafka  # noqa: F401  # kafka-python warns when it is first imported; the adapter imports it quietly


@pytest.fixture
def server():
    with web() as state:
        yield state


@pytest.fixture
def closed_port():
    """Yield a port that is bound but not listening, so that no other test can take it."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]
