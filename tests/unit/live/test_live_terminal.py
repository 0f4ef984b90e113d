"""Tests `lab run` and `lab watch` in a real pseudo-terminal."""

import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from terminal import Terminal, terminal

from lab.checkers.links.table import LINKS
from lab.core.paths import project
from lab.history.history import History
from tests.support import histories

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent
ENV = {"PYTHONPATH": str(project())}
LAB = [sys.executable, "-m", "lab.cli"]
MANY = 20


def events(run: Path) -> int:
    return len(History.read(run / "history.jsonl").events)


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Terminal]:
    """Provide a run that has reached its outage."""
    command = [
        sys.executable,
        str(HERE / "viewed_run.py"),
        str(tmp_path / "state"),
        str(tmp_path / "run"),
    ]
    with terminal(command, env=ENV) as shown:
        shown.until(
            lambda lines: (
                "viewed · outage" in "\n".join(lines) and "pause-broker" in "\n".join(lines)
            )
        )
        yield shown
        assert not shown.ended() or shown.restored()


def head(lines: list[str]) -> str:
    """Return the first line of the live view, which follows the run's own output."""
    return next((line for line in lines if line.startswith("viewed")), "")


def abort(shown: Terminal) -> None:
    shown.press("a")
    shown.until_text("heal all faults and abort the run?")
    shown.press("y")


def test_abort_key_asks_for_confirmation_heals_and_exits_with_4(
    run: Terminal, tmp_path: Path
) -> None:
    run.press("?")
    run.until_text("pause the view, never the run")
    run.press(" a")
    run.until_text("heal all faults and abort")
    run.press("n")
    run.until_text("p: pause, a: abort, ?: help")
    abort(run)
    assert run.end() == 4
    assert "interrupted, frozen: False" in "\n".join(run.lines())
    assert (
        History.read(tmp_path / "run" / "history.jsonl").first_event("end", status="interrupted")
        is not None
    )


def test_pause_stops_the_drawing_and_never_the_run(run: Terminal, tmp_path: Path) -> None:
    run.press("p")
    frozen, written = head(run.until_text("VIEW PAUSED")), events(tmp_path / "run")
    give_up_s = time.monotonic() + 60
    while events(tmp_path / "run") < written + MANY:
        assert time.monotonic() < give_up_s
        time.sleep(0.2)  # noqa: TID251
    assert head(run.lines()) == frozen != ""
    run.press("p")
    run.until(lambda lines: head(lines) != frozen)
    abort(run)
    assert run.end() == 4


def test_control_c_heals_and_the_history_gets_the_requests_so_far(
    run: Terminal, tmp_path: Path
) -> None:
    (tmp_path / "run" / "requests.csv").write_text("at_s,name,latency_ms,status\n1,page,2,500\n")
    run.press("\x03")
    assert run.end() == 4
    assert "interrupted, frozen: False" in "\n".join(run.lines())
    assert History.read(tmp_path / "run" / "history.jsonl").events[-2]["rows"] == [
        [1, "steady", "page", 2, True]
    ]


@pytest.mark.parametrize(("columns", "lines"), [(40, 24), (120, 40)])
def test_stored_cascade_fits_every_terminal_size(stored: Path, columns: int, lines: int) -> None:
    named = [
        *LAB,
        "watch",
        stored.name,
        "--speed",
        "300",
    ]  # the whole path would not fit into the narrow one
    with terminal(named, columns=columns, lines=lines, env=ENV, cwd=str(stored.parent)) as shown:
        assert shown.end() == 0
        screen = shown.lines()
    seen = "\n".join(screen)
    assert all(f"● {number} {LINKS[number].short}" in seen for number in histories.FIRED)
    assert "cascade" in seen
    assert "worker6" in seen
    assert not screen[-1]


def test_a_window_may_change_its_size(stored: Path) -> None:
    with terminal([*LAB, "watch", str(stored), "--speed", "1"], columns=100, env=ENV) as shown:
        shown.until_text("p: pause, q: quit, ?: help")
        shown.resize(40, 24)
        shown.until(lambda lines: re.fullmatch(r"cascade( · at [-+]\d+ s)?", lines[0]) is not None)
        shown.press("q")
        assert shown.end() == 0


def test_no_color_sends_no_colour_and_loses_nothing(stored: Path) -> None:
    with terminal(
        [*LAB, "watch", str(stored), "--speed", "300"], env={**ENV, "NO_COLOR": "1"}
    ) as shown:
        seen = "\n".join(shown.until_text("end of "))
    assert not any(
        f"\x1b[{code}m".encode() in shown.raw for code in (31, 32, 33, 36, "1;31", "1;33")
    )
    assert "█" in seen
    assert "● 3 NotReady" in seen


def test_a_terminal_without_unicode_gets_plain_signs(stored: Path) -> None:
    with terminal(
        [*LAB, "watch", str(stored), "--speed", "300"],
        env={**ENV, "PYTHONIOENCODING": "ascii", "PYTHONUTF8": "0"},
    ) as shown:
        seen = "\n".join(shown.until_text("end of "))
        assert shown.end() == 0
    assert seen.isascii()
    assert "* 3 NotReady" in seen


def test_through_a_pipe_there_are_plain_lines(stored: Path) -> None:
    ran = subprocess.run(
        [*LAB, "watch", str(stored)],
        env={**os.environ, **ENV},
        capture_output=True,
        text=True,
        check=True,
    )
    lines = ran.stdout.splitlines()
    assert "\x1b" not in ran.stdout
    assert "    0 s  Kafka is back" in lines
    assert any(" s  link 3 fired: Nodes NotReady" in line for line in lines)
    assert lines[-1] == f"the run has ended: {stored}"


def test_killed_run_is_distinguished_from_an_active_one(stored: Path, tmp_path: Path) -> None:
    (tmp_path / "history.jsonl").write_text(
        "".join((stored / "history.jsonl").read_text().splitlines(keepends=True)[:2000])
    )
    ran = subprocess.run(
        [*LAB, "watch", str(tmp_path)],
        env={**os.environ, **ENV},
        capture_output=True,
        text=True,
        check=True,
    )
    assert ran.stdout.splitlines()[-1].endswith("heal its faults with: lab heal")


def test_one_moment_can_be_printed(stored: Path) -> None:
    command = [*LAB, "watch", str(stored), "--at", "130"]
    ran = subprocess.run(
        command,
        env={**os.environ, **ENV, "COLUMNS": "80", "LINES": "24"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert (
        ran.stdout.splitlines()[0]
        == "cascade · flood 35 s of 1 min 15 s · 2 min 40 s left · at +35 s"
    )
    assert "● 3 NotReady +17s" in ran.stdout
    assert "○ 10 no calm" in ran.stdout.splitlines()[-1]
    assert ran.stdout.endswith("\n")
