"""Every command reports errors, survives closed or full output streams, and writes a log."""

import errno
import json
import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from lab.cli import main, report_commands
from lab.core.formatting import NBSP
from lab.experiments.load import load_experiment
from lab.live import command_log
from tests.support import histories
from tests.support.fakes import largest_file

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


def test_an_error_that_an_interrupt_causes_is_no_bug(lab, monkeypatch):
    def interrupt_between_release_and_acquire(_):
        lock = threading.Lock()
        with lock:
            lock.release()
            raise KeyboardInterrupt

    monkeypatch.setattr(report_commands, "open_result", interrupt_between_release_and_acquire)
    answer = lab("judge", "runs/any")
    assert (answer.code, "it was interrupted" in answer.text) == (4, True)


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


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (OSError(errno.ENOSPC, "No space left on device"), "the disk is full"),
        (OSError(errno.EFBIG, "File too large"), "the disk is full"),
        (MemoryError(), "not enough memory"),
    ],
)
def test_a_lack_of_disk_or_memory_is_no_bug(lab, monkeypatch, error, cause):
    def fail(_):
        raise error

    monkeypatch.setattr(report_commands, "open_result", fail)
    answer = lab("judge", "runs/any")
    assert (answer.code, cause in answer.text, "bug" in answer.text) == (4, True, False)


def test_a_full_disk_leaves_no_empty_experiment(lab):
    lab("experiments", "list")  # The imports may write bytecode.
    with largest_file(0):
        assert lab("experiments", "new", "mine.yaml").code == 2
    assert not Path("mine.yaml").exists()
    assert lab("experiments", "new", "mine.yaml").code == 0


@pytest.mark.slow
def test_grep_finds_a_number_with_its_unit(lab, tmp_path):
    folder = histories.store(histories.cascade().history(), tmp_path / "cascade")
    for command in ("judge", "report", "why"):
        for options in ((), ("--verbose",)):
            text = lab(command, folder, *options).text
            assert (" s" in text, NBSP in text) == (True, False)


@pytest.mark.slow
def test_an_experiment_keeps_its_characters_in_a_pipe_in_any_locale(tmp_path):
    title = "Kafka fällt für 30 s aus"
    experiment = {"name": "a", "title": title, "hypothesis": "ä", "expected": {"verdict": "held"}}
    file = tmp_path / "accents.yaml"
    file.write_text(json.dumps(experiment))
    env = os.environ | {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    env["CASCADE_LAB_CACHE"] = str(tmp_path)

    for options in ((), ("--json",)):
        argv = [*LAB, "experiments", "show", file, *options]
        file.write_bytes(subprocess.check_output(argv, env=env))
        assert load_experiment(str(file)).title == title


def test_a_line_break_in_the_name_of_a_limit_is_a_space():
    limits = 'limits=[{name: "fast\\nanswers\\n", series: request_latency_ms_p99, max: 1s}]'
    assert load_experiment("baseline", [limits]).limits[0].name == "fast answers"


def test_a_log_that_is_cut_within_a_character_is_skipped(lab):
    lab("judge", "none")
    (failed,) = logs()
    failed.with_name("run-1.log").write_bytes("12:00:00 ✓".encode()[:-1])
    assert command_log.last_failed_command_log() == failed
