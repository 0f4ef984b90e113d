"""Provides the harness for whole runs."""

from pathlib import Path

import pytest

from tests.unit.runner.run_harness import Harness


@pytest.fixture
def harness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Harness:
    for limit in (
        "heal.HEAL_TIMEOUT_S",
        "injection.ACTIVE_TIMEOUT_S",
        "injection.EFFECT_TIMEOUT_S",
    ):
        monkeypatch.setattr(f"lab.runner.{limit}", 0)  # The fake cluster answers at once.
    return Harness(tmp_path)
