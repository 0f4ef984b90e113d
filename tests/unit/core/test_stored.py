"""Tests opening the plain and compressed files of stored runs."""

import gzip
from pathlib import Path

import pytest

from lab.core.stored import find_stored, open_stored, subfolders_with_file


def test_a_compressed_file_stands_for_a_plain_one_that_is_not_there(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    assert find_stored(path) is None
    with pytest.raises(FileNotFoundError):
        open_stored(path)
    (tmp_path / "history.jsonl.gz").write_bytes(gzip.compress(b"small"))
    with open_stored(path) as file:
        assert file.read() == b"small"
    path.write_bytes(b"plain")
    with open_stored(path) as file:
        assert file.read() == b"plain"


def test_folders_are_found_by_either_form_in_order_of_their_names(tmp_path: Path) -> None:
    for name, file in (("b", "history.jsonl"), ("a", "history.jsonl.gz"), ("c", "verdict.json")):
        (tmp_path / name).mkdir()
        (tmp_path / name / file).touch()
    (tmp_path / "file").touch()
    assert [place.name for place in subfolders_with_file("history.jsonl", tmp_path)] == ["a", "b"]
    assert list(subfolders_with_file("history.jsonl", tmp_path / "none")) == []
