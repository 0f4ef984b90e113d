"""Tests the choice of a run's control."""

from pathlib import Path
from typing import Any

import pytest

from lab.checkers.judge import judge
from lab.history.history import History
from lab.report.run.control import find_control_run
from lab.report.run.page import render_report
from tests.support import histories
from tests.support.histories import baseline, cascade, contained

pytestmark = pytest.mark.slow


def stored(
    place: Path,
    story: histories.Story,
    name: str,
    faults: list[dict[str, Any]],
    day: int,
    pods: int = 50,
) -> History:
    opening = histories.header(name, "held", [], faults)
    opening["experiment"]["workload"]["pods"] = pods
    opening["started_utc"] = f"2026-01-{day}T09:30:00+00:00"
    history = story.drop_kind("run").add(0.0, "run", **opening).history()
    (histories.store(history, place / name) / "verdict.json").write_text(
        judge(history, None).to_json(), encoding="utf-8"
    )
    return history


def test_the_control_is_the_nearest_run_with_the_same_workload_and_no_fault(tmp_path: Path) -> None:
    asked = stored(tmp_path, cascade(), "cascade", [{"fault": "pause-broker"}], day=15)
    assert find_control_run(tmp_path / "cascade", asked) is None
    stored(tmp_path, baseline(), "other-pods", [], day=15, pods=25)
    stored(tmp_path, contained(), "also-broken", [{"fault": "pause-broker"}], day=15)
    stored(tmp_path, baseline(), "last-week", [], day=10)
    assert find_control_run(tmp_path / "cascade", asked) is None
    calm = stored(tmp_path, baseline(), "calm", [], day=15)
    found = find_control_run(tmp_path / "cascade", asked)
    assert found
    assert (found.name, find_control_run(tmp_path / "calm", calm)) == ("calm", None)
    verdict = judge(asked, None)
    assert found.comparison_rows(verdict)[1:3] == [
        ("links that fired", "0, 1, 2, 3, 4, 5, 6, 10", "none"),
        ("nodes NotReady after the release", "4", "0"),
    ]
    assert "Without the fault: calm" in render_report(asked, verdict, found)


def test_a_run_with_other_measured_caps_is_no_control(tmp_path: Path) -> None:
    def capped(story: histories.Story, cores: float) -> histories.Story:
        return story.add(
            4, "phase", phase="prepare", state="end", settings={"caps": {"app_cap_cores": cores}}
        )

    run = stored(tmp_path, capped(cascade(), 0.15), "cascade", [{"fault": "pause-broker"}], day=15)
    stored(tmp_path, capped(baseline(), 0.19), "more-cpu", [], day=15)
    assert find_control_run(tmp_path / "cascade", run) is None
    stored(tmp_path, capped(baseline(), 0.152), "same-cpu", [], day=16)
    assert find_control_run(tmp_path / "cascade", run).name == "same-cpu"
