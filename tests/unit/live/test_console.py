"""Tests progress output."""

import pytest

from lab.live.console import terminal


def test_colours_that_a_ci_log_asks_for_do_not_redraw_lines(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    with terminal().step("Working"):
        pass
    shown = capsys.readouterr().out
    assert "\x1b[32m✓" in shown
    assert "\x1b[?25l" not in shown, "the cursor is hidden only to redraw"
