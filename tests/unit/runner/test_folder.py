"""Tests that every run gets its own folder, and that a refused run leaves none."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.runner.folder import EXPERIMENT_FILE, run_folder, write_experiment
from tests.support.fakes import FakeClock


def test_runs_that_start_in_the_same_second_get_a_folder_each(tmp_path: Path) -> None:
    def take(number: int) -> Path:
        with run_folder("cascade", None, tmp_path / "runs", FakeClock()) as folder:
            (folder / "mine").write_text(str(number))
        return folder

    with ThreadPoolExecutor(8) as pool:
        taken = list(pool.map(take, range(24)))
    assert len(set(taken)) == 24
    assert [(folder / "mine").read_text() for folder in taken] == [
        str(number) for number in range(24)
    ]
    assert {"20190115T001640Z-cascade", "20190115T001640Z-cascade-2"} <= {
        folder.name for folder in taken
    }


def test_a_run_that_loses_the_race_for_a_folder_takes_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    seemed_free = iter([tmp_path / "taken", tmp_path / "free"])
    (tmp_path / "taken").mkdir()
    monkeypatch.setattr("lab.runner.folder._unused_folder_path", lambda _: next(seemed_free))
    with run_folder("cascade", None, tmp_path, FakeClock()) as folder:
        assert folder.name == "free"
    assert (tmp_path / "taken").is_dir()


def test_a_broken_link_in_place_of_the_runs_folder_is_refused(tmp_path: Path) -> None:
    runs = tmp_path / "runs"
    runs.symlink_to(tmp_path / "unmounted")
    with (
        pytest.raises(Refused, match="File exists"),
        run_folder("cascade", None, runs, FakeClock()),
    ):
        pass


@pytest.mark.parametrize("out", [None, "named"])
def test_a_refused_run_leaves_no_folder(tmp_path: Path, out: str | None) -> None:
    with (
        pytest.raises(Refused),
        run_folder("cascade", tmp_path / out if out else None, tmp_path, FakeClock()),
    ):
        raise Refused("simulate it", "no such fault")
    assert list(tmp_path.iterdir()) == []


def test_an_existing_empty_folder_is_not_removed(tmp_path: Path) -> None:
    with pytest.raises(Refused), run_folder("cascade", tmp_path, tmp_path, FakeClock()):
        raise Refused("simulate it")
    assert tmp_path.is_dir()


def test_a_second_run_in_the_same_named_folder_is_refused_and_the_first_keeps_its_files(
    tmp_path: Path,
) -> None:
    write_experiment(tmp_path, load_experiment("cascade"))
    with pytest.raises(Refused, match="another run has started there"):
        write_experiment(tmp_path, load_experiment("baseline"))
    assert '"name": "cascade"' in (tmp_path / EXPERIMENT_FILE).read_text()
