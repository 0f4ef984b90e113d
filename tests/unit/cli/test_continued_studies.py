"""A study of a built-in experiment continues with the version that it began with."""

import json
import shutil
from pathlib import Path

import pytest

from lab.core.paths import project
from lab.experiments.load import EXPERIMENTS
from lab.report.sweep.tables import SimulatedRun
from tests.support.command_line import Lab
from tests.unit.cli.fake_backends import HELD, LOST, FakeBackends

SWEEP = ("sweep", "cascade", "--out", "here")


@pytest.fixture
def backends(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> FakeBackends:
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    return FakeBackends(
        monkeypatch, lambda _, experiment: LOST if experiment.outage_s > 100 else HELD
    )


@pytest.fixture
def former(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The built-in cascade has 35 pods and another seed, until `upgrade` is called."""
    file = tmp_path / "former.yaml"
    file.write_text(
        EXPERIMENTS["cascade"]
        .read_text()
        .replace("  pods: 10", "  pods: 35")
        .replace("seed: 20190115", "seed: 5")
    )
    monkeypatch.setitem(EXPERIMENTS, "cascade", file)
    return file


def upgrade(former: Path) -> None:
    shutil.copy(EXPERIMENTS["baseline"].with_name("cascade.yaml"), former)


@pytest.mark.slow
def test_each_arm_of_a_sweep_keeps_its_experiment(
    backends: FakeBackends, former: Path, lab: Lab
) -> None:
    command = (
        *SWEEP,
        "--set",
        "faults.0.heal_at_s=20",
        "--arm",
        "few: workload.pods=10",
        "--arm",
        "control: faults=[]",
    )
    assert lab(*command, "--repeat", "1").code == 0
    upgrade(former)
    assert lab(*command, "--repeat", "2").code == 0
    runs = {run.folder: run.experiment for run in backends.runs}
    assert (runs["02-few"], runs["02-control"], runs["02-control"].workload.pods) == (
        runs["01-few"],
        runs["01-control"],
        35,
    )
    assert runs["02-few"].is_set_by_option("workload.pods")
    assert "the experiment has changed" in " ".join(
        lab(*command, "--set", "faults.0.heal_at_s=30").text.split()
    )
    assert lab("sweep", "baseline", *SWEEP[2:], *command[6:]).code == 2


def test_a_study_without_a_finished_run_gets_todays_experiment(
    backends: FakeBackends, former: Path, lab: Lab
) -> None:
    backends.fails_at = 1
    lab(*SWEEP, "--repeat", "1")
    upgrade(former)
    assert (
        lab(*SWEEP, "--repeat", "1").code,
        [run.experiment.workload.pods for run in backends.runs],
    ) == (0, [35, 10])


@pytest.mark.slow
def test_an_edge_search_varies_the_stored_experiment_in_its_default_folder(
    backends: FakeBackends, former: Path, lab: Lab
) -> None:
    command = (
        "edge",
        "cascade",
        "--world",
        "sim",
        "--arm",
        "all",
        "--arm",
        "few: workload.pods=10",
    )
    assert lab(*command, "--vary", "outage_s=10..50").code == 0
    upgrade(former)
    backends.simulated.clear()
    assert lab(*command, "--vary", "outage_s=10..400").code == 0
    assert {
        (run.workload.pods, run.faults[0].heal_at_s == run.outage_s) for run in backends.simulated
    } == {(35, True), (10, True)}


@pytest.mark.slow
@pytest.mark.parametrize("plan", ["sweep-plan-format-3.json", "sweep-plan-service-per-pod.json"])
def test_a_simulated_sweep_of_a_release_is_refused_only_for_the_changed_simulator(
    backends: FakeBackends, lab: Lab, plan: str
) -> None:
    Path("here").mkdir()
    stored = json.loads(
        Path(shutil.copy(project() / "tests/data/golden" / plan, "here/sweep.json")).read_text()
    )
    Path("here/01-unchanged.json").write_text(
        SimulatedRun(settings=(), seed=0, history_sha256="", verdict=LOST).model_dump_json()
    )
    command = (*SWEEP, "--world", "sim", *(f"--arm={arm}" for arm in stored["arms"]), "--dry-run")
    assert "the simulator's code" in " ".join(lab(*command).text.split())

    del stored["inputs"]["the simulator's code"]
    Path("here/sweep.json").write_text(json.dumps(stored))
    answer = lab(*command)
    assert answer.code == 0, answer.text
