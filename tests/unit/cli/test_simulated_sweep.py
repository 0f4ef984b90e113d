"""`lab sweep --world sim` gives the same bytes on every executor, and simulates each run once."""

import csv
import hashlib
import io
import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from lab.backends import parallel, simulator
from lab.backends.dispatch import format_run_command
from lab.core.errors import Aborted, LabError, Refused
from lab.experiments.load import load_experiment
from lab.report.sweep.tables import SimulatedRun
from lab.studies.sweep import in_simulator
from tests.support.command_line import SET_SHORT, SHORT, Lab
from tests.support.dask_local import local_cluster
from tests.unit.cli.fake_backends import HELD, LOST, unknown

pytestmark = pytest.mark.slow

SWEEP = ("sweep", "cascade", "--world", "sim", "--seed", "7", "--repeat", "2", *SET_SHORT)
VARIED = ("--vary", "workload.pods=10,20")
FILES = [
    "01-10.json",
    "01-20.json",
    "junit.xml",
    "runs.csv",
    "sweep.html",
    "sweep.json",
    "table.md",
]


def rows(folder: Path) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO((folder / "runs.csv").read_text(encoding="utf-8"))))


def test_a_dask_cluster_gives_the_bytes_of_this_process(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    dask, here = tmp_path / "dask", tmp_path / "here"
    monkeypatch.setattr(parallel, "results_as_completed", None)  # no process of this machine's pool
    with local_cluster(workers=1) as cluster:
        answer = lab(
            *SWEEP,
            "--repeat",
            "1",
            *VARIED,
            "--out",
            str(dask),
            "--scheduler",
            cluster.scheduler_address,
        )
    assert answer.code == 0, answer.text
    assert "SIMULATED" in answer.text
    assert sorted(path.name for path in dask.iterdir()) == FILES
    known = {row["workload.pods"]: row["history_sha256"] for row in rows(dask)}
    for pods in ("10", "20"):
        experiment = load_experiment("cascade", [*SHORT, f"workload.pods={pods}", "seed=7"])
        command = format_run_command("cascade", [*SHORT, f"workload.pods={pods}"])
        simulator.execute_job(
            simulator.create_jobs({1: experiment}, lambda _, command=command: command)[1],
            here / pods,
        )
        assert (
            known[pods] == hashlib.sha256((here / pods / "history.jsonl").read_bytes()).hexdigest()
        )
        assert json.loads((dask / f"01-{pods}.json").read_text())["verdict"] == json.loads(
            (here / pods / "verdict.json").read_text()
        )
    assert known["10"] != known["20"]


def test_a_worker_with_different_code_refuses_the_job() -> None:
    job = simulator.create_jobs(
        {1: load_experiment("cascade", SHORT)}, lambda _: "lab run cascade"
    )[1]
    with pytest.raises(Refused, match="0123456789abcdef"):
        simulator.simulate_for_sweep(replace(job, code="0123456789abcdef"), ())


class FakeExecutor:
    """Returns verdicts without simulating, and raises KeyboardInterrupt after `interrupt_after` runs."""

    def __init__(self) -> None:
        self.simulated: list[tuple[int, int]] = []
        self.interrupt_after = 1000
        self.refused_pods = self.lost_pods = 0
        self.unknown_below_seed = 0

    def __call__(
        self, jobs: Mapping[Any, partial[Any]], *_: object
    ) -> Iterator[tuple[Any, SimulatedRun | LabError]]:
        for number, (key, job) in enumerate(jobs.items()):
            if number == self.interrupt_after:
                raise KeyboardInterrupt
            experiment = job.args[0].experiment
            self.simulated.append((experiment.workload.pods, experiment.seed))
            verdict = (
                unknown(HELD)
                if experiment.seed < self.unknown_below_seed
                else LOST
                if experiment.workload.pods == self.lost_pods
                else HELD
            )
            result = SimulatedRun(
                settings=(), seed=experiment.seed, history_sha256="0" * 64, verdict=verdict
            )
            yield (
                key,
                Refused("simulate it", "too much", "less")
                if experiment.workload.pods == self.refused_pods
                else result,
            )


@pytest.fixture
def executor(monkeypatch: pytest.MonkeyPatch) -> FakeExecutor:
    fake = FakeExecutor()
    monkeypatch.setattr(parallel, "results_as_completed", fake)
    monkeypatch.setattr(in_simulator, "ensure_compiled", lambda _: None)
    return fake


def test_an_interrupted_sweep_keeps_its_runs_and_resumes(executor: FakeExecutor, lab: Lab) -> None:
    executor.interrupt_after = 3
    assert lab(*SWEEP, *VARIED, "--out", "here").code == Aborted.exit_code
    assert len(rows(Path("here"))) == 3
    executor.interrupt_after = 1000
    assert "| 20 | 2 | " in lab(*SWEEP, *VARIED, "--out", "here", "--verbose").text
    assert executor.simulated == [(10, 7), (20, 7), (10, 8), (20, 8)]
    assert lab(*SWEEP, *VARIED, "--repeat", "3", "--out", "here").code == 0
    assert executor.simulated[4:] == [(10, 9), (20, 9)]


@pytest.mark.parametrize(
    ("below_seed", "code", "seeds"), [(8, 0, [7, 1_000_007]), (10**9, 3, [7, 1_000_007, 2_000_007])]
)
def test_an_unknown_run_is_repeated_with_another_seed(
    executor: FakeExecutor, lab: Lab, below_seed: int, code: int, seeds: list[int]
) -> None:
    executor.unknown_below_seed = below_seed
    assert [lab(*SWEEP, "--repeat", "1", "--out", "here").code for _ in range(2)] == [code, code]
    assert (
        [seed for _, seed in executor.simulated]
        == [int(row["seed"]) for row in rows(Path("here"))]
        == seeds
    )
    assert rows(Path("here"))[0]["result"] == "unknown; this machine was busy"
    Path("here/unknown-1-01.json").unlink()  # Older versions kept only the last attempt.
    lab(*SWEEP, "--repeat", "1", "--out", "here")
    assert rows(Path("here"))[0]["result"] == "unfinished; no verdict was stored"


def test_new_parameters_of_the_simulator_are_refused(
    executor: FakeExecutor, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert lab(*SWEEP, "--out", "here").code == 0
    fit_class = type(simulator.current_calibration(Path("no cache"))[0])
    costs = fit_class.costs
    monkeypatch.setattr(fit_class, "costs", lambda fit: replace(costs(fit), logger_cores=0.123))
    assert (
        "changed since the sweep started: the simulator's parameters"
        in lab(*SWEEP, "--out", "here").text
    )


def test_a_run_with_a_damaged_file_is_repeated(executor: FakeExecutor, lab: Lab) -> None:
    assert lab(*SWEEP, "--out", "here").code == 0
    Path("here/02.json").write_bytes(Path("here/02.json").read_bytes()[:100])
    assert lab(*SWEEP, "--out", "here").code == 0
    assert [seed for _, seed in executor.simulated] == [7, 8, 8]
    assert [row["seed"] for row in rows(Path("here"))] == ["7", "8"]


def test_a_failed_run_is_reported_and_the_others_finish(executor: FakeExecutor, lab: Lab) -> None:
    executor.refused_pods = 20
    answer = lab(*SWEEP, *VARIED, "--out", "here")
    assert answer.code == Aborted.exit_code
    assert "workload.pods=20, seed=8: could not simulate it" in answer.text
    assert [(row["workload.pods"], row["verdict"]) for row in rows(Path("here"))] == [
        ("10", "held")
    ] * 2 + [("20", "unknown")] * 2


def test_a_simulated_sweep_stops_early_only_if_its_variants_differ(
    executor: FakeExecutor, lab: Lab
) -> None:
    command = (*SWEEP, *VARIED, "--repeat", "12", "--stop-early", "--out")
    assert ("There is no winner" in lab(*command, "equal").text, len(rows(Path("equal")))) == (
        True,
        24,
    )
    executor.lost_pods = 20
    assert ('The winner is "10"' in lab(*command, "unequal").text, len(rows(Path("unequal")))) == (
        True,
        10,
    )


def test_an_interrupted_sweep_reports_its_missing_runs_and_says_how_to_continue(lab, monkeypatch):
    def first_result_only(_plan, experiments, _scheduler):
        run, experiment = next(iter(experiments.items()))
        yield run, SimulatedRun(settings=(), seed=experiment.seed, history_sha256="", verdict=HELD)
        raise KeyboardInterrupt

    monkeypatch.setattr(in_simulator, "ensure_compiled", lambda _: None)
    monkeypatch.setattr(in_simulator, "_simulate_in_parallel", first_result_only)
    answer = lab(*SWEEP, *VARIED, "--out", "here")

    junit = Path("here/junit.xml").read_text(encoding="utf-8")
    assert (junit.count("<testcase"), junit.count("<error")) == (4, 3)
    assert (answer.code, "try: run the same command again" in answer.text) == (4, True)
