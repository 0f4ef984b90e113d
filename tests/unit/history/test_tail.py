"""Tests reading a history while it grows."""

import json
from pathlib import Path

import pytest

from lab.core.errors import Refused
from lab.history.tail import HistoryTail


def line(seq: int) -> str:
    return (
        json.dumps(
            {
                "seq": seq,
                "at_s": seq,
                "kind": "sample",
                "cause": None,
                "series": "s",
                "target": "a",
                "value": 1,
            }
        )
        + "\n"
    )


def test_each_event_is_read_once_and_a_partial_line_is_deferred(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    path.write_text(line(0) + line(1)[:9])
    growing = HistoryTail.for_run(tmp_path)
    assert [event.seq for event in growing.read_new_events()] == [0]
    assert growing.read_new_events() == []
    with path.open("a") as file:
        file.write(line(1)[9:] + line(2))
    assert [event.seq for event in growing.read_new_events()] == [1, 2]


def test_a_damaged_line_is_refused_by_its_number_or_skipped(tmp_path: Path) -> None:
    with pytest.raises(Refused, match=r"no history\.jsonl"):
        HistoryTail.for_run(tmp_path)
    (tmp_path / "history.jsonl").write_text("\nnonsense\n[1]\n" + line(7))
    with pytest.raises(Refused, match="line 2 is not an event"):
        HistoryTail.for_run(tmp_path).read_new_events()
    assert [
        event.seq
        for event in HistoryTail(tmp_path / "history.jsonl", skip_damaged=True).read_new_events()
    ] == [7]
