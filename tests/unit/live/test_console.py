"""Tests progress output."""

import queue

import pytest

from lab.live.console import LabConsole, terminal
from tests.support.fakes import FakeClock


def test_colours_that_a_ci_log_asks_for_do_not_redraw_lines(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    with terminal().step("Working") as step:
        step.set_detail("done")
    shown = capsys.readouterr().out
    assert "\x1b[32m✓" in shown
    assert "\x1b[?25l" not in shown, "the cursor is hidden only to redraw"


@pytest.mark.parametrize("verbose", [False, True])
def test_inner_and_quick_steps_leave_a_line_only_if_they_fail_or_with_verbose(
    capsys, monkeypatch, verbose
):
    monkeypatch.setattr("lab.live.console.log.info", lambda *parts: logged.append(parts))
    console, logged = LabConsole(clock := FakeClock()), []
    console.verbose = verbose
    with console.step("Quick"):
        pass
    with console.step("Outer") as step:
        with console.step("Inner"):
            clock.sleep(20)
        with pytest.raises(KeyError), console.step("Broken", 9):
            raise KeyError
        step.set_detail("3 cores")
    broken = "✗ Broken (0.0 s of 9 s allowed)"
    everything = ["✓ Quick (0.0 s)", "✓ Inner (20.0 s)", broken, "✓ Outer (20.0 s): 3 cores"]
    assert capsys.readouterr().out.splitlines() == (
        everything if verbose else [broken, "✓ Outer (20 s): 3 cores"]
    )
    assert len(logged) == 4


def test_a_long_step_gives_signs_of_life_with_what_it_waits_for(monkeypatch):
    monkeypatch.setattr("lab.live.console.STATUS_INTERVAL_S", 0.005)
    console, lines = LabConsole(FakeClock()), queue.Queue()
    console.line = lines.put
    with console.step("Outer"), console.step("Waiting for pods") as step:
        step.set_detail("3 ready")
        seen = [lines.get(timeout=30) for _ in range(lines.qsize() + 4)]
    assert seen[-3:] == ["… Outer (0 s): Waiting for pods, 3 ready"] * 3


def test_a_sign_of_life_keeps_the_whole_path_of_a_log(monkeypatch):
    monkeypatch.setattr("lab.live.console.STATUS_INTERVAL_S", 0.005)
    console, printed, path = LabConsole(FakeClock()), queue.Queue(), f"/{'cache/' * 12}go-vault.log"
    console.line = lambda *lines: printed.put(lines)
    with console.step("Making 22 images and programs"), console.step("go-vault") as step:
        step.set_detail(f"compiling, log {path}")
        seen = [printed.get(timeout=30) for _ in range(printed.qsize() + 2)]
    assert seen[-1][-1].endswith(path)
