"""Tests that only one run holds the lock, and that the lock is released however its holder exits."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from lab.core.errors import Refused
from lab.runner.lock import active_run_folder, is_held, run_lock
from tests.support.fakes import FakeClock

HOLDER = """
import sys
from pathlib import Path
from lab.adapters.clock import SystemClock
from lab.runner.lock import is_held, run_lock
with run_lock(Path(sys.argv[1]), SystemClock()):
    sys.stdout.write("held\\n"); sys.stdout.flush(); sys.stdin.read()
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "state" / "run.lock"


def test_a_second_run_is_refused_and_told_who_holds_it_and_since_when(path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", HOLDER, str(path)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "held\n"
        with (
            pytest.raises(
                Refused, match=rf"process {holder.pid} has been using it since 20\d\d-\d\d-\d\dT"
            ) as caught,
            run_lock(path, FakeClock()),
        ):
            pass
        assert caught.value.exit_code == 2
        holder.kill()
    with run_lock(path, FakeClock()):
        assert f'"pid": {os.getpid()}' in path.read_text()


def test_a_lock_file_with_invalid_content_still_blocks_a_second_run(path: Path) -> None:
    with run_lock(path, FakeClock()):
        path.write_text("???")
        with (
            pytest.raises(Refused, match="another process holds the lock"),
            run_lock(path, FakeClock()),
        ):
            pass


def test_a_lock_file_that_cannot_be_created_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(Refused), run_lock(tmp_path / "file" / "run.lock", FakeClock()):
        pass


def test_the_lock_names_the_run_folder_while_it_is_held(path: Path, tmp_path: Path) -> None:
    assert active_run_folder(path) is None
    with run_lock(path, FakeClock()) as held:
        assert (is_held(path), active_run_folder(path)) == (True, None)
        held.record_run_folder(tmp_path / "runs" / "x")
        assert active_run_folder(path) == tmp_path / "runs" / "x"
    assert active_run_folder(path) is None


NOBODY = 65534
"""This is the id of Debian's user `nobody`."""
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to another user")


@pytest.mark.slow
@as_root
def test_another_user_sees_a_run_and_sees_when_it_is_over() -> None:
    """`lab status` relies on this. The other user may read the lock file but not write it."""

    def seen_by_nobody(mode: int) -> bool:
        path.chmod(mode)
        os.seteuid(NOBODY)
        try:
            return is_held(path)
        finally:
            os.seteuid(0)

    with TemporaryDirectory() as folder:  # Other users cannot enter pytest's own folders.
        Path(folder).chmod(0o755)
        path = Path(folder) / "run.lock"
        with run_lock(path, FakeClock()):
            assert seen_by_nobody(0o644)
        assert not seen_by_nobody(0o644)
        assert seen_by_nobody(0o600), "an unreadable lock must count as held"


@pytest.mark.slow
@as_root
def test_a_folder_that_another_user_has_made_is_refused_and_left_alone(path: Path) -> None:
    path.parent.mkdir()
    os.chown(path.parent, NOBODY, NOBODY)
    with (
        pytest.raises(Refused, match=f"belongs to the user with the id {NOBODY}"),
        run_lock(path, FakeClock()),
    ):
        pass
    assert list(path.parent.iterdir()) == []


def test_a_symlink_as_state_folder_is_refused(path: Path, tmp_path: Path) -> None:
    (tmp_path / "elsewhere").mkdir()
    path.parent.symlink_to(tmp_path / "elsewhere")
    with pytest.raises(Refused, match="a symbolic link"), run_lock(path, FakeClock()):
        pass


def test_other_users_lose_write_access_to_the_state_folder(path: Path) -> None:
    path.parent.mkdir(mode=0o777)
    path.parent.chmod(0o777)
    with run_lock(path, FakeClock()):
        assert path.parent.stat().st_mode & 0o777 == 0o755
