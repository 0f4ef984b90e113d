"""A new fault is one file, and one line in the table. Everything that lists faults follows."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from short_run import opened

from lab.backends.judging import exit_code_of
from lab.core.paths import project
from lab.report.folder import read_and_judge
from lab.report.run.page import render_report
from tests.support.histories import APP_NODES

HERE = Path(__file__).parent


def copy_with_the_fault(
    root: Path, module: str = "pause_balancer", name: str = "PauseBalancer"
) -> None:
    """Create a copy of the lab with the new fault added."""
    for folder in (root / "lab", root / "lab/faults"):
        folder.mkdir()
        for file in (project() / folder.relative_to(root)).iterdir():
            if file.name not in ("faults", "table.py"):
                (folder / file.name).symlink_to(file)
    (root / f"lab/faults/{module}.py").symlink_to(HERE / f"{module}.py")
    table = (project() / "lab/faults/table.py").read_text()
    new = table.replace(
        "AnyFault = ", f"from lab.faults.{module} import {name}\n\nAnyFault = {name} | "
    )
    assert new != table
    (root / "lab/faults/table.py").write_text(new)


@pytest.mark.slow
def test_a_new_fault_is_run_judged_shown_and_exported_and_its_run_opens_in_other_versions(
    tmp_path: Path,
) -> None:
    copy_with_the_fault(tmp_path)
    run, old = (
        tmp_path / "run",
        shutil.copytree(project() / "tests/data/recorded/format-1", tmp_path / "old"),
    )
    argv = [sys.executable, str(HERE / "short_run.py"), str(tmp_path / "state"), str(run), str(old)]
    env = {"PYTHONPATH": f"{tmp_path}:{project()}", "HOME": str(tmp_path)}
    made = subprocess.run(argv, env=env, capture_output=True, text=True, check=False)
    assert made.returncode == 0, made.stderr
    here, elsewhere = json.loads(made.stdout), opened(run)
    assert "Balancer frozen" in here["report.html"]
    assert "Balancer frozen" not in elsewhere["report.html"]
    for outputs in (here, elsewhere):
        assert "pause-balancer witnessed" in outputs["watch"]
        assert "no visible effect" not in outputs["judge"]
        assert "pause-balancer" in outputs["report.html"]
        assert "pause-balancer" in outputs["chaostoolkit/experiment.json"]


@pytest.mark.slow
def test_a_new_fault_that_takes_a_node_away_gets_a_right_verdict_and_report(tmp_path: Path) -> None:
    copy_with_the_fault(tmp_path, "power_off_node", "PowerOffNode")
    argv = [sys.executable, str(HERE / "node_run.py"), str(tmp_path)]
    env = {"PYTHONPATH": f"{tmp_path}:{project()}", "HOME": str(tmp_path)}
    made = subprocess.run(argv, env=env, capture_output=True, text=True, check=False)
    assert made.returncode == 0, made.stderr
    assert "Node powered off" in made.stdout
    for name, (code, lost) in {
        "returns": (0, []),
        "stays-away": (1, [APP_NODES[-1]]),
        "another-node": (1, [APP_NODES[0]]),
    }.items():
        history, verdict = read_and_judge(tmp_path / name)
        assert (exit_code_of(verdict), verdict.link(3).evidence["nodes"]) == (code, lost), name
        if name == "returns":
            assert verdict.link(2).status == "quiet"
            assert "Node worker6 was stopped for 45" in render_report(history, verdict)
