"""Tests the child process that judges the links and serves the live page."""

import http.client
import json
import queue
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from lab.adapters.site import listen
from lab.core.errors import Refused
from lab.history.history import Event
from lab.live.monitor import monitor_run, serve_live_page
from lab.live.watch import judge_links
from tests.support import histories

CASCADE = histories.cascade().history()


def append(run: Path, events: list[Event]) -> None:
    lines = [
        json.dumps({"seq": e.seq, "at_s": e.at_s, "kind": e.kind, "cause": e.cause, **e.fields})
        + "\n"
        for e in events
    ]
    with (run / "history.jsonl").open("a") as file:
        file.writelines(lines)


def fired(links) -> set[int]:
    return {link.link for link in links if link.fired_at_s is not None}


def get(address: str, path: str = "/", host: str = "localhost") -> tuple[int, str]:
    with closing(http.client.HTTPConnection(urlsplit(address).netloc, timeout=120)) as connection:
        connection.request("GET", path, headers={"Host": host})
        reply = connection.getresponse()
        return reply.status, reply.read().decode()


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "lab.live.monitor.EXIT_TIMEOUT_S", 120.0
    )  # The child has the lowest priority.


def test_fired_links_stay_fired_as_the_history_grows() -> None:
    before: set[int] = set()
    for at_s in (-1, 40, 60, 90, 110, 120, 140, 200, 294):
        now = fired(judge_links([event for event in CASCADE.events if event.at_s <= at_s]))
        assert before <= now
        before = now
    assert before == histories.FIRED


@pytest.mark.slow
def test_monitor_without_a_page_judges_the_last_events_before_it_exits(tmp_path: Path) -> None:
    append(tmp_path, [event for event in CASCADE.events if event.at_s <= 100])
    changes: queue.Queue = queue.Queue()
    with monitor_run(tmp_path, changes.put):
        assert 3 not in fired(changes.get(timeout=120))
        append(tmp_path, [event for event in CASCADE.events if event.at_s > 100])
    assert fired(changes.queue[-1]) == histories.FIRED


@pytest.mark.slow
def test_page_is_served_before_during_and_after_the_run_on_another_port_if_the_first_is_taken(
    tmp_path: Path, monkeypatch
) -> None:
    changes: queue.Queue = queue.Queue()
    with listen(0) as taken:
        monkeypatch.setattr("lab.live.monitor.LIVE_PAGE_PORT", taken.getsockname()[1])
        with serve_live_page() as address:
            assert "Waiting for the run" in get(address)[1]
            assert (get(address, host="other.example")[0], get(address, "/history.jsonl")[0]) == (
                403,
                404,
            )
            append(tmp_path, [event for event in CASCADE.events if event.at_s <= 130])
            with monitor_run(tmp_path, changes.put):
                assert 3 in fired(changes.get(timeout=120))
                assert 'class="active" data-link="3"' in get(address, "/?wait=1")[1]
            (tmp_path / "report.html").write_text("the report")
            assert get(address, "/?wait=1") == (200, "the report")
    with pytest.raises(ConnectionRefusedError):
        get(address)


@pytest.mark.slow
def test_second_run_of_a_command_gets_its_own_links_and_page(tmp_path, monkeypatch):
    monkeypatch.setattr("lab.live.monitor.LIVE_PAGE_PORT", 0)
    with serve_live_page() as address:
        for name, until_s, loses_nodes in (("unfixed", 130, True), ("fixed", 100, False)):
            run, changes = tmp_path / name, []
            run.mkdir()
            append(run, [event for event in CASCADE.events if event.at_s <= until_s])
            with monitor_run(run, changes.append):
                pass
            (run / "report.html").write_text(name)
            assert (3 in fired(changes[-1]), get(address)) == (loses_nodes, (200, name))


def test_run_goes_on_without_a_free_port(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(port: int):
        raise Refused("listen", "Address already in use", "")

    monkeypatch.setattr("lab.live.monitor.listen", refuse)
    with serve_live_page() as address:
        assert address is None


@pytest.mark.slow
def test_monitor_fails_without_a_traceback_if_no_run_starts() -> None:
    command = [sys.executable, "-m", "lab.live.monitor_child"]
    child = subprocess.run(command, input=b"", capture_output=True, timeout=120, check=False)
    assert (child.returncode, child.stderr) == (1, b"")
