"""Every command reports errors, survives closed or full output streams, and writes a log."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from lab.cli import main, report_commands
from lab.live import command_log
from tests.support import histories

LAB = [sys.executable, "-c", "from lab.cli.main import main; main()"]


@pytest.fixture(autouse=True)
def _own_logs(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(command_log, "log_folder", lambda: tmp_path / "logs")


@pytest.mark.slow
def test_help_and_version_are_available(lab) -> None:
    assert lab("-h").out.startswith("Usage: ")
    assert lab("--version").out.startswith("cascade-lab 0.")


@pytest.fixture
def run(tmp_path: Path) -> Path:
    return histories.store(histories.baseline().history(), tmp_path / "run")


def logs() -> list[Path]:
    return sorted(command_log.log_folder().glob("*.log"), key=lambda path: path.stat().st_mtime_ns)


def test_a_crash_has_its_own_exit_code_and_names_its_log(
    lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(report_commands, "open_result", lambda _: {}["value"])
    answer = lab("judge", "runs/any")
    assert (answer.code, answer.out, "Traceback" in answer.text) == (
        main.INTERNAL_ERROR_EXIT_CODE,
        "",
        False,
    )
    assert str(logs()[-1]) in answer.text
    assert "in <lambda>" in logs()[-1].read_text()


def test_the_log_has_the_command_and_its_error(lab) -> None:
    lab("judge", "runs/no such run")
    lab("experiments", "list")
    text = command_log.last_failed_command_log().read_text()
    assert text.startswith("lab judge 'runs/no such run'\n")
    assert "no such file" in text
    assert text.endswith("exit code 2\n")


def test_help_leaves_no_log_and_only_the_newest_of_a_command_are_kept(lab, tmp_path: Path) -> None:
    folder = tmp_path / "logs"
    assert lab("judge", "--help").code == 0
    assert logs() == []
    for number in range(command_log.FILES_KEPT_PER_COMMAND + 5):
        (folder / f"judge-20200101T000000Z-{number + 100}.log").touch()
    (folder / "run-20200101T000000Z-1.log").touch()
    lab("judge", "none")
    kept = sorted(path.name for path in folder.glob("judge-*"))
    assert len(kept) == command_log.FILES_KEPT_PER_COMMAND
    assert not kept[-1].startswith("judge-2020")
    assert (folder / "run-20200101T000000Z-1.log").exists()


def test_a_log_that_cannot_be_written_stops_nothing(
    lab, monkeypatch: pytest.MonkeyPatch, run: Path, tmp_path: Path
) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setattr(command_log, "log_folder", lambda: tmp_path / "file" / "logs")
    assert lab("judge", str(run)).code in (0, 3)


@pytest.mark.slow
def test_a_pipe_that_nobody_reads_does_not_change_the_exit_code(run: Path) -> None:
    read, write = os.pipe()
    os.close(read)
    ran = subprocess.run(
        [*LAB, "judge", str(run)], stdout=write, stderr=subprocess.PIPE, text=True, check=False
    )
    os.close(write)
    normal = subprocess.run([*LAB, "judge", str(run)], capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stderr) == (normal.returncode, "")
    assert "verdict" in normal.stdout


@pytest.mark.slow
def test_output_lost_to_a_full_disk_is_reported(run: Path) -> None:
    with Path("/dev/full").open("w") as full:
        ran = subprocess.run(
            [*LAB, "judge", str(run)], stdout=full, stderr=subprocess.PIPE, text=True, check=False
        )
    assert ran.returncode not in (0, 70, 120)
    assert ran.stderr.startswith("error: could not write all of the output")
    assert "Traceback" not in ran.stderr


def test_symbols_fall_back_to_ascii() -> None:
    main.streams.install_tolerant_streams()
    assert (
        "✓ done → 5 µs … 日".encode("iso-8859-1", main.streams.CODEC_ERROR_HANDLER_NAME).decode(
            "iso-8859-1"
        )
        == "+ done -> 5 µs ... ?"
    )
