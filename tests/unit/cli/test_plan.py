"""Tests that `lab run --dry-run` prints what would be done and undone, and changes nothing."""

import json
from pathlib import Path

import pytest

from lab.adapters.clock import SystemClock
from lab.backends.kind import dry_run
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.faults.table import FAULTS
from lab.platform import gossip_key, sizing
from lab.platform.calibrate import Calibration
from tests.command_line import Lab


@pytest.fixture(autouse=True)
def _measured(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Fake a machine that has a calibration for the workload of `log-burst`."""
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    calibration = Calibration(0.124, 0.13, 20.0, SystemClock().utc().isoformat())
    sizing.save_to_cache(load_experiment("log-burst"), sizing.Sizing(calibration=calibration))


def planned(name: str, *changes: str) -> list[str]:
    return list(dry_run.plan_lines(load_experiment(name, changes)))


def test_phases_and_faults_come_in_order_with_their_times_and_their_undo() -> None:
    lines = planned("log-burst")
    start = lines.index("40 s: phase outage")
    assert lines[start + 1 : start + 5] == [
        "40 s: inject pause-broker, which affects at most the one broker, and all its clients",
        "    undone by the node agent at 110 s at the latest:",
        '    {"order": "send_signal", "nodes": ["cascade-lab-worker"], "program": "java", "number": 18}',
        "80 s: heal pause-broker",
    ]


@pytest.mark.parametrize("fault", FAULTS)
def test_every_fault_says_how_it_is_undone(fault: str) -> None:
    needed = {"pods_low": 10, "pods_high": 25} if fault == "churn-pods" else {}
    lines = planned("log-burst", f"faults={json.dumps([{'fault': fault, 'heal_at_s': 40, **needed}])}")
    (number,) = [number for number, line in enumerate(lines) if f"inject {fault}" in line]
    assert json.loads(lines[number + 2])["order"] in {"send_signal", "end_loop", "run", "write"}


def test_a_dry_run_names_the_overlays_images_and_creates_no_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gossip_key, "KEYS_DIR", tmp_path / "secrets")
    lines = planned("gossip-cure", "consul.version=1.2.3", "consul.encryption=on", "vault.storage=raft")
    assert "image cascade-lab/vault:1.4.3: built by the lab if it is missing; loaded into the core nodes that lack it" in lines
    assert "image cascade-lab/workload:1: part of the lab's node images" in lines
    assert [line for line in lines if '"newTag": "1.2.3"' in line]
    assert [line for line in lines if "inject redeploy-agents" in line]
    assert not [line for line in lines if "probe kafka" in line]
    assert not (tmp_path / "secrets").exists()


def test_a_dry_run_writes_nothing_and_needs_no_cluster(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-engine")
    before = {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")}
    answer = lab("run", "shared-gossip", "--dry-run", "--out", "here-it-would-be")
    assert (answer.code, "create 1 neighbour cluster" in answer.text) == (0, True)
    assert {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")} == before


def test_caps_that_do_not_fit_are_refused() -> None:
    with pytest.raises(Refused, match="cap 5 app nodes"):
        planned("log-burst", "shape.cap_multiple=20", "shape.core_cap_cores=16")
    assert [line for line in planned("log-burst", "workload.pods=36") if line.startswith("measure the CPU use")]
