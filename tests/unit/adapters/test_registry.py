"""A registry's error messages arrive through the engine."""

import pytest

from lab.adapters import engine_address, registry
from tests.support.mock_engine import MockEngine, served


@pytest.mark.parametrize(
    ("says", "login"),
    [
        ("", False),
        ("toomanyrequests: You have reached your unauthenticated pull rate limit.", True),
        ("unauthorized: authentication required", True),
        ("dial tcp: lookup registry.example: no such host", False),
        (
            "pull access denied for one, repository does not exist or may require 'docker login'",
            False,
        ),
    ],
)
def test_a_registry_that_refuses_is_quoted(says, login, tmp_path, monkeypatch):
    engine = MockEngine()
    engine.refusal = says
    with served(engine, tmp_path / "s") as host:
        monkeypatch.setattr(registry, "address", lambda: engine_address.Address(host))
        refusal = registry.why_image_unavailable("python:3.11", 30) or ""
    assert says in refusal
    assert (bool(refusal), registry.needs_login(refusal)) == (bool(says), login)
