"""The shell completes commands, experiments, fields and runs."""

import os
import shlex
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.cli import completion

pytestmark = pytest.mark.slow

SCRIPTS = Path(sys.executable).parent


@pytest.mark.parametrize(
    ("experiment", "prefix", "offered"),
    [
        ("cascade", "faults.0.i", ["faults.0.inject_at_s=0"]),
        ("baseline", "faults.0", []),
        ("cascade", "recovery_e", ["recovery_ends_early=false"]),
        ("cascade", "expected.verdict=", ["expected.verdict=held", "expected.verdict=deviated"]),
        ("./not-there.yaml", "workload.p", ["workload.pods=50"]),
    ],
)
def test_a_field_is_offered_with_its_value_or_its_choices(
    experiment: str, prefix: str, offered: list[str]
) -> None:
    assert [
        value
        for value, _ in completion.complete_setting(
            SimpleNamespace(params={"experiment": experiment}), prefix
        )
    ] == offered


def test_runs_are_offered_newest_first(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("20260101T000000Z-a", "20260102T000000Z-b"):
        (tmp_path / "runs" / name).mkdir(parents=True)
        (tmp_path / "runs" / name / "history.jsonl").touch()
    (tmp_path / "runs" / "not-a-run").mkdir()
    assert [value for value, _ in completion.complete_run_folder("")] == [
        "runs/20260102T000000Z-b",
        "runs/20260101T000000Z-a",
    ]
    assert completion.complete_run_folder("runs/20260101") == [("runs/20260101T000000Z-a", "")]


def test_bash_completes_commands_experiments_and_fields(tmp_path: Path) -> None:
    """This test uses a real bash with the script that `lab --install-completion` installs."""
    environment = {**os.environ, "PATH": f"{SCRIPTS}:{os.environ['PATH']}", "HOME": str(tmp_path)}
    subprocess.run(
        ["bash", "-c", "lab --install-completion; exit $?"],
        env=environment,
        capture_output=True,
        check=True,
    )
    lines = (
        ["lab", "experiments", "va"],
        ["lab", "run", "cas"],
        ["lab", "run", "cascade", "--set", "workload.p"],
    )
    calls = [
        f"COMP_WORDS=({shlex.join(words)}); COMP_CWORD={len(words) - 1}; _lab_completion lab; echo ${{COMPREPLY[*]}}"
        for words in lines
    ]
    result = subprocess.run(
        ["bash", "-c", "\n".join([". ~/.bashrc", *calls])],
        env=environment,
        capture_output=True,
        text=True,
        check=True,
    )
    assert result.stdout.splitlines() == ["validate", "cascade", "workload.pods=10"]
