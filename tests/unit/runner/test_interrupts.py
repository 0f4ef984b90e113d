"""Tests that a signal is raised exactly once, and never inside a shielded block."""

import os
import signal
from collections.abc import Iterator
from contextlib import suppress

import pytest

from lab.runner.interrupts import Interrupted, Interrupts


@pytest.fixture
def interrupts() -> Iterator[Interrupts]:
    watched = Interrupts()
    with watched.installed():
        yield watched


def press_ctrl_c() -> None:
    os.kill(os.getpid(), signal.SIGINT)


def test_a_signal_in_a_shield_waits_for_its_end(interrupts: Interrupts) -> None:
    done: list[str] = []

    def work() -> None:
        with interrupts.shielded():
            with interrupts.shielded():
                press_ctrl_c()
                done.append("inner")
            done.append("outer")
        done.append("never")

    with pytest.raises(Interrupted, match="SIGINT"):
        work()
    assert done == ["inner", "outer"]


def test_only_the_first_signal_is_raised(interrupts: Interrupts) -> None:
    with (
        pytest.raises(Interrupted),
        suppress(Exception),
    ):  # A client that retries catches Exception like this.
        press_ctrl_c()
    press_ctrl_c()
    with interrupts.shielded():
        press_ctrl_c()


def test_once_the_run_is_ending_signals_change_nothing(interrupts: Interrupts) -> None:
    interrupts.stop_raising()
    press_ctrl_c()
    interrupts.raise_if_interrupted()
    assert interrupts.received == "SIGINT"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_an_ignored_signal_stays_ignored(number: signal.Signals) -> None:
    before = signal.signal(number, signal.SIG_IGN)
    try:
        with Interrupts().installed():
            os.kill(os.getpid(), number)
        assert signal.getsignal(number) == signal.SIG_IGN
    finally:
        signal.signal(number, before)
