"""Tests that a fault is injected only after the ledger and the node agent have stored how to undo it."""

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from lab.core.errors import Aborted, Unavailable
from lab.core.ledger import Ledger
from lab.faults.pause_broker import PauseBroker
from lab.history.history import History, HistoryWriter
from lab.history.recorder import Recorder
from lab.runner.injector import WATCHDOG_GRACE_S, FaultInjector
from lab.runner.interrupts import Interrupts
from tests.support.fakes import FakeClock, FakeCluster, FakeWatchdog, silent

FAULT = PauseBroker(fault="pause-broker")


@pytest.fixture
def parts(tmp_path: Path) -> Iterator[tuple[Any, Ledger, FaultInjector]]:
    cluster: Any = FakeCluster(clock=FakeClock())
    history = HistoryWriter(tmp_path / "history.jsonl", cluster.clock)
    ledger, recorder = Ledger(tmp_path / "ledger.jsonl"), Recorder(history, Interrupts().shielded)
    yield cluster.agent, ledger, FaultInjector("run", cluster, ledger, recorder, FakeWatchdog())
    history.close()


def test_the_undo_step_is_stored_from_before_injection_until_healing(
    parts: tuple[Any, Ledger, FaultInjector],
) -> None:
    agent, ledger, injector = parts
    send, seen = agent.send_signal, []

    def look(**words: Any) -> int:
        seen.append((ledger.open_entries(), dict(agent.held)))
        return send(**words)

    agent.send_signal = look
    injector.inject(0, FAULT, 1040.0, 0)
    (entry,), held = seen[0]
    assert (entry.id, entry.fault, entry.heal_by_s) == (
        "run/0",
        "pause-broker",
        1040.0 + WATCHDOG_GRACE_S,
    )
    assert [(order["order"], order["number"]) for order in held["run/0"]] == [
        ("send_signal", signal.SIGCONT)
    ]
    assert agent.held == held
    assert injector.heal(0) is None
    assert (agent.held, ledger.open_entries(), agent.frozen) == ({}, [], set())


def test_nothing_is_injected_if_the_agent_cannot_store_the_undo_commands(
    parts: tuple[Any, Ledger, FaultInjector],
) -> None:
    agent, ledger, injector = parts
    agent.register_undo = silent
    with pytest.raises(Aborted, match="timed out; nothing was injected"):
        injector.inject(0, FAULT, 1040.0, 0)
    assert injector.heal_all() == []
    assert (agent.asked, ledger.open_entries()) == (["register_undo"], [])


@pytest.mark.parametrize(
    "error",
    [
        Unavailable("ask the node", "timed out after 8 s"),
        ValueError("invalid literal for int(): ''"),
    ],
)
def test_the_check_for_an_effect_is_retried_after_an_error(
    parts: tuple[Any, Ledger, FaultInjector],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    error: Exception,
) -> None:
    """The fault itself may cause the error."""
    answers = iter([error, False])

    def late(_cluster: FakeCluster, timeout_s: float) -> bool:
        if isinstance(answer := next(answers), Exception):
            raise answer
        return answer

    monkeypatch.setattr(FakeCluster, "broker_answers", late)
    parts[2].inject(0, FAULT, 1040.0, 0)
    parts[2].await_effects()
    assert [
        event["change"] for event in History.read(tmp_path / "history.jsonl").events_of("fault")
    ] == ["open", "injected", "witnessed"]
