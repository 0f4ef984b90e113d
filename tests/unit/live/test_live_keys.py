"""Tests the keys without a terminal. `test_live_terminal.py` presses real ones."""

import pytest

from lab.live.keys import KeyHandler


@pytest.fixture
def called() -> list[str]:
    return []


@pytest.fixture
def keys(called: list[str]) -> KeyHandler:
    keys = KeyHandler(on_abort=lambda: called.append("abort"))
    keys.note_keyboard_available()
    return keys


def test_an_abort_is_done_once(keys: KeyHandler, called: list[str]) -> None:
    for key in "ayay":
        keys.press(key)
    assert (called, keys.bottom_line()) == (["abort"], "aborting: healing all faults first")


def test_help_is_left_by_any_key_which_does_nothing_else(
    keys: KeyHandler, called: list[str]
) -> None:
    keys.press("?")
    assert dict(keys.help_entries())["p"] == "pause the view, never the run"
    keys.press("p")
    assert (keys.help_entries(), keys.paused, called) == ((), False, [])


def test_a_watcher_can_leave_and_cannot_abort(called: list[str]) -> None:
    watcher = KeyHandler(on_quit=lambda: called.append("left"))
    watcher.note_keyboard_available()
    for key in "ayq":
        watcher.press(key)
    assert (called, watcher.bottom_line()) == (["left"], "p: pause, q: quit, ?: help")


def test_without_a_keyboard_and_after_the_run_no_key_is_offered(keys: KeyHandler) -> None:
    assert KeyHandler(on_abort=lambda: None).bottom_line() == ""
    keys.press("p")
    keys.note_run_ended()
    assert (keys.bottom_line(), keys.paused) == ("", False)


def test_the_end_of_the_run_withdraws_the_abort_question(keys, called):
    keys.press("a")
    keys.note_run_ended()
    keys.press("y")
    assert called == []
