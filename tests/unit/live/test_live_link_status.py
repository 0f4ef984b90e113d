"""The links as they fire: the same answer as the verdict's, earlier."""

import json
import threading
from pathlib import Path

import pytest

from lab.history.history import Event
from lab.live.link_status import CPU_SHARE, LightsProcess, judge_links, serve
from lab.live.model import LinkStatus
from tests import histories

CASCADE = histories.cascade().history()


def store(run: Path, events: list[Event]) -> None:
    lines = [json.dumps({"seq": e.seq, "at_s": e.at_s, "kind": e.kind, "cause": e.cause, **e.fields}) + "\n" for e in events]
    with (run / "history.jsonl").open("a") as file:
        file.writelines(lines)


def test_they_go_on_one_after_the_other_and_never_off() -> None:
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


def test_in_a_process_of_their_own_they_see_the_last_of_the_history(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_a_judgement_is_paid_for_by_a_pause_and_only_changes_are_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.process_time", iter([0.0, 0.1] * 5).__next__)
    store(tmp_path, CASCADE.events[:500])
    message, pauses_s, pieces = [], [], [CASCADE.events[500:600], CASCADE.events[600:]]
    serve(tmp_path, message.append, lambda wait_s: pauses_s.append(wait_s) or store(tmp_path, pieces.pop(0)))
    assert (len(message), pauses_s) == (2, [pytest.approx(0.1 / CPU_SHARE)] * 2)
