"""`lab edge`: finds where nodes are lost, goes on where it was, and answers in words, JSON, JUnit and an exit code."""

import json
import xml.etree.ElementTree as ET
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest

from lab.backends import simulator
from lab.checkers.judge import judge
from lab.core.errors import Aborted
from lab.core.words import GAP
from lab.experiments.experiment import Experiment
from lab.platform import calibrate
from lab.report.sweep.tables import Simulated
from lab.studies.edge.estimate import Axis
from lab.studies.edge.page import Search, Trial, sentence
from lab.studies.sweep import in_simulator
from tests import histories
from tests.command_line import Lab

LOST = judge(histories.cascade().history(), histories.requests())
KEPT = judge(histories.baseline().history(), histories.requests())
MEASURED = calibrate.Calibration(25, 10, 0.08, 0.09, 20, "2026-01-01T00:00:00+00:00", lines_per_request=150)


class Platform:
    """Loses nodes from an outage of `edge_s` on, in both worlds; the `fails_at`-th run on containers raises."""

    def __init__(self) -> None:
        self.edge_s = {"sim": 120.0, "kind": 140.0}
        self.tried: dict[str, list[float]] = {"sim": [], "kind": []}
        self.commands: list[str] = []
        self.fails_at = 0
        self.calibrations = []
        self.built: list[int] = []

    def verdict(self, world: str, experiment: Experiment) -> Any:
        assert experiment.faults[0].heal_at_s == experiment.outage_s
        self.tried[world].append(experiment.outage_s)
        return LOST if experiment.outage_s > self.edge_s[world] * (2 if experiment.workload.pods < 25 else 1) else KEPT

    def simulate(self, job: Any, settings: tuple[str, ...]) -> Simulated:
        return Simulated(settings=settings, seed=0, history_sha256="0" * 64, verdict=self.verdict("sim", job.experiment))

    def run(self, experiment: Experiment, out: Path, command: str, _: object, *, in_sweep: bool) -> None:
        assert in_sweep
        self.commands.append(command)
        found = self.verdict("kind", experiment)
        out.mkdir(parents=True)
        if len(self.commands) == self.fails_at:
            raise Aborted("finish the run", "a node is gone", "run it again")
        (out / "experiment.json").write_text(experiment.model_dump_json(), encoding="utf-8")
        (out / "verdict.json").write_text(found.to_json(), encoding="utf-8")
        self.calibrations.append(calibrate.recall(experiment.workload))
        prepared = {"kind": "phase", "phase": "prepare", "settings": {"calibration": asdict(MEASURED)}}
        (out / "history.jsonl").write_text(json.dumps(prepared), encoding="utf-8")


