"""Tests `lab down` and `lab calibrate` without a container engine."""

import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest

from lab.backends.kind import local_lab
from lab.core import paths
from lab.sizing.calibration import Calibration
from lab.sizing.measure import CpuUse
from tests.support.command_line import Lab


@pytest.fixture
def no_engine(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Fake a machine without a running engine or leftovers of one, and return the lab's state folder."""
    state = tmp_path / "state"
    state.mkdir()
    for name, place in {
        "STATE": state,
        "LOCK": state / "run.lock",
        "KUBECONFIG": state / "kubeconfig",
    }.items():
        monkeypatch.setattr(paths, name, place)
    monkeypatch.setattr(local_lab.engine, "find_running_engine", lambda: None)
    monkeypatch.setattr(local_lab.engine, "has_leftovers", lambda: False)
    monkeypatch.setattr(local_lab.engine, "stop_own_engine", lambda _: False)
    monkeypatch.setattr(local_lab.bring_up, "down", lambda *_: None)
    return state


def test_a_cluster_whose_engine_does_not_answer_is_not_gone(no_engine: Path, lab: Lab) -> None:
    (no_engine / "kubeconfig").touch()
    answer = lab("down")
    assert (answer.code, "does not answer" in answer.text, "DOCKER_HOST" in answer.text) == (
        2,
        True,
        True,
    )
    assert (no_engine / "kubeconfig").exists(), "what is needed to remove it is kept"


def test_without_a_cluster_there_is_nothing_to_wait_for(no_engine: Path, lab: Lab) -> None:
    answer = lab("down")
    assert (answer.code, "The lab is removed" in answer.text, no_engine.exists()) == (
        0,
        True,
        False,
    )


def test_all_also_removes_images_and_cache_but_not_what_the_checkout_needs(
    no_engine: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    for place in (
        "stamps/node.json",
        "logs/up.log",
        "tools/bin/uv",
        "sizing.json",
        "of-somebody-else",
    ):
        (tmp_path / "cache" / place).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "cache" / place).touch()
    monkeypatch.setattr(local_lab.engine, "ensure_engine", lambda _: None)
    monkeypatch.setattr(
        local_lab.build,
        "remove_built_images",
        lambda _: shutil.rmtree(tmp_path / "cache" / "stamps"),
    )
    assert lab("down", "--all").code == 0
    assert {place.name for place in (tmp_path / "cache").iterdir()} == {"tools", "of-somebody-else"}


def test_the_workload_that_is_calibrated_is_the_one_of_the_cascade(
    no_engine: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    measured = Calibration(machine="", use=CpuUse(0.1, 0.05, 0.2), line_cpu_s=2e-4)
    monkeypatch.setattr("lab.backends.kind.calibration.calibrate", lambda _: measured)
    monkeypatch.setattr(
        "lab.backends.kind.calibration.measure_use", measure := Mock(return_value=CpuUse(0.3))
    )
    text = " ".join(lab("calibrate").text.split())
    assert (
        "uses 0.100 cores without faults, and the core node 0.200 (10 pods, 4 requests/s). In cascade, the outage leaves"
        in text
    )
    assert "uses 0.300 cores" in lab("calibrate", "--pods", "50").text
    assert "workload.pods=50" in measure.call_args.args[1]
