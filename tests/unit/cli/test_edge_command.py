"""`lab edge` finds where nodes are lost, resumes a search, and answers in words, JSON, JUnit and an exit code."""

import json
import re
import shutil
import xml.etree.ElementTree as ET
from pathlib import Path
from typing import Any

import pytest

from lab.core.errors import Aborted
from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.report.sweep.tables import SimulatedRun
from tests.support.command_line import Lab
from tests.unit.cli.fake_backends import HELD, LOST, FakeBackends, unknown

pytestmark = pytest.mark.slow

EDGE = ("edge", "cascade", "--out", "here")
NO_HINTS = ("--set", "workload.shipper=rsyslog")
"""The simulator does not support this shipper, which saves a test the simulated runs."""
SIMULATED = (*EDGE, "--world", "sim")


@pytest.fixture
def edge_s() -> dict[str, float]:
    """Nodes are lost above this outage in each world, and above twice as much with fewer pods."""
    return {"sim": 120.0, "kind": 140.0}


@pytest.fixture
def backends(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, edge_s: dict[str, float]
) -> FakeBackends:
    def outcome(world: str, experiment: Experiment) -> Any:
        outage_s = max((fault.heal_at_s for fault in experiment.faults), default=0)
        return (
            LOST if outage_s > edge_s[world] * (2 if experiment.workload.pods < 10 else 1) else HELD
        )

    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    return FakeBackends(monkeypatch, outcome)


def arms() -> Any:
    return json.loads(Path("here/edge.json").read_text(encoding="utf-8"))["arms"]


def outages(backends: FakeBackends) -> list[float]:
    return [run.experiment.outage_s for run in backends.runs]


def test_a_search_on_kind_starts_at_the_estimate_of_the_simulator(
    backends: FakeBackends, lab: Lab
) -> None:
    answer = lab(*EDGE)
    assert answer.code == 0, answer.text
    assert "3 to 8 runs, together " in answer.text
    assert backends.events[:3] == ["engine", "build 1", "run"]
    assert outages(backends)[0] == pytest.approx(120, rel=0.15)
    assert len(backends.runs) <= 8
    (arm,) = arms()
    assert 140 / 1.26 < arm["edges"]["nodes_lost"]["value"] <= 140
    assert arm["edges"]["nodes_lost"]["simulated"] == pytest.approx(120, rel=0.1)
    assert Path("here", arm["runs"][0]["report"]).parent.is_dir()
    assert backends.runs[0].command == f"lab run cascade --set outage_s={outages(backends)[0]:g}"
    assert "The simulator expects the edge near 1" in Path("here/edge.html").read_text(
        encoding="utf-8"
    )


def test_a_search_ends_with_the_command_that_shows_a_run_with_lost_nodes(
    backends: FakeBackends, lab: Lab
) -> None:
    steps = lab(*EDGE).text.partition("Next:")[2]
    folder = Path(steps.partition("lab report ")[2].split()[0])
    assert json.loads((folder / "verdict.json").read_text())["links"][3]["status"] == "fired"


def test_the_same_command_repeats_only_the_failed_run(backends: FakeBackends, lab: Lab) -> None:
    backends.fails_at = 3
    assert lab(*EDGE, *NO_HINTS).code == Aborted.exit_code
    assert lab(*EDGE, *NO_HINTS).code == lab(*EDGE, *NO_HINTS).code == 0
    assert outages(backends)[2] == outages(backends)[3]
    assert len(backends.runs) == len(arms()[0]["runs"]) + 1
    assert len(backends.sized) == 1, "the continued search keeps the caps of its first run"
    assert (
        "the folder has a different edge search"
        in lab(*EDGE, "--vary", "workload.lines_per_request=20..200").text
    )


def test_varying_the_load_does_not_resize_the_nodes(backends: FakeBackends, lab: Lab) -> None:
    arm = ("--arm", "rsyslog: workload.shipper=rsyslog")
    assert (
        lab(
            *EDGE,
            "--set",
            "workload.pods=30",
            *arm,
            "--vary",
            "workload.lines_per_request=200..500",
        ).code
        == 0
    )
    assert [(base.workload.pods, base.workload.lines_per_request) for base in backends.sized] == [
        (30, 150)
    ]
    assert {run.sizing for run in backends.runs} == {1}


def test_all_runs_keep_the_caps_of_the_first_run_without_the_fix(
    backends: FakeBackends, lab: Lab
) -> None:
    assert lab(*EDGE, *NO_HINTS, "--fix", "vault-raft").code == 0
    assert {experiment.vault.storage for experiment in backends.sized} == {"consul"}
    assert [run.sizing for run in backends.runs[:6]] == [1] * 6


def test_a_fix_does_not_stop_early_in_a_search(backends: FakeBackends, lab: Lab) -> None:
    assert lab(*EDGE, *NO_HINTS, "--fix", "vault-raft", "--set", "stop_early=true").code == 0
    fixed = [run.experiment for run in backends.runs if run.experiment.vault.storage == "raft"]
    assert {experiment.recovery_s - experiment.recovery_s_min for experiment in fixed} == {0}


def test_varying_the_shape_sizes_the_nodes_in_each_run(backends: FakeBackends, lab: Lab) -> None:
    assert (
        lab(*EDGE, "--set", "workload.shipper=filebeat", "--vary", "shape.cap_multiple=2..1.2").code
        == 0
    )
    assert len({run.sizing for run in backends.runs}) == len(backends.runs) >= 3


