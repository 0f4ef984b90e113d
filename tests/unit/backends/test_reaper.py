"""Tests that a cluster that a pytest session created is removed however the session ends."""

import signal
import subprocess
import sys
import textwrap
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.backends.kind import reaper
from lab.testing import CascadeLabFixture
from tests.support.fakes import FakeClock


@pytest.mark.parametrize("heals", [True, False])
def test_the_reaper_heals_first_with_a_time_limit(
    heals: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock, told = FakeClock(), []
    begun_s = clock.now_s()
    healed_s = begun_s + (5 if heals else 1e9)
    ledger = SimpleNamespace(open_entries=lambda: [] if clock.now_s() >= healed_s else ["a fault"])
    monkeypatch.setattr(reaper, "Ledger", lambda _: ledger)
    monkeypatch.setattr(
        reaper,
        "take_lab_down",
        lambda _, engine_too: told.append((clock.now_s() - begun_s, engine_too)),
    )
    reaper.remove_lab_when_healed(clock, engine_too=False)
    assert told == [(5 if heals else reaper.HEAL_TIMEOUT_S, False)]


@pytest.mark.parametrize(("is_up", "keep"), [(True, False), (False, True)])
def test_an_existing_or_kept_cluster_gets_no_reaper(
    is_up: bool, keep: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)
    monkeypatch.setattr("lab.clusters.kind.bring_up.is_up", lambda: is_up)
    lab = CascadeLabFixture(keep=keep, say=print)
    lab._prepare_cluster()
    assert lab._reaper is None


@pytest.mark.slow
def test_the_reaper_notices_a_killed_session(tmp_path: Path) -> None:
    """The plugin and the SIGKILL are real. The reaper is replaced by a program that records the end of its standard input."""
    heard = tmp_path / "heard"
    (tmp_path / "python").write_text(f"#!/bin/sh\ncat > {heard}.draft; mv {heard}.draft {heard}\n")
    (tmp_path / "python").chmod(0o755)
    program = f"""
        import os, signal, sys
        from lab import testing
        from lab.clusters.kind import bring_up
        from lab.clusters.kind import engine
        bring_up.is_up = lambda: False
        engine.find_running_engine = lambda: None
        sys.executable = {str(tmp_path / "python")!r}
        lab = testing.CascadeLabFixture(keep=False, say=print)
        lab._prepare_cluster()
        lab.close() if sys.argv[1:] else os.kill(os.getpid(), signal.SIGKILL)
    """
    for words, code in (([], -signal.SIGKILL), (["end"], 0)):
        heard.unlink(missing_ok=True)
        ran = subprocess.run(
            [sys.executable, "-c", textwrap.dedent(program), *words],
            check=False,
            env={"HOME": str(tmp_path)},
        )
        assert ran.returncode == code
        subprocess.run(
            ["sh", "-c", f"until [ -f {heard} ]; do sleep 0.1; done"], timeout=30, check=True
        )
