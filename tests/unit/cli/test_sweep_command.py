"""`lab sweep`: every run once, in a folder of its own, gone on with after an interruption; a run that fails is left for the next time."""

import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from lab.checkers.judge import judge
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.experiments.load import EXPERIMENTS, load_experiment
from lab.platform.calibrate import GOOD_FOR, Calibration, recall, remember
from lab.runner.interrupts import Interrupted
from tests import histories
from tests.command_line import Lab
from tests.pools import pool

WORDS = ("sweep", "gossip-poison", "--vary", "consul.version=1.2.2,1.2.3", "--repeat", "2", "--set", "workload.agents_per_pod=5")


def verdict(calm_after_s: float) -> Verdict:
    found = judge(histories.baseline().history(), histories.requests())
    return found.model_copy(update={"evidence": found.evidence.model_copy(update={"pool": pool(calm_after_s)})})


class Runs:
    """Runs that take no time; the `fails_at`-th raises."""

    def __init__(self) -> None:
        self.made: list[tuple[str, str, int]] = []
        self.commands: list[str] = []
        self.known: list[bool] = []
        self.built: list[tuple[int, str]] = []
        self.fails_at = 0
        self.caps = [0.1] * 100
        self.at_first: Callable[[], object] = lambda: None
        self.error: LabError = Aborted("finish the run", "a node is gone", "run it again")

    def __call__(self, experiment: Any, out: Path, command: str, _: object, *, in_sweep: bool) -> None:
        assert in_sweep, "else one arm alone could change the caps of all that follow"
        self.known.append(recall(experiment.workload) is not None)
        self.made.append((out.name, experiment.consul.version, experiment.workload.agents_per_pod))
        self.commands.append(command)
        out.mkdir(parents=True)
        self.at_first()
        if len(self.made) == self.fails_at:
            (out / "history.jsonl").touch()
            raise self.error
        found = verdict(20.0 if experiment.consul.version == "1.2.2" else 10.0)
        (out / "verdict.json").write_text(found.to_json(), encoding="utf-8")
        caps = {"settings": {"caps": {"app_cap_cores": self.caps[len(self.made) - 1]}}}
        events = [{"kind": "run"}, {"kind": "phase", "phase": "prepare", "state": "end", **caps}, {"kind": "sample"}]
        (out / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events), encoding="utf-8")