def test_a_wider_range_keeps_the_runs_of_each_arm(backends: FakeBackends, lab: Lab) -> None:
    two = ("--arm", "a", "--arm", "a 1: workload.pods=5", *NO_HINTS)
    assert lab(*EDGE, "--vary", "outage_s=10..100", *two).text.count("the most that was tried") == 2
    before = [arm["runs"] for arm in arms()]
    assert lab(*EDGE, "--vary", "outage_s=10..400", *two).code == 0
    assert [arm["runs"][: len(runs)] for arm, runs in zip(arms(), before, strict=True)] == before
    assert sum(len(arm["runs"]) for arm in arms()) == len(backends.runs)
    assert [arm["edges"]["nodes_lost"]["value"] for arm in arms()] == [
        pytest.approx(140, rel=0.2),
        pytest.approx(280, rel=0.2),
    ]


@pytest.mark.parametrize(
    ("at_least", "seconds", "code"),
    [("90", 90, 0), ("2m", 120, 0), ("121", 121, 1), ("200", 200, 1)],
)
def test_at_least_sets_the_exit_code_and_the_junit_result(
    backends: FakeBackends, lab: Lab, at_least: str, seconds: int, code: int
) -> None:
    assert lab(*SIMULATED, "--vary", "outage_s=5s..5m", "--at-least", at_least).code == code
    assert (arms()[0]["edges"]["nodes_lost"]["value"] < seconds) == bool(code)
    case, *_ = ET.parse("here/junit.xml").iter("testcase")
    assert case.get("name") == f"nodes survive outage_s={seconds}"
    assert (case.find("failure") is not None) == bool(code)
    assert "The simulated nodes survive" in Path("here/junit.xml").read_text(encoding="utf-8")


def test_a_search_that_loses_no_node_reaches_the_end_of_the_range(
    backends: FakeBackends, edge_s: dict[str, float], lab: Lab
) -> None:
    edge_s["sim"] = 10_000
    answer = lab(*SIMULATED, "--vary", "outage_s=5..1234", "--json")
    assert "1234\u00a0s, the most that was tried" in json.loads(answer.out)["arms"][0]["answer"]


def test_an_arm_that_cannot_be_simulated_starts_in_the_middle(
    backends: FakeBackends, lab: Lab
) -> None:
    answer = lab(*EDGE, "--arm", "as it is", "--arm", "rsyslog: workload.shipper=rsyslog")
    assert "could not simulate workload.shipper" in answer.text
    assert outages(backends)[:2] == [pytest.approx(120, rel=0.15), pytest.approx(39, rel=0.05)]


def test_the_answer_says_how_many_runs_the_hint_saved(
    backends: FakeBackends, edge_s: dict[str, float], lab: Lab
) -> None:
    edge_s.update(sim=1000, kind=1000)
    assert "beyond this range. Starting there saves" in lab(*EDGE, "--verbose").text
    assert arms()[0]["runs_saved"] >= 2


@pytest.mark.parametrize("links", [HELD, LOST], ids=["quiet", "fired"])
def test_unknown_runs_are_repeated_three_times_and_prove_nothing(
    backends: FakeBackends, lab: Lab, links: Any
) -> None:
    usual, backends.outcome = backends.outcome, lambda *_: unknown(links)
    answer = lab(*EDGE, "--context", "staging", "--at-least", "10")
    assert (answer.code, outages(backends)) == (3, [38.7] * 3)
    assert "survive" not in arms()[0]["answer"]
    assert "this machine was busy" in arms()[0]["answer"]
    backends.outcome = usual
    assert lab(*EDGE, "--context", "staging", "--at-least", "10").code == 0
    assert "Not counted: 3 runs" in arms()[0]["answer"]


def test_an_edited_component_is_refused_in_the_default_folder(
    backends: FakeBackends, lab: Lab
) -> None:
    mine = Path(
        shutil.copytree(project() / "manifests/mitigations/sidecar-limit", "mine")
    ).resolve()
    command = ("edge", "cascade", "--world", "sim", "--set", f"components=[{mine}]")
    assert lab(*command).code == 0
    (mine / "logger.yaml").write_text(
        re.sub(r"cpu: \d+m", "cpu: 999m", (mine / "logger.yaml").read_text())
    )
    assert f"changed since the edge search started: the component {mine}" in " ".join(
        lab(*command).text.split()
    )


def test_a_search_of_format_2_says_why_it_cannot_continue(backends: FakeBackends, lab: Lab) -> None:
    Path("here").mkdir()
    shutil.copy(project() / "tests/data/golden/edge-plan-format-2.json", "here/sweep.json")
    stored = SimulatedRun(
        settings=("outage_s=12.8", "faults.0.heal_at_s=12.8"),
        seed=0,
        history_sha256="",
        verdict=LOST,
    )
    Path("here/01-12.8.json").write_text(stored.model_dump_json())
    answer = lab(*SIMULATED, "--at-least", "13")
    assert (answer.code, "an older version of the lab" in answer.text) == (2, True), answer.text


@pytest.mark.parametrize(
    ("world", "expected"),
    [("sim", "would start a search of outage_s from 5 to 300"), ("kind", "inject pause-broker")],
)
def test_a_dry_run_prints_the_plan_and_changes_nothing(
    backends: FakeBackends, lab: Lab, world: str, expected: str
) -> None:
    answer = lab(*EDGE, "--world", world, "--dry-run")
    assert (answer.code, backends.events, backends.simulated, Path("here").exists()) == (
        0,
        [],
        [],
        False,
    )
    assert expected in answer.text


def test_the_page_of_a_simulated_search_is_rendered_again_without_a_run(backends, lab):
    assert lab(*SIMULATED).code == 0
    page, runs = Path("here/edge.html").read_text(), len(backends.simulated)
    Path("here/edge.html").unlink()

    assert lab("report", "here").code == 0
    assert (Path("here/edge.html").read_text(), len(backends.simulated)) == (page, runs)
