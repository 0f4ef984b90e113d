"""Tests that a history keeps complete lines in order, also after disk errors."""

import gzip
import io
import json
import threading
from pathlib import Path

import pytest

from lab.core.errors import Refused
from lab.history.history import Event, History, HistoryWriter
from lab.history.reader import HISTORY_BYTES_MAX, PARSE_BATCH_LINES
from tests.support.fakes import FakeClock, largest_file


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "history.jsonl"


def test_events_carry_number_run_clock_kind_and_cause(path: Path) -> None:
    clock = FakeClock()
    writer = HistoryWriter(path, clock)
    first = writer.append("step", step="flood")
    clock.sleep(2.5)
    writer.append("locust", cause=first, change="start")
    writer.close()
    assert History.read(path).events == [
        Event(0, 0.0, "step", None, {"format": 2, "step": "flood"}),
        Event(1, 2.5, "locust", 0, {"change": "start"}),
    ]


def test_many_threads_write_complete_lines_with_numbers_in_file_order(path: Path) -> None:
    writer = HistoryWriter(path, FakeClock())
    threads = [
        threading.Thread(
            target=lambda: [writer.append("sample", text="x" * 500) for _ in range(100)]
        )
        for _ in range(4)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    writer.close()
    assert [json.loads(line)["seq"] for line in path.read_text().splitlines()] == list(range(400))


def test_observers_see_each_event_after_it_is_written(path: Path) -> None:
    seen: list[tuple[Event, int]] = []
    writer = HistoryWriter(
        path, FakeClock(), [lambda event: seen.append((event, path.stat().st_size))]
    )
    writer.append("end", status="completed")
    assert seen[0][0]["status"] == "completed"
    assert seen[0][1] == path.stat().st_size > 0
    writer.close()


def test_a_full_disk_leaves_no_torn_line_and_writing_goes_on_when_there_is_room(path: Path) -> None:
    writer = HistoryWriter(path, FakeClock())
    writer.append("lab", text="fits")
    with largest_file(path.stat().st_size + 10), pytest.raises(OSError):
        writer.append("lab", text="does not fit")
    writer.append("end", status="aborted")
    writer.close()
    assert [(event.seq, event.kind) for event in History.read(path).events] == [
        (0, "lab"),
        (1, "end"),
    ]


def test_a_closed_history_refuses_and_closing_twice_is_fine(path: Path) -> None:
    writer = HistoryWriter(path, FakeClock())
    writer.close()
    writer.close()
    with pytest.raises(OSError, match="closed"):
        writer.append("end")


def test_a_last_line_cut_short_is_dropped_and_a_broken_one_before_it_is_refused(path: Path) -> None:
    whole = '{"seq":0,"at_s":0,"kind":"run","cause":null}\n'
    path.write_text(whole + '{"seq":1,"at_')
    assert len(History.read(path).events) == 1
    path.write_text('{"seq":1,"at_\n' + whole)
    with pytest.raises(Refused, match="line 1 is not an event"):
        History.read(path)


@pytest.mark.parametrize("complete", [1, PARSE_BATCH_LINES - 1, PARSE_BATCH_LINES])
def test_a_line_that_is_completed_during_the_read_is_left_for_the_next_read(
    complete, path, monkeypatch
):
    text = "".join(
        json.dumps({"seq": seq, "at_s": 0, "kind": "lab", "cause": None}) + "\n"
        for seq in range(complete + 1)
    )

    class GrowsAtItsEnd(io.FileIO):
        def readinto(self, buffer):
            if not (size := super().readinto(buffer)):
                path.write_text(text)
            return size

    path.write_text(text[:-10])
    monkeypatch.setattr(
        "lab.history.reader.open_stored", lambda file: io.BufferedReader(GrowsAtItsEnd(file))
    )
    assert len(History.read(path).events) == complete
    assert len(History.read(path).events) == complete + 1


@pytest.mark.parametrize("line", ["[1]", "7", '{"seq":0}', "nonsense"])
def test_invalid_lines_are_refused(line: str, path: Path) -> None:
    path.write_text(f'{line}\n{{"seq":1,"at_s":0,"kind":"run","cause":null}}\n')
    with pytest.raises(Refused, match="line 1 is not an event"):
        History.read(path)


def test_a_history_that_exists_is_never_written_over(path: Path) -> None:
    path.write_text("precious")
    with pytest.raises(FileExistsError):
        HistoryWriter(path, FakeClock())


def test_missing_history_is_refused_with_advice(path: Path) -> None:
    with pytest.raises(Refused, match="ls runs"):
        History.read(path)


RUN = {
    "seq": 0, "at_s": 0, "kind": "run", "cause": None,
    "experiment": {"name": "x", "expected": {"verdict": "held", "links": []}},
}  # fmt: skip


def written(path: Path, *events: dict[str, object]) -> Path:
    path.write_text("".join(json.dumps({"cause": None, **event}) + "\n" for event in events))
    return path


def test_gaps_in_seq_count_as_missing_events(path: Path) -> None:
    events = [RUN, *({"seq": seq, "at_s": seq, "kind": "lab"} for seq in (1, 2, 5, 9))]
    assert History.read(written(path, *events)).events_missing == 5
    assert History.read(written(path, *events[:3])).events_missing == 0


@pytest.mark.parametrize("value", ["NaN", "Infinity", "-Infinity", "1e999"])
def test_a_value_that_is_no_number_is_missing(path: Path, value: str) -> None:
    path.write_text(
        f'{{"seq":0,"at_s":1,"kind":"sample","cause":null,"series":"s","target":"a","value":{value}}}\n'
    )
    assert [sample.value for sample in History.read(path).samples("s")] == [None]


@pytest.mark.parametrize(
    ("event", "cause"),
    [
        ({"seq": 1, "at_s": "1", "kind": "lab"}, "line 2 is not an event: at_s must be a number"),
        (
            {"seq": 1, "at_s": 1797950665.638, "kind": "lab"},
            "line 2 is not an event: at_s must be a number from 0 to",
        ),
        (
            {"seq": 1, "at_s": 1, "kind": "phase", "phase": "steady"},
            "line 2 is not an event: phase events need state",
        ),
        ({"seq": 1, "kind": "phase"}, "line 2 is not an event: it has no at_s"),
    ],
)
def test_a_damaged_event_is_named_by_its_line(
    path: Path, event: dict[str, object], cause: str
) -> None:
    with pytest.raises(Refused, match=cause):
        History.read(written(path, RUN, event))


def test_a_newer_history_is_refused_and_says_so(path: Path) -> None:
    with pytest.raises(Refused, match="it has format 3; this lab reads formats up to 2"):
        _ = History.read(written(path, {**RUN, "format": 3})).header
    newer = {
        **RUN,
        "experiment": {"name": "x", "expected": {"verdict": "held", "links": [], "within_s": 60}},
    }
    with pytest.raises(Refused, match=r"does not support experiment\.expected\.within_s"):
        _ = History.read(written(path, newer)).header


def test_invalid_experiment_name_is_refused(path: Path) -> None:
    with pytest.raises(Refused, match=r"experiment\.name"):
        _ = History.read(
            written(path, {**RUN, "experiment": {**RUN["experiment"], "name": "../elsewhere"}})
        ).header


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_history_that_an_editor_saved_is_the_same(path: Path, encoding: str) -> None:
    events = [RUN, {"seq": 1, "at_s": 1, "kind": "end", "status": "completed", "reason": "café"}]
    plain = History.read(written(path, *events)).events
    path.write_bytes((path.read_text().replace("\n", "\r\n") + "\r\n").encode(encoding))
    assert History.read(path).events == plain


def test_a_history_that_is_too_large_is_refused_at_once(path: Path) -> None:
    with path.open("wb") as file:
        file.truncate(HISTORY_BYTES_MAX + 1)
    with pytest.raises(Refused, match="the limit is 400 MB"):
        History.read(path)


@pytest.mark.parametrize("last_bytes", [b"\xff" * 4, b"\x01\0\0\0"], ids=["huge", "tiny"])
def test_a_compressed_history_that_is_cut_off_says_so(path: Path, last_bytes: bytes) -> None:
    """The last four bytes of a whole file are its size."""
    whole = gzip.compress(b" " * 100 + last_bytes + b" " * 100, compresslevel=0)
    path.with_suffix(".jsonl.gz").write_bytes(whole[: whole.index(last_bytes, 100) + 4])
    with pytest.raises(Refused, match="the file is cut off"):
        History.read(path)


def test_lines_that_were_sorted_or_doubled_are_refused(path: Path) -> None:
    later, sooner = ({"seq": seq, "at_s": 1, "kind": "lab"} for seq in (2, 1))
    with pytest.raises(Refused, match="event 1 comes too late"):
        History.read(written(path, RUN, later, sooner))


def test_a_killed_run_ends_with_its_latest_event_although_an_older_sample_was_written_last():
    running = Event(0, 57.37, "pod", None, {"pod": "app-1", "change": "running"})
    sample = Event(1, 57.36, "sample", None, {"series": "read_ms", "target": "agents", "value": 1})
    assert History([running, sample]).end_s == 57.37
