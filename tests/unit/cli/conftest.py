"""Calls the command line in this process, and captures its output and its exit code."""

import sys
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.live.console import LabConsole
from tests.support.command_line import Answer, Lab


@pytest.fixture
def lab(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> Lab:
    """Return a function that runs `lab` in an empty folder. The console wraps no text, so that tests can look for whole sentences."""
    monkeypatch.setattr(LabConsole, "columns", 10_000)
    monkeypatch.setenv("COLUMNS", "200")
    monkeypatch.chdir(tmp_path)

    def call(*words: object) -> Answer:
        monkeypatch.setattr(sys, "argv", ["lab", *map(str, words)])
        with pytest.raises(SystemExit) as ended:
            main()
        out, err = capsys.readouterr()
        return Answer(int(ended.value.code or 0), out + err, out)

    return call
