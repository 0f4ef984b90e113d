"""A new fault is one file, and one line in the table. Everything that lists faults follows."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from short_run import opened

from lab.core.paths import project

HERE = Path(__file__).parent


def copy_with_the_fault(root: Path) -> None:
    """Create a copy of the lab with the new fault added."""
    for folder in (root / "lab", root / "lab/faults"):
        folder.mkdir()
        for file in (project() / folder.relative_to(root)).iterdir():
            if file.name not in ("faults", "table.py"):
                (folder / file.name).symlink_to(file)
    (root / "lab/faults/pause_balancer.py").symlink_to(HERE / "pause_balancer.py")
    table = (project() / "lab/faults/table.py").read_text()
    new = table.replace("AnyFault = ", "from lab.faults.pause_balancer import PauseBalancer\n\nAnyFault = PauseBalancer | ")
    assert new != table
    (root / "lab/faults/table.py").write_text(new)


@pytest.mark.slow
def test_a_new_fault_is_run_judged_shown_and_exported_and_its_run_opens_in_other_versions(tmp_path: Path) -> None:
    copy_with_the_fault(tmp_path)
    run, old = tmp_path / "run", shutil.copytree(project() / "tests/data/recorded/format-1", tmp_path / "old")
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
