"""Tests the view on a terminal and in a pipe."""

import io
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from rich.console import Console
from stories import LINK_STATUSES, STORY, event, sample

from lab.history.history import Event
from lab.live.console import VERBOSE
from lab.live.view import PlainLineOutput, live_view
from lab.report.run.state import RunTracker


def console(*, terminal: bool, **more: object) -> Console:
    return Console(file=io.StringIO(), force_terminal=terminal, width=100, height=30, color_system=None, **more)  # type: ignore[arg-type]


def text(shown: Console) -> str:
    return shown.file.getvalue()  # type: ignore[attr-defined,no-any-return]


def told(shown: Console, story: list[Event]) -> str:
    with live_view(shown) as view:
        for each in story:
            for observer in view.observers:
                observer(each)
    return text(shown)


@pytest.fixture(autouse=True)
def _no_keyboard(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with Path(os.devnull).open() as nothing:
        monkeypatch.setattr("sys.stdin", nothing)
        yield


@pytest.fixture
def verbose() -> Iterator[None]:
    token = VERBOSE.set(True)
    yield
    VERBOSE.reset(token)


def test_without_a_terminal_each_change_is_one_entry_that_is_wrapped_and_never_cut() -> None:
    ticks = [sample(78 + second, "pods_running", "lab", 50 if second < 45 else 7) for second in range(90)]
    end = event(199, "end", status="aborted", reason="a long reason " * 20)
    lines = told(console(terminal=False), [*STORY, *ticks, end]).splitlines()
    assert [line.partition("pods: ")[2] for line in lines if "pods: " in line] == [
        "50 running",
        "50 running, 9 evicted",
        "7 running, 9 evicted",
    ]
    assert any("node w3: not Ready" in line for line in lines)
    assert max(map(len, lines)) <= 100
    assert " ".join(" ".join(lines).split()).count("a long reason") == 20
    assert len([line for line in lines if " s  " in line and "sizes the nodes" not in line]) <= 12


@pytest.mark.parametrize(("facts", "told_times"), [({}, 1), ({"world": "simulated"}, 0), ({"host": {"context": "staging"}}, 0)])
def test_the_log_says_that_sizing_lengthens_the_steady_phase(facts: dict[str, object], told_times: int) -> None:
    story = [
        event(0, "run", experiment={"steady_s": 30, "shape": {"capped": True}}, **facts),
        event(5, "phase", phase="steady", state="begin"),
    ]
    assert told(console(terminal=False), story).count("sizes the nodes") == told_times


@pytest.mark.usefixtures("verbose")
def test_verbose_adds_a_status_line_every_10_s() -> None:
    ticks = [sample(78 + second, "pods_running", "lab", 50 - second) for second in range(21)]
    lines = told(console(terminal=False), [*STORY, *ticks, event(99, "end", status="completed", reason="")]).splitlines()
    assert [line.strip().split("  ", 1)[1] for line in lines if "|" not in line] == [
        "phase prepare",
        "phase steady of 40 s",
        "the lab first sizes the nodes, which lengthens this phase by up to a few minutes",
        "phase outage of 40 s",
        "fault pause-broker on broker: open",
        "fault pause-broker on broker: injected",
        "node w3: not Ready (Unknown)",
        "run completed",
    ]
    assert [line.split(" s")[0].strip() for line in lines if "|" in line] == ["0", "29", "40", "56", "66", "76"]


@pytest.mark.usefixtures("verbose")
def test_status_line_has_the_same_facts_as_the_screen() -> None:
    last = [line for line in told(console(terminal=False), STORY).splitlines() if "|" in line][-1]
    for part in ("phase: outage, 15 s of 40 s", "nodes: 1 of 2 Ready (not: w3)", "pods: 50 running", "members: 53 alive", "left: 160 s"):
        assert f"{part}" in last
    assert "open faults: pause-broker (injected)" in last


def test_a_link_that_fires_is_a_line() -> None:
    shown = console(terminal=False)
    lines = PlainLineOutput(RunTracker(), shown)
    lines.update_links(LINK_STATUSES)
    lines.update_links(LINK_STATUSES)
    assert [line.strip() for line in text(shown).splitlines()] == [
        "0 s  link 0 (Kafka away) fired at +64\u00a0s from the start of the steady phase",
        "0 s  link 1 (Logs pile up, then flood) fired at +70\u00a0s from the start of the steady phase",
    ]


def test_a_dumb_terminal_gets_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "dumb")
    assert "phase outage of 40 s" in told(console(terminal=True), STORY)


def test_a_view_that_does_not_understand_an_event_gives_up_once_and_the_run_goes_on() -> None:
    shown = console(terminal=False)
    nonsense = event(5, "phase")
    assert told(shown, [nonsense, nonsense, *STORY]).count("error: the live view stopped (KeyError: 'state'); the run continues") == 1


def test_drawing_error_is_shown_and_not_raised(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lab.live.view.lay_out_frame", lambda *_: 1 / 0)
    assert "error: the live view cannot be drawn (ZeroDivisionError: division by zero); the run continues" in told(
        console(terminal=True), STORY
    )


class Closed(io.StringIO):
    """Fakes a pipe whose reader has exited."""

    def write(self, _: str) -> int:
        raise BrokenPipeError


def test_broken_pipe_stops_the_view_but_not_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("rich.console.Console.on_broken_pipe", lambda _: (_ for _ in ()).throw(SystemExit(1)))
    with live_view(Console(file=Closed())) as view:
        for each in STORY:
            view.observe(each)
        view.update_links(LINK_STATUSES)
