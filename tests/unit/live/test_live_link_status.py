"""Tests the judging of links while a run is in progress."""

import json
import threading
from pathlib import Path

import pytest

from lab.history.history import Event
from lab.live.link_status import CPU_SHARE, LightsProcess, judge_links, serve
from lab.report.run.state import LinkStatus
from tests import histories

CASCADE = histories.cascade().history()


def store(run: Path, events: list[Event]) -> None:
    lines = [json.dumps({"seq": e.seq, "at_s": e.at_s, "kind": e.kind, "cause": e.cause, **e.fields}) + "\n" for e in events]
    with (run / "history.jsonl").open("a") as file:
        file.writelines(lines)


def test_fired_links_stay_fired_as_the_history_grows() -> None:
    lit: set[int] = set()
    for at_s in (-1, 40, 60, 90, 110, 120, 140, 200, 294):
        now = {
            link_status.link
            for link_status in judge_links([e for e in CASCADE.events if e.at_s <= at_s])
            if link_status.fired_at_s is not None
        }
        assert lit <= now
        lit = now
    assert lit == histories.FIRED


def test_child_process_judges_the_last_events_before_it_exits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Closed at once, as when a run ends: what was written until then is judged, and the process is gone."""
    monkeypatch.setattr("lab.live.link_status.END_WITHIN_S", 120.0)  # for a busy machine
    store(tmp_path, [event for event in CASCADE.events if event.at_s <= 200])
    told: list[list[LinkStatus]] = []
    heard = threading.Event()
    process = LightsProcess(tmp_path, lambda links: (told.append(links), heard.set()))
    assert heard.wait(60)
    store(tmp_path, [event for event in CASCADE.events if event.at_s > 200 and event.kind != "end"])
    process.close()
    assert {link_status.link for link_status in told[-1] if link_status.fired_at_s is not None} == histories.FIRED
    assert process._child.code == 0


def test_judging_is_rate_limited_and_reports_only_changes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.process_time", iter([0.0, 0.1] * 5).__next__)
    store(tmp_path, CASCADE.events[:500])
    message, pauses_s, pieces = [], [], [CASCADE.events[500:600], CASCADE.events[600:]]
    serve(tmp_path, message.append, lambda wait_s: pauses_s.append(wait_s) or store(tmp_path, pieces.pop(0)))
    assert (len(message), pauses_s) == (2, [pytest.approx(0.1 / CPU_SHARE)] * 2)