@pytest.fixture
def platform(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Platform:
    found = Platform()
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.setattr(simulator, "compile_first", lambda _: None)
    monkeypatch.setattr(in_simulator, "make_elsewhere", found.simulate)
    monkeypatch.setattr("lab.backends.provenance.git", dict)
    monkeypatch.setattr("lab.backends.kind.runner.run", found.run)
    monkeypatch.setattr("lab.backends.kind.world.build_ahead", lambda _, wanted: found.built.extend(one.workload.pods for one in wanted))
    return found


def stored(folder: str) -> Any:
    return json.loads(Path(folder, "edge.json").read_text(encoding="utf-8"))


def test_containers_begin_at_the_edge_of_the_simulator(platform: Platform, lab: Lab) -> None:
    answer = lab("edge", "cascade", "--out", "here")
    assert answer.code == 0, answer.text
    assert "3 to 8 runs, together " in answer.text
    assert platform.built == [25]
    assert platform.tried["kind"][0] == pytest.approx(120, rel=0.15)
    assert len(platform.tried["kind"]) <= 8
    (arm,) = stored("here")["arms"]
    assert arm["edges"]["nodes_lost"]["value"] == pytest.approx(140, rel=0.1)
    assert arm["edges"]["nodes_lost"]["simulated"] == pytest.approx(120, rel=0.1)
    assert Path("here", arm["runs"][0]["report"]).parent.is_dir()
    value = f"{platform.tried['kind'][0]:g}"
    assert platform.commands[0] == f"lab run cascade --set outage_s={value} --set faults.0.heal_at_s={value}"


def test_the_same_command_goes_on_where_a_run_failed_and_repeats_none(platform: Platform, lab: Lab) -> None:
    platform.fails_at = 3
    assert lab("edge", "cascade", "--out", "here").code == Aborted.exit_code
    assert lab("edge", "cascade", "--out", "here").code == 0
    tried = platform.tried["kind"]
    assert tried[2] == tried[3]
    runs = len(stored("here")["arms"][0]["runs"])
    assert len(tried) == runs + 1
    assert lab("edge", "cascade", "--out", "here").code == 0
    assert len(platform.tried["kind"]) == runs + 1
    assert lab("edge", "cascade", "--vary", "workload.lines_per_request=20..200", "--out", "here").code == 2  # another search


def test_a_search_goes_on_with_its_own_caps_whatever_was_measured_since(platform, lab):
    platform.fails_at = 2
    assert lab("edge", "cascade", "--out", "here").code == Aborted.exit_code
    calibrate.remember(replace(MEASURED, use_cores=0.2))
    assert lab("edge", "cascade", "--out", "here").code == 0
    assert set(platform.calibrations[1:]) == {MEASURED}


def test_a_wider_range_keeps_the_runs_of_each_variant(platform: Platform, lab: Lab) -> None:
    arms = ("--arm", "a", "--arm", "a 1: workload.pods=10", "--out", "here")
    assert lab("edge", "cascade", "--vary", "outage_s=10..100", *arms).text.count("the most that was tried") == 2
    before = [arm["runs"] for arm in stored("here")["arms"]]
    assert lab("edge", "cascade", "--vary", "outage_s=10..400", *arms).code == 0
    after = stored("here")["arms"]
    assert [arm["runs"][: len(runs)] for arm, runs in zip(after, before, strict=True)] == before
    assert sum(len(arm["runs"]) for arm in after) == len(platform.tried["kind"])
    assert [arm["edges"]["nodes_lost"]["value"] for arm in after] == [pytest.approx(140, rel=0.15), pytest.approx(280, rel=0.15)]


@pytest.mark.parametrize(("at_least", "code"), [("90", 0), ("200", 1)])
def test_a_limit_sets_the_exit_code_and_the_outcome_in_junit(platform: Platform, lab: Lab, at_least: str, code: int) -> None:
    assert lab("edge", "cascade", "--world", "sim", "--at-least", at_least, "--out", "here").code == code
    (case,) = ET.parse("here/junit.xml").iter("testcase")
    assert case.get("name") == f"nodes survive outage_s={at_least}"
    assert (case.find("failure") is not None) == bool(code)


def test_variants_have_edges_of_their_own(platform: Platform, lab: Lab) -> None:
    arms = ("--arm", "as it is", "--arm", "fewer: workload.pods=10")
    answer = lab("edge", "cascade", "--world", "sim", *arms, "--json")
    assert "Your nodes survive Kafka being away for 1" in answer.text
    assert platform.tried["kind"] == []
    edges = {arm["arm"]: arm["edges"]["nodes_lost"]["value"] for arm in json.loads(answer.out)["arms"]}
    assert edges == {"as it is": pytest.approx(120, rel=0.1), "fewer": pytest.approx(240, rel=0.1)}


def test_a_variant_that_cannot_be_simulated_begins_in_the_middle(platform: Platform, lab: Lab) -> None:
    answer = lab("edge", "cascade", "--arm", "as it is", "--arm", "rsyslog: workload.shipper=rsyslog", "--out", "here")
    assert answer.code == 0, answer.text
    assert "could not simulate workload.shipper" in answer.text
    assert platform.tried["kind"][:2] == [pytest.approx(120, rel=0.15), pytest.approx(39, rel=0.05)]


@pytest.mark.parametrize(("simulated_s", "says"), [(1000, "beyond this range. Beginning there saves"), (12, "at 12")])
def test_the_answer_says_what_the_hint_was_worth(platform, lab, simulated_s, says):
    platform.edge_s = {"sim": simulated_s, "kind": 1000}
    answer = lab("edge", "cascade", "--out", "here")
    assert says in answer.text
    (arm,) = stored("here")["arms"]
    assert (arm["runs_saved"] >= 2) == (simulated_s == 1000)
    assert says in Path("here/edge.html").read_text(encoding="utf-8")


def test_none_up_to_the_end_is_an_answer(platform: Platform, lab: Lab) -> None:
    platform.edge_s["sim"] = 1000
    answer = lab("edge", "cascade", "--world", "sim", "--at-least", "300")
    assert answer.code == 0
    assert "the most that was tried" in answer.text


def test_nobody_is_said_to_survive_what_a_run_did_not():
    runs = (Trial(15.5, LOST), Trial(12, KEPT), Trial(14.2, KEPT))
    search = Search("", "outage_s", Axis(5, 150), runs, {3: 15.5, 10: 31})
    assert (search.survives(14), search.survives(15)) == (True, False)
    answer = sentence(search).replace(GAP, " ")
    assert "survive Kafka being away for 14 s" in answer
    assert "With 15.5 s" in answer
    assert answer.endswith("No run that lost nodes recovered by itself.")
    assert "not sharp" not in answer


def test_the_second_edge_is_named_where_lost_nodes_came_back():
    back = LOST.model_copy(update={"links": (*LOST.links[:10], KEPT.link(10))})
    runs = (Trial(12, KEPT), Trial(20, back), Trial(40, back), Trial(60, LOST))
    answer = sentence(Search("", "outage_s", Axis(5, 150), runs, {})).replace(GAP, " ")
    assert 40 < float(answer.partition("From ")[2].split()[0]) < 60


def test_a_loss_before_the_edge_is_named():
    runs = (Trial(15.5, LOST), Trial(15.5, KEPT), Trial(18.4, KEPT), Trial(22, KEPT), Trial(26, LOST))
    assert "1 of 4 runs up to it lost nodes" in sentence(Search("", "outage_s", Axis(5, 150), runs, {3: 22})).replace(GAP, " ")