@pytest.fixture
def runs(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Runs:
    found = Runs()
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr("lab.backends.kind.runner.run", found)
    monkeypatch.setattr(
        "lab.backends.kind.world.build_ahead", lambda _, wanted: found.built.extend((len(found.made), one.consul.version) for one in wanted)
    )
    return found


def test_every_combination_is_run_in_every_round_and_the_table_tells_them_apart(runs: Runs, lab: Lab) -> None:
    answer = lab(*WORDS, "--out", "here")
    assert answer.code == 0
    assert sorted(runs.made) == [("01-1.2.2", "1.2.2", 5), ("01-1.2.3", "1.2.3", 5), ("02-1.2.2", "1.2.2", 5), ("02-1.2.3", "1.2.3", 5)]
    assert "| 1.2.2 | 2 | 50% | 20 (20 to 20) |" in answer.text
    assert "run 4 of 4: consul.version=" in answer.text
    assert Path("here/runs.csv").read_text(encoding="utf-8").count("\n") == 5
    assert runs.built == [(0, "1.2.2"), (0, "1.2.3")], "before the first run"
    assert "lab run gossip-poison --set workload.agents_per_pod=5 --set consul.version=1.2.3" in runs.commands


@pytest.mark.parametrize(("age", "known"), [(GOOD_FOR / 2, True), (GOOD_FOR * 2, False)])
def test_a_round_begins_with_a_measurement_that_is_not_old(runs: Runs, lab: Lab, age: timedelta, known: bool) -> None:
    workload = load_experiment("gossip-poison", ["workload.agents_per_pod=5"]).workload
    then = (datetime.now(UTC) - age).isoformat()
    remember(
        Calibration(workload.pods, workload.requests_per_s, 0.1, 0.1, 20, then, 5, logging=False, gossip_slowdown=workload.gossip_slowdown)
    )
    assert lab(*WORDS, "--out", "here").code == 0
    assert runs.known == [known] * 4


def test_arms_are_rows_and_each_sets_its_own(runs: Runs, lab: Lab) -> None:
    arms = ("--arm", "old: consul.version=1.2.2 workload.agents_per_pod=4", "--arm", "new: consul.version=1.2.3")
    answer = lab("sweep", "gossip-poison", "--repeat", "1", *arms, "--out", "here")
    assert (answer.code, sorted(runs.made)) == (0, [("01-new", "1.2.3", 10), ("01-old", "1.2.2", 4)])
    assert "| arm | runs |" in answer.text
    assert "| old | 1 | 0% | 20 (20 to 20) |" in answer.text
    assert 'href="01-old/report.html"' in Path("here/sweep.html").read_text(encoding="utf-8")
    assert "lab run gossip-poison --set consul.version=1.2.2 --set workload.agents_per_pod=4" in runs.commands
    assert "the folder has a different sweep" in lab("sweep", "gossip-poison", *arms[:2], "--out", "here").text


def test_the_table_says_whether_all_runs_had_the_same_caps(runs: Runs, lab: Lab) -> None:
    assert "Each app node had 0.1 cores in all runs." in lab(*WORDS, "--out", "here").text
    runs.caps[4:] = [0.12] * 100
    assert "App nodes had 0.1 to 0.12 cores, depending on the run." in lab(*WORDS, "--repeat", "3", "--out", "here").text


def test_a_run_that_failed_is_told_put_aside_and_made_the_next_time(runs: Runs, lab: Lab) -> None:
    runs.fails_at = 2
    answer = lab(*WORDS, "--out", "here")
    assert (answer.code, len(runs.made)) == (Aborted.exit_code, 4)
    assert "a node is gone" in answer.text
    again = lab(*WORDS, "--out", "here")
    assert (again.code, len(runs.made)) == (0, 5)
    assert runs.made[4] == runs.made[1]
    assert Path(f"here/broken-1-{runs.made[1][0]}/history.jsonl").exists()
    assert lab(*WORDS, "--out", "here").code == 0
    assert len(runs.made) == 5


def test_a_verdict_that_was_cut_short_is_no_run(runs: Runs, lab: Lab) -> None:
    lab(*WORDS, "--out", "here")
    torn = Path("here") / runs.made[0][0] / "verdict.json"
    torn.write_text(torn.read_text(encoding="utf-8")[:100], encoding="utf-8")
    assert lab(*WORDS, "--out", "here").code == 0
    assert runs.made[4:] == runs.made[:1]


@pytest.mark.parametrize("stops", ["interrupted", "not healed"])
def test_an_interrupt_and_a_fault_that_stays_end_the_sweep(runs: Runs, lab: Lab, stops: str) -> None:
    runs.fails_at = 1
    if stops == "interrupted":
        runs.error.__cause__ = Interrupted("SIGINT")
    else:
        runs.error = NotHealed("heal kill-agents", "it acts", "lab heal")
    assert lab(*WORDS, "--out", "here").code == runs.error.exit_code
    assert len(runs.made) == 1


OF_MINE = ("sweep", "mine.yaml", "--vary", "workload.pods=10,20", "--repeat", "1", "--out", "here")


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    """An experiment of one's own, in the folder where the commands are given."""
    file = tmp_path / "mine.yaml"
    file.write_text(EXPERIMENTS["cascade"].read_text().replace("name: cascade", "name: mine"))
    return file


def test_a_sweep_whose_experiment_was_edited_since_is_refused_and_goes_on_once_it_is_changed_back(runs: Runs, lab: Lab, mine: Path) -> None:
    assert lab(*OF_MINE).code == 0
    before = mine.read_text()
    mine.write_text(before.replace("outage_s: ", "outage_s: 1"))
    edited = lab(*OF_MINE, "--repeat", "2")
    assert (edited.code, len(runs.made)) == (2, 2)
    assert "the experiment has changed since the sweep started: outage_s was " in edited.text
    mine.write_text(f"# a comment changes nothing\n{before}")
    assert lab(*OF_MINE, "--repeat", "2").code == 0
    assert len(runs.made) == 4


def test_an_edit_while_the_sweep_goes_on_does_not_reach_its_later_runs(runs: Runs, lab: Lab, mine: Path) -> None:
    runs.at_first = lambda: mine.write_text("not an experiment any more")
    assert lab(*OF_MINE).code == 0
    assert len(runs.made) == 2


def test_a_sweep_that_was_refused_before_its_first_run_may_be_corrected(runs: Runs, lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise Refused("build the image", "no such version")

    with monkeypatch.context() as patched:
        patched.setattr("lab.backends.kind.world.build_ahead", refuse)
        assert lab("sweep", "gossip-poison", "--repeat", "1", "--out", "here").code == 2
    assert lab("sweep", "gossip-poison", "--repeat", "1", "--set", "workload.pods=9", "--out", "here").code == 0


def test_a_sweep_of_format_1_goes_on_and_is_guarded_from_then_on(runs: Runs, lab: Lab, mine: Path) -> None:
    assert lab(*OF_MINE).code == 0
    place = Path("here/sweep.json")
    stored = json.loads(place.read_text())
    place.write_text(json.dumps({name: stored[name] for name in ("experiment", "changes", "varied", "seed", "world", "arms")}, indent=1))
    assert lab(*OF_MINE, "--repeat", "2").code == 0
    assert len(runs.made) == 4
    mine.write_text(mine.read_text().replace("outage_s: ", "outage_s: 1"))
    assert "has changed since" in lab(*OF_MINE).text


@pytest.mark.parametrize("text", ["{", "[]", '{"experiments": 3}'])
def test_a_damaged_plan_is_refused_in_one_message(runs: Runs, lab: Lab, text: str) -> None:
    lab("sweep", "cascade", "--repeat", "1", "--out", "here")
    Path("here/sweep.json").write_text(text)
    assert lab("sweep", "cascade", "--repeat", "1", "--out", "here").code == 2


def test_a_tilde_is_the_home_folder(runs: Runs, lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    assert lab("sweep", "cascade", "--repeat", "1", "--out=~/here").code == 0
    assert (tmp_path / "home" / "here" / "sweep.html").is_file()
    assert not Path("~").exists()
