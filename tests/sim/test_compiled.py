import errno
import fcntl
import os
import stat

import pytest

from lab.backends import simulator
from lab.live.console import terminal
from lab.sim import compiled
from lab.sim.gossip.script import start_steady_pool

pytestmark = pytest.mark.slow


def test_compiled_code_is_cached_by_source_digest_not_by_path():
    assert start_steady_pool.stats.cache_path == str(compiled.CACHE_FOLDER / "gossip")


@pytest.mark.parametrize(
    ("mode", "wrong"), [(0o755, "other users can enter"), (0, "cannot be written")]
)
def test_a_folder_that_cannot_be_used_is_named_and_all_processes_share_another(
    mode, wrong, monkeypatch, tmp_path
):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv(compiled.TEMPORARY_CACHE_VARIABLE, "")
    kept = compiled._cache_folder_for_sources()
    assert compiled._choose_cache_folder() == (kept, None)
    if mode:
        kept.chmod(mode)
    else:
        kept.rmdir()
        kept.touch()
    place, problem = compiled._choose_cache_folder()
    assert wrong in problem
    assert str(kept) in problem
    assert stat.S_IMODE(place.stat().st_mode) == 0o700
    assert compiled._choose_cache_folder() == (place, None), "a process that this one starts"


def test_an_unusable_cache_is_reported_before_compiling(monkeypatch, capsys):
    monkeypatch.setattr(compiled, "CACHE_PROBLEM", "other users can enter /cache/simulator/1")
    simulator.ensure_compiled(terminal())
    assert "for this run only: other users can enter /cache/simulator/1" in capsys.readouterr().out


def test_the_pool_is_compiled_where_files_cannot_be_locked(monkeypatch):
    def flock(*_):
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    monkeypatch.setattr(fcntl, "flock", flock)
    simulator.load_or_compile()
