"""`lab sweep --world sim`: the same bytes on every engine, runs that are made once, and a table of the chain."""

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
from lab.checkers.judge import judge
from lab.core.errors import Aborted, LabError, Refused
from lab.experiments.load import load_experiment
from lab.report.sweep.tables import Simulated
from lab.studies.sweep import in_simulator
from tests import histories
from tests.command_line import SET_SHORT, SHORT, Lab
from tests.dask_local import local_cluster

WORDS = ("sweep", "cascade", "--world", "sim", "--seed", "7", "--repeat", "2", *SET_SHORT)
VARIED = ("--vary", "workload.pods=10,20")
FILES = ["01-10.json", "01-20.json", "runs.csv", "sweep.html", "sweep.json", "table.md"]


def rows(folder: Path) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO((folder / "runs.csv").read_text(encoding="utf-8"))))


def test_a_dask_cluster_gives_the_bytes_of_this_process(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    dask, here = tmp_path / "dask", tmp_path / "here"
    monkeypatch.setattr(parallel, "as_finished", None)  # no process of this machine's pool
    with local_cluster(workers=1) as cluster:
        told = lab(*WORDS, "--repeat", "1", *VARIED, "--out", str(dask), "--scheduler", cluster.scheduler_address)
    assert told.code == 0, told.text
    assert "SIMULATED" in told.text
    assert sorted(path.name for path in dask.iterdir()) == FILES
    known = {row["workload.pods"]: row["history_sha256"] for row in rows(dask)}
    for pods in ("10", "20"):
        experiment = load_experiment("cascade", [*SHORT, f"workload.pods={pods}", "seed=7"])
        simulator.make(simulator.jobs({1: experiment})[1], here / pods)
        assert known[pods] == hashlib.sha256((here / pods / "history.jsonl").read_bytes()).hexdigest()
        assert json.loads((dask / f"01-{pods}.json").read_text())["verdict"] == json.loads((here / pods / "verdict.json").read_text())
    assert known["10"] != known["20"]


def test_other_code_is_refused_where_the_run_would_be_made() -> None:
    job = simulator.jobs({1: load_experiment("cascade", SHORT)})[1]
    with pytest.raises(Refused, match="0123456789abcdef"):
        simulator.make_elsewhere(replace(job, code="0123456789abcdef"), ())


class Engine:
    """Gives answers without simulating: digests of what was asked; `breaks` after so many."""

    def __init__(self) -> None:
        self.asked: list[tuple[int, int]] = []
        self.breaks = 1000
        self.refuses = 0

    def __call__(self, jobs: Mapping[Any, partial[Any]], *_: object) -> Iterator[tuple[Any, Simulated | LabError]]:
        found = judge(histories.baseline().history(), histories.requests())
        for number, (key, job) in enumerate(jobs.items()):
            if number == self.breaks:
                raise KeyboardInterrupt
            experiment = job.args[0].experiment
            self.asked.append((experiment.workload.pods, experiment.seed))
            made = Simulated(settings=(), seed=experiment.seed, history_sha256="0" * 64, verdict=found)
            yield key, Refused("simulate it", "too much", "less") if experiment.workload.pods == self.refuses else made


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch) -> Engine:
    found = Engine()
    monkeypatch.setattr(parallel, "as_finished", found)
    monkeypatch.setattr(in_simulator, "compile_first", lambda _: None)
    return found


def test_an_interrupt_keeps_what_was_made_and_the_same_command_makes_the_rest(engine: Engine, lab: Lab) -> None:
    engine.breaks = 3
    assert lab(*WORDS, *VARIED, "--out", "here").code == Aborted.exit_code
    assert len(rows(Path("here"))) == 3
    engine.breaks = 1000
    assert "| 20 | 2 | " in lab(*WORDS, *VARIED, "--out", "here").text
    assert engine.asked == [(10, 7), (20, 7), (10, 8), (20, 8)]
    assert lab(*WORDS, *VARIED, "--repeat", "3", "--out", "here").code == 0
    assert engine.asked[4:] == [(10, 9), (20, 9)]


def test_a_run_whose_file_is_damaged_is_made_again(engine: Engine, lab: Lab) -> None:
    assert lab(*WORDS, "--out", "here").code == 0
    Path("here/02.json").write_bytes(Path("here/02.json").read_bytes()[:100])
    assert lab(*WORDS, "--out", "here").code == 0
    assert [seed for _, seed in engine.asked] == [7, 8, 8]
    assert [row["seed"] for row in rows(Path("here"))] == ["7", "8"]


def test_a_run_that_cannot_be_simulated_is_told_and_the_others_are_made(engine: Engine, lab: Lab) -> None:
    engine.refuses = 20
    answer = lab(*WORDS, *VARIED, "--out", "here")
    assert answer.code == Aborted.exit_code
    assert "workload.pods=20, seed=8: could not simulate it" in answer.text
    assert [row["workload.pods"] for row in rows(Path("here"))] == ["10", "10"]
