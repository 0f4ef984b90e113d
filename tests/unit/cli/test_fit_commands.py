"""`lab calibrate --sim` finds the costs that runs were made with; `lab sim compare` says which runs the fit has seen."""

import re
from pathlib import Path

import pytest

from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.experiments.load import load_experiment
from lab.sim.fit import store
from tests.sim.test_fit import as_real
from tests.support import histories
from tests.support.command_line import Lab

pytestmark = pytest.mark.slow

SHORT = ["steady_s=30", "outage_s=10", "flood_s=10", "recovery_s=60"]


@pytest.fixture(autouse=True)
def _own_cache_and_one_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(
        "lab.backends.parallel.results_as_completed",
        lambda jobs, *_: [(seed, job()) for seed, job in jobs.items()],
    )


def test_a_fit_is_kept_with_its_runs_and_a_comparison_says_which_runs_it_has_seen(lab: Lab) -> None:
    for seed, name in enumerate(("one", "two", "held-out")):
        as_real(Path(name), load_experiment("baseline", [*SHORT, f"seed={seed}"]))
    fitted = lab("calibrate", "--sim", "one", "two")
    assert "line_shipped_s 0.0002" in " ".join(fitted.text.split())
    assert "no run has a fault" in fitted.text
    assert lab("sim", "compare", "held-out", "--seeds", "2", "--out", "worlds.html").code == 0
    assert "Independent test" in Path("worlds.html").read_text()
    assert (
        "NOT an independent test: the simulator was fitted to one."
        in lab("sim", "compare", "one", "held-out", "--seeds", "2").text
    )


def test_runs_with_an_unknown_verdict_are_left_out(lab: Lab) -> None:
    for name in ("good", "doubtful"):
        as_real(Path(name), load_experiment("baseline", SHORT))
    history = Path("doubtful/history.jsonl")
    history.write_text(re.sub(r'("unaccounted": ?)0', r"\g<1>5", history.read_text()))
    compared = lab("sim", "compare", "good", "doubtful", "--seeds", "2").text
    assert "left out doubtful" in compared
    assert "Lab: 1 runs on containers (good)" in compared
    assert "the verdict of every run is unknown" in lab("calibrate", "--sim", "doubtful").text


def test_a_run_that_deviated_with_a_doubt_is_left_out(lab: Lab) -> None:
    histories.store(
        histories.cascade().add(295, "lab", samples=1000, samples_late=300).history(), Path("late")
    )
    Path("late/experiment.json").write_text(load_experiment("cascade").model_dump_json())
    assert "left out late, because it has a doubt" in lab("calibrate", "--sim", "late").text


def test_what_cannot_be_fitted_or_compared_is_refused(lab: Lab) -> None:
    lab(
        "run",
        "baseline",
        "--world",
        "sim",
        "--out",
        "simulated",
        *(f"--set={change}" for change in SHORT),
    )
    assert "it is a simulated run" in lab("calibrate", "--sim", "simulated").text
    assert "it is a simulated run" in lab("sim", "compare", "simulated").text
    assert "it is not a run" in lab("calibrate", "--sim", ".").text
    assert (
        "they ran different experiments"
        in lab("sim", "compare", RECORDED_RUN_FOLDER, "simulated").text
    )
    for damaged in ("{}", store.BUILTIN_CALIBRATION.read_text().replace("pod_cores", "speed")):
        Path(store.USER_CALIBRATION_FILE).write_text(damaged)
        assert "fit it again" in lab("sim", "compare", RECORDED_RUN_FOLDER).text
