"""A run on kind starts once more if the machine is too slow for its pods."""

from pathlib import Path
from unittest.mock import MagicMock

import pytest

from lab.adapters.clock import SystemClock
from lab.backends.kind import runner
from lab.experiments.load import load_experiment
from lab.runner.folder import choose_folder, make_folder
from lab.runner.life_cycle import RunOutcome
from lab.sizing.caps import DoesNotFit, NeedsFewerPods

TOO_SLOW = NeedsFewerPods("cap the nodes", "this needs 3 cores", "run it again")


@pytest.fixture
def run(monkeypatch, tmp_path):
    """Return a function that runs `cascade`, whose attempts end with these errors and leave their number in their folder."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(runner.judging, "judge_and_report", MagicMock())

    def run(out, *errors):
        attempts = enumerate(errors, 1)

        def attempt(request, *_):
            number, error = next(attempts)
            make_folder(folder := choose_folder("cascade", request.out, Path("runs"), SystemClock()))
            (folder / "attempt").write_text(str(number))
            return RunOutcome(folder, "aborted" if error else "completed", "", error)

        monkeypatch.setattr(runner, "_attempt", attempt)
        runner.run(load_experiment("cascade"), Path(out), "lab run cascade", MagicMock())

    return run


def attempts():
    return {str(file.parent): file.read_text() for file in Path().rglob("attempt")}


def test_the_second_attempt_gets_the_folder_and_the_first_is_kept(run):
    run("mine", TOO_SLOW, None)
    assert attempts() == {"aborted-mine": "1", "mine": "2"}


def test_there_is_no_third_attempt(run):
    with pytest.raises(NeedsFewerPods):
        run("mine", TOO_SLOW, TOO_SLOW, None)
    assert attempts()["mine"] == "2"


@pytest.mark.parametrize(("out", "error"), [("mine", DoesNotFit("cap the nodes", "too many pods", "use fewer")), (".", TOO_SLOW)])
def test_a_run_that_must_keep_its_pods_or_its_folder_is_not_repeated(run, out, error):
    with pytest.raises(DoesNotFit):
        run(out, error, None)
    assert attempts() == {out: "1"}
