"""A file that is replaced is complete at every moment."""

import os
import threading
from pathlib import Path

import pytest

from lab.core.files import write_atomically
from tests.support.fakes import largest_file


def test_a_disk_that_is_full_leaves_the_old_file_and_no_temporary_file(tmp_path: Path) -> None:
    path = tmp_path / "report.html"
    write_atomically(path, "old")
    with largest_file(1000), pytest.raises(OSError):
        write_atomically(path, "x" * 2000)
    assert path.read_text() == "old"
    assert [place.name for place in tmp_path.iterdir()] == ["report.html"]


def test_an_interrupt_leaves_the_old_file_and_no_temporary_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(_file: int) -> None:
        raise KeyboardInterrupt

    path = tmp_path / "report.html"
    write_atomically(path, "old")
    monkeypatch.setattr(os, "fsync", interrupted)
    with pytest.raises(KeyboardInterrupt):
        write_atomically(path, "new")
    assert path.read_text() == "old"
    assert [place.name for place in tmp_path.iterdir()] == ["report.html"]


def test_readers_and_several_writers_meet_only_complete_files(tmp_path: Path) -> None:
    path = tmp_path / "verdict.json"
    texts = {letter * 200_000 for letter in "abc"}
    write_atomically(path, "a" * 200_000)
    writers = [
        threading.Thread(target=lambda text=text: [write_atomically(path, text) for _ in range(20)])
        for text in texts
    ]
    for writer in writers:
        writer.start()
    while any(writer.is_alive() for writer in writers):
        assert path.read_text() in texts
    assert [place.name for place in tmp_path.iterdir()] == ["verdict.json"]


def test_a_link_stays_a_link_and_a_pipe_is_written_to(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("file")
    write_atomically(tmp_path / "link", "text")
    assert (tmp_path / "link").is_symlink()
    assert (tmp_path / "file").read_text() == "text"
    os.mkfifo(tmp_path / "pipe")
    reader = os.open(tmp_path / "pipe", os.O_RDONLY | os.O_NONBLOCK)
    write_atomically(tmp_path / "pipe", "text")
    assert os.read(reader, 10) == b"text"
    os.close(reader)
