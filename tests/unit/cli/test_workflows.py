"""Checks the project's workflows and those that the manual offers."""

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from lab.core.paths import project
from lab.experiments.load import load_experiment

OFFERED = project() / "docs" / "workflows"
WORKFLOWS = sorted([*OFFERED.glob("*.yml"), *(project() / ".github" / "workflows").glob("*.yml")])


def steps_of(name: str) -> list[dict]:
    (job,) = yaml.safe_load((OFFERED / name).read_text(encoding="utf-8"))["jobs"].values()
    return job["steps"]


@pytest.mark.needs("actionlint")
@pytest.mark.parametrize("workflow", WORKFLOWS, ids=lambda file: file.name)
def test_actionlint_accepts_the_workflow(workflow: Path) -> None:
    shellcheck = Path(sys.executable).with_name("shellcheck")
    checked = subprocess.run(
        ["actionlint", f"-shellcheck={shellcheck}", workflow],
        capture_output=True,
        text=True,
        check=False,
    )
    assert checked.returncode == 0, checked.stdout + checked.stderr


def test_the_workflow_for_a_chart_hides_no_loss_and_publishes_the_files_of_a_failed_test(
    lab,
) -> None:
    *_, test, summary, upload = steps_of("shipper-test.yml")
    words = shlex.split(test["run"])
    assert (list(test), words[:3], "--accept" in words) == (
        ["run"],
        ["lab", "shipper", "test"],
        False,
    )
    assert summary["if"].startswith("always()")
    assert upload["if"] == "always()"
    assert lab("example", "--shippers", "--out", words[words.index("--out") + 1]).code == 0
    subprocess.run(
        ["bash", "-ec", summary["run"]],
        env={**os.environ, "GITHUB_STEP_SUMMARY": "job.md"},
        check=True,
    )
    assert "rolling-update" in Path("job.md").read_text(encoding="utf-8")
    assert [
        path for path in upload["with"]["path"].split() if not list(Path().glob(f"{path}*"))
    ] == []


def test_the_workflow_for_a_fix_requires_a_collapse_before_it_tests_the_fix() -> None:
    without, fixed = (
        shlex.split(step["run"])
        for step in steps_of("cascade-fix.yml")
        if "lab run" in step.get("run", "")
    )
    assert (without[2], "--fix" in without, "--fix" in fixed) == (fixed[2], False, True)
    assert load_experiment(without[2]).expected.verdict == "deviated"
