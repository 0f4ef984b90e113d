"""Tests that suggested commands work as printed, and that commands find the last run."""

import os
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core import screen
from lab.core.errors import Command
from lab.core.invocation import program_to_type
from tests.support import histories


@pytest.fixture
def without_path(lab, monkeypatch, capsys):
    """Return a function that runs a shell line whose program is not on the PATH, and returns its exit code and output."""
    monkeypatch.setattr("typer.launch", lambda _: 0)

    def call(line):
        monkeypatch.setattr(sys, "argv", shlex.split(line, comments=True))
        with pytest.raises(SystemExit) as ended:
            main()
        return ended.value.code, "".join(capsys.readouterr())

    return call


@pytest.mark.slow
@pytest.mark.parametrize("program", [".venv/bin/lab", "'/my tools/bin/lab'"])
def test_the_next_steps_of_a_run_work_as_printed(without_path, program):
    histories.store(histories.contained().history(), Path("first lab run 1"))
    steps = (
        without_path(f"{program} report 'first lab run 1' --verbose")[1],
        without_path(f"{program} judge 'first lab run 1'")[1],
    )
    lines = steps[1].partition("Next:\n")[2].splitlines()
    assert "first lab run 1/report.html" in steps[0]
    assert len(lines) == 2
    for line in lines:
        assert line.startswith(f"  {program} ")
        assert without_path(line)[0] == 0, line


@pytest.mark.slow
def test_the_fixes_that_a_simulated_collapse_suggests_prevent_it_in_the_simulator(lab):
    collapse = lab("run", "cascade", "--world", "sim", "--out", "collapse")
    steps = collapse.text.partition("Next:")[2].splitlines()
    commands = [shlex.split(step, comments=True) for step in steps if "--fix" in step]
    page = Path("collapse/report.html").read_text(encoding="utf-8")

    assert commands
    for command in commands:
        assert "--world sim" in shlex.join(command), "this command would start containers"
        assert shlex.join(command) in page
        fixed = lab(*command[1:])
        assert fixed.code == 0, fixed.text
        assert "prevented the collapse" in fixed.text


def test_errors_name_the_program_but_files_do_not(without_path):
    assert "copy one: .venv/bin/lab example" in without_path(".venv/bin/lab report")[1]
    assert without_path(".venv/bin/lab example --fix")[0] == 0
    assert [
        file for file in Path("runs").rglob("*.*") if b".venv/bin/lab" in file.read_bytes()
    ] == []


def test_the_program_is_lab_only_where_the_shell_finds_this_one(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    own, link = tmp_path / ".venv/bin/lab", tmp_path / "link"
    link.symlink_to(own)
    assert (
        program_to_type(str(own), str(link))
        == program_to_type("lab/cli/__main__.py", None)
        == "lab"
    )
    assert (
        program_to_type(str(own), None)
        == program_to_type(".venv/bin/lab", "/usr/bin/lab")
        == ".venv/bin/lab"
    )
    assert program_to_type("./lab", None) == shlex.quote(str(tmp_path / "lab"))


def test_only_commands_get_the_program_and_a_long_one_can_be_pasted(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(sys, "argv", ["/my tools/lab"])
        twice = screen.wrap("The lab images are old; " + Command("lab down && lab up | grep lab"))
        command = Command("lab run 'one lab run 2' --set workload.pods=10 --out elsewhere")
        lines = screen.wrap("  try: " + command, 4, 40)

    assert twice == [
        "The lab images are old; '/my tools/lab' down && '/my tools/lab' up | grep lab"
    ]
    pasted = "\n".join(lines).partition("try:")[2].replace("\\\n", "")
    assert shlex.split(pasted) == [
        "/my tools/lab",
        "run",
        "one lab run 2",
        "--set",
        "workload.pods=10",
        "--out",
        "elsewhere",
    ]
    assert screen.wrap(Command("lab run x")) == ["lab run x"]


def stored(folder, written_s):
    histories.store(histories.contained().history(), Path(folder))
    os.utime(Path(folder, "history.jsonl"), (written_s, written_s))


@pytest.mark.slow
def test_report_and_why_take_the_run_that_was_written_last(lab, monkeypatch):
    stored("runs/example", 100)
    stored("runs/20260101T120000Z-reproduce/cascade", 200)
    stored("runs/active", 300)
    monkeypatch.setattr(
        "lab.cli.last_run.active_run_folders", lambda: [Path("runs/active").absolute()]
    )
    assert lab("report").out == "runs/20260101T120000Z-reproduce/cascade/report.html\n"
    shutil.rmtree("runs/20260101T120000Z-reproduce")
    assert lab("why", "link4").out == lab("why", "runs/example", "link4").out != ""
    assert "last run: runs/example" in lab("why").text
    assert lab("why", "runs/mistyped").code == 2


@pytest.mark.parametrize("command", ["report", "why", "judge"])
def test_without_a_run_there_is_no_last_one(lab, command):
    answer = lab(command)
    assert (answer.code, "runs/ has no finished run" in answer.text) == (2, True)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "run cascade --dry-run --set outage_s=2m",
        "sweep cascade --world sim --dry-run --vary outage_s=100,120 --out s",
        "experiments new x.yaml --set outage_s=2m",
    ],
)
def test_a_setting_that_turns_the_time_lapse_off_says_so_once(lab, command):
    answer = lab(*command.split())
    assert (
        answer.code,
        answer.text.count("turns the time-lapse off"),
        "time-lapse off" in answer.out,
    ) == (0, 1, False)
