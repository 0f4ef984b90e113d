"""Tests the live page without a browser."""

import itertools
import json
import os
import re
from pathlib import Path

import pytest

from lab.history.history import HISTORY_FILE
from lab.report.run import page
from lab.report.serve.growing_run import JUDGING_CPU_SHARE, GrowingRun, Replay
from lab.report.serve.live_page import VIEWER_TIMEOUT_S, LivePage
from lab.results.routes import ReportSite
from lab.results.run_index import ACTIVE_HISTORY_AGE_S_MAX, RunIndex
from tests.support import histories
from tests.support.fakes import FakeClock

CASCADE = histories.cascade().history()


@pytest.fixture(autouse=True)
def _each_computation_costs_100_ms(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.thread_time", itertools.count(step=0.1).__next__)


def replayed(history=CASCADE, after_s: float = 0.0) -> tuple[LivePage, FakeClock]:
    clock = FakeClock()
    live = LivePage(
        GrowingRun(Replay(history.events, clock, 1).read_due_events, clock), lambda: None
    )
    clock.sleep(after_s)
    return live, clock


def text(html: str) -> str:
    return " ".join(re.sub(r"<[^>]*>|&nbsp;", " ", html).split())


def update(live: LivePage, have: str = "none") -> dict:
    return json.loads(live.answer({"have": have}).body)


def test_board_shows_phase_time_left_fault_and_a_sentence_for_a_fired_link() -> None:
    board = text(update(replayed(after_s=65)[0])["parts"])
    assert "State Kafka away -25 s from Kafka&#39;s return" in board
    assert "The outage phase ends in 0:25. The run has" in board
    assert "Kafka away -45 s Kafka does not answer." in board
    assert "Kafka away heals in 0:25" in board
    assert "No active fault" not in board
    assert "NotReady worker" not in board


def test_a_failing_platform_is_not_titled_by_its_phase_and_the_overview_grows() -> None:
    parts = update(replayed(after_s=200)[0])["parts"]
    assert "State Consul slow" in text(parts)
    assert "seconds from Kafka&#39;s return" in parts.partition('id="overview"')[2]
    assert "4 became NotReady" in parts


def test_evicted_pods_are_drawn_on_their_lost_node() -> None:
    parts = update(replayed(after_s=120)[0])["parts"]
    lost = re.search(
        r'<li class="box down"><p class="box-name"><b>worker2</b>.*?</li>', parts, re.DOTALL
    )
    assert lost
    assert 'class="terminating" title="app-00"' in lost[0]


def test_ten_viewers_share_one_rendering_and_charts_grow_between_renderings(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    live, clock = replayed(after_s=20)
    version = update(live)["version"]
    rendered = []
    original = page.render_live_parts
    monkeypatch.setattr(
        page, "render_live_parts", lambda run: rendered.append(run) or original(run)
    )
    clock.sleep(5)
    assert rendered == []
    updates = [update(live, version) for _ in range(10)]
    assert len(rendered) == 1
    assert updates[9]["page"] is None
    assert updates[9]["samples"][0]["kafka"]["metadata request"][0] == [-69, -68, -67, -66]


@pytest.mark.parametrize(("viewers", "interval_s"), [(1, 1), (10, 2)])
def test_many_viewers_get_an_update_every_two_seconds(viewers: int, interval_s: int) -> None:
    live, clock = replayed()
    clock.sleep(10 - clock.now_s() % 2)
    for viewer in range(viewers):
        live.answer({"have": "none", "viewer": str(viewer)})
    before_s = clock.now_s()
    live.answer({"have": "none", "wait": "1"})
    assert clock.now_s() - before_s == pytest.approx(interval_s)


def test_viewer_counts_until_it_has_the_report_or_stops_polling() -> None:
    clock, reports = FakeClock(), [None]
    live = LivePage(GrowingRun(tuple, clock), lambda: reports[-1])
    for viewer in ("stays", "leaves"):
        live.answer({"have": "none", "viewer": viewer})
    reports.append(b"the report")
    assert live.count_viewers() == 2
    live.answer({"have": "none", "viewer": "stays", "wait": "1"})
    assert live.count_viewers() == 1
    clock.sleep(VIEWER_TIMEOUT_S)
    assert live.count_viewers() == 0


def test_judging_is_paced_by_its_cost() -> None:
    clock, judged = FakeClock(), []
    run = GrowingRun(
        Replay(CASCADE.events, clock, 1).read_due_events, clock, on_judged=judged.append
    )
    assert run.update() == pytest.approx(0.1 / JUDGING_CPU_SHARE)
    for wait_s, count in ((19, 1), (2, 2)):
        clock.sleep(wait_s)
        run.update()
        assert len(judged) == count


def test_text_of_experiments_and_pods_is_escaped() -> None:
    story = histories.baseline().asking(title="<img src=x>", hypothesis="</script><img src=y>")
    story.add(6, "pod", pod='"><img src=z>', node=histories.APP_NODES[0], change="running")
    answer = update(replayed(story.history(), 10)[0])
    assert "<img" not in answer["page"] + answer["parts"]
    assert "&lt;img src=z&gt;" in answer["parts"]


def test_countdown_of_a_run_that_may_end_early_is_an_upper_bound() -> None:
    history = histories.cascade().asking(recovery_ends_early=True).history()
    board = text(update(replayed(history, after_s=200)[0])["parts"])
    assert re.search(r"observation phase ends within (\S+)\. The run has at most \1 left", board)


def test_run_in_progress_is_listed_first_and_a_killed_one_becomes_a_report(tmp_path: Path) -> None:
    clock = FakeClock()
    for name, age_s in (("a-running", 0), ("z-old", 3600)):
        folder = histories.store(
            histories.cascade().stop(60).drop_kind("end").history(), tmp_path / name
        )
        os.utime(folder / HISTORY_FILE, (clock.utc().timestamp() - age_s,) * 2)
    site = ReportSite(RunIndex(tmp_path, clock))
    assert re.findall(r'href="/runs/([^/"]+)/report.html"', site.answer("/").body.decode()) == [
        "a-running",
        "z-old",
    ]
    assert b'class="is-live"' in site.answer("/runs/a-running/report.html").body
    os.utime(
        tmp_path / "a-running" / HISTORY_FILE,
        (clock.utc().timestamp() - ACTIVE_HISTORY_AGE_S_MAX - 1,) * 2,
    )
    clock.sleep(1)
    assert (
        "Links of the chain</h2>"
        in json.loads(site.answer("/runs/a-running/report.html?have=old").body)["page"]
    )
    assert RunIndex(tmp_path, clock, lambda: [tmp_path / "a-running"]).awaits_report("a-running")
