"""Tests the view on a terminal and in a pipe."""

import io
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from rich.console import Console
from stories import LINK_STATUSES, STORY, event, sample

from lab.history.history import Event
from lab.live.console import VERBOSE
from lab.live.narration import narrate_event
from lab.live.plain_lines import PlainLineOutput
from lab.live.view import live_view
from lab.report.run.state import RunState, RunTracker


def console(*, terminal: bool, **more: object) -> Console:
    return Console(
        file=io.StringIO(), force_terminal=terminal, width=100, height=30, color_system=None, **more
    )  # type: ignore[arg-type]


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


def test_without_a_terminal_each_thing_that_happens_is_one_line_on_one_clock() -> None:
    later = [
        event(78, "node", node="w3", ready="False"),
        *(
            event(102, "fault", fault="pause-broker", target="broker", change=change)
            for change in ("witnessed", "healed", "closed")
        ),
        event(102, "phase", phase="flood", state="begin"),
        event(110, "node", node="w3", ready="True"),
        event(111, "fault", fault="made-up", target="cascade-lab-w1", change="injected"),
        *(sample(at_s, "pods_running", "lab", 7) for at_s in range(112, 190)),
        event(199, "end", status="completed", reason=""),
    ]
    assert told(console(terminal=False), [*STORY, *later]).splitlines() == [
        "The load is running, and the lab measures the steady state.",
        "The experiment begins. Times count from Kafka's return.",
        "  -39 s  Kafka is frozen",
        "  -26 s  node w3 is NotReady",
        "    0 s  Kafka is back",
        "   +8 s  node w3 is Ready again",
        "   +9 s  made-up is injected",
        "  +20 s  … nodes: 2 of 2 Ready; pods: 7 running, 9 evicted",
        "  +80 s  … nodes: 2 of 2 Ready; pods: 7 running, 9 evicted",
    ]


def test_the_clock_follows_an_outage_that_the_warm_up_has_lengthened() -> None:
    longer = {
        **STORY[0]["experiment"],
        "outage_s": 90,
        "faults": [{"fault": "pause-broker", "inject_at_s": 0, "heal_at_s": 90}],
    }
    assert "-89 s  Kafka is frozen" in told(
        console(terminal=False),
        [*STORY[:3], event(21, "correction", experiment=longer), *STORY[3:]],
    )


def test_a_long_line_is_wrapped_and_never_cut() -> None:
    shown = told(
        console(terminal=False),
        [*STORY, event(199, "end", status="aborted", reason="a long reason " * 20)],
    )
    assert max(map(len, shown.splitlines())) <= 100
    assert " ".join(shown.split()).count("a long reason") == 20


def test_a_simulated_run_is_labelled() -> None:
    story = [
        event(0, "run", experiment={}, world="simulated"),
        event(5, "phase", phase="steady", state="begin"),
    ]
    assert told(console(terminal=False), story).startswith("SIMULATED")


@pytest.mark.usefixtures("verbose")
def test_verbose_adds_a_status_line_every_10_s() -> None:
    ticks = [sample(78 + second, "pods_running", "lab", 50 - second) for second in range(21)]
    lines = told(
        console(terminal=False), [*STORY, *ticks, event(99, "end", status="completed", reason="")]
    ).splitlines()
    assert [line.strip().split("  ", 1)[-1] for line in lines if "|" not in line] == [
        "phase prepare",
        "phase steady of 40 s",
        "The experiment begins. Times count from Kafka's return.",
        "phase outage of 40 s",
        "fault pause-broker on broker: open",
        "fault pause-broker on broker: injected",
        "node w3: not Ready (Unknown)",
        "run completed",
    ]
    assert [line.split(" s")[0].strip() for line in lines if "s  phase: " in line] == [
        "-25",
        "-15",
        "-5",
    ]


@pytest.mark.usefixtures("verbose")
def test_status_line_has_the_same_facts_as_the_screen() -> None:
    last = [line for line in told(console(terminal=False), STORY).splitlines() if "|" in line][-1]
    for part in (
        "phase: outage, 15 s of 40 s",
        "nodes: 1 of 2 Ready (not: w3)",
        "pods: 50 running",
        "members: 53 alive",
        "left: 160 s",
    ):
        assert f"{part}" in last
    assert "open faults: pause-broker (injected)" in last


def test_a_link_that_fires_is_a_line() -> None:
    shown = console(terminal=False)
    lines = PlainLineOutput(RunTracker(), shown)
    for each in STORY:
        lines.observe(each)
    for links in (LINK_STATUSES, LINK_STATUSES, [], LINK_STATUSES):
        lines.update_links(links)
    assert [line.partition(" s  ")[2] for line in text(shown).splitlines() if "link" in line] == [
        "link 0 fired: Kafka away (since -38 s)",
        "link 1 fired: Logs pile up, then flood (since -32 s)",
    ]


def test_a_dumb_terminal_gets_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "dumb")
    assert "Kafka is frozen" in told(console(terminal=True), STORY)


def test_a_view_that_does_not_understand_an_event_gives_up_once_and_the_run_goes_on() -> None:
    shown = console(terminal=False)
    nonsense = event(5, "phase")
    assert (
        told(shown, [nonsense, nonsense, *STORY]).count(
            "error: the live view stopped (KeyError: 'state'); the run continues"
        )
        == 1
    )


def test_drawing_error_is_shown_and_not_raised(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lab.live.view.lay_out_frame", lambda *_: 1 / 0)
    assert (
        "error: the live view cannot be drawn (ZeroDivisionError: division by zero); the run continues"
        in told(console(terminal=True), STORY)
    )


class Closed(io.StringIO):
    """Fakes a pipe whose reader has exited."""

    def write(self, _: str) -> int:
        raise BrokenPipeError


def test_broken_pipe_stops_the_view_but_not_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "rich.console.Console.on_broken_pipe", lambda _: (_ for _ in ()).throw(SystemExit(1))
    )
    with live_view(Console(file=Closed())) as view:
        for each in STORY:
            view.observe(each)
        view.update_links(LINK_STATUSES)


def test_each_slow_path_is_named_and_the_heal_of_a_kill_is_not_told() -> None:
    faults = [
        {"fault": "slow-network", "path": "clients-to-kafka", "delay_ms": 100, "loss_ratio": 0},
        {"fault": "slow-network", "path": "between-consul-servers", "delay_ms": 0, "loss_ratio": 1},
        {"fault": "slow-network", "path": "balancer-to-app", "delay_ms": 0, "loss_ratio": 0.1},
        {"fault": "kill-pod"},
    ]
    state = RunState(experiment={"faults": faults})
    changes = [(0, "injected"), (1, "injected"), (2, "injected"), (0, "healed"), (3, "healed")]
    events = [
        event(
            70, "fault", fault=faults[number]["fault"], target="any", change=change, number=number
        )
        for number, change in changes
    ]
    assert [narrate_event(each, state) for each in events] == [
        "the network between Kafka and its clients is slow",
        "the network between Consul's servers is partitioned",
        "the network between the load balancer and the app loses packets",
        "the network between Kafka and its clients is normal again",
        None,
    ]


def test_times_never_run_backwards_when_a_link_is_confirmed_late() -> None:
    shown = console(terminal=False)
    lines = PlainLineOutput(RunTracker(), shown)
    for each in STORY:
        lines.observe(each)
    lines.update_links(LINK_STATUSES)

    times_s = [int(time) for time in re.findall(r"(?m)^ *([+-]?\d+) s  ", text(shown))]
    assert times_s == sorted(times_s)
    assert "link 0 fired: Kafka away (since -38 s)" in text(shown)
