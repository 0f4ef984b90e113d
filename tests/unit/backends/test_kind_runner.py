"""What is done round a run on containers: the lab is started first, and the neighbour is removed however the run ends."""

from contextlib import nullcontext
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from lab import api
from lab.backends.kind import runner
from lab.core import paths
from lab.core.errors import Aborted, Refused, Unavailable
from lab.runner.lock import run_lock
from tests import histories
from tests.fakes import FakeClock


@pytest.fixture
def parts(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> MagicMock:
    """Stands for the cluster and the runner, whose run is interrupted."""
    parts = MagicMock()
    for name in ("compose", "this_machine", "Watchdog", "live_view", "at_niceness", "run_experiment"):
        monkeypatch.setattr(runner, name, getattr(parts, name))
    monkeypatch.setattr(paths, "LOCK", tmp_path / "run.lock")
    parts.run_experiment.return_value = MagicMock(folder=tmp_path / "run", error=Aborted("finish the run", "ended by SIGINT"))
    return parts


@pytest.mark.parametrize("another_run", [False, True])
def test_the_neighbour_is_removed_also_after_a_failure_unless_another_run_has_it(another_run: bool, parts: MagicMock) -> None:
    parts.run_experiment.side_effect = KeyboardInterrupt
    with run_lock(paths.LOCK, FakeClock()) if another_run else nullcontext(), pytest.raises(KeyboardInterrupt):
        api.run("shared-gossip")
    assert parts.prepare.remove_neighbours.called != another_run


def test_neither_a_neighbour_that_stays_nor_a_missing_history_hides_the_error_of_the_run(parts: MagicMock, capsys) -> None:
    parts.prepare.remove_neighbours.side_effect = Unavailable("remove it", "timed out")
    with pytest.raises(Aborted, match="SIGINT"):
        api.run("shared-gossip")
    assert "is not removed: timed out; try: lab heal\nthe incomplete run is in " in capsys.readouterr().err


def test_what_an_interrupted_run_saw_gets_its_page(parts: MagicMock, tmp_path: Path) -> None:
    folder = histories.store(histories.cascade().stop(200).history(), tmp_path / "run")
    with pytest.raises(Aborted):
        api.run("cascade")
    assert (folder / "report.html").is_file()


def test_a_folder_that_is_taken_is_refused_before_the_lab_is_started(parts: MagicMock) -> None:
    with pytest.raises(Refused, match="not empty"):
        api.run("baseline", out=Path(__file__).parent)
    assert parts.mock_calls == []
