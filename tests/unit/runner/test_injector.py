"""A fault is injected only when two others know how to undo it: who reads the ledger, and the node agent."""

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
from lab.runner.injector import OVERDUE_S, FaultInjector
from lab.runner.interrupts import Interrupts
from tests.fakes import FakeClock, FakeCluster, FakeGuard, silent

FAULT = PauseBroker(fault="pause-broker")


@pytest.fixture
def parts(tmp_path: Path) -> Iterator[tuple[Any, Ledger, FaultInjector]]:
    cluster: Any = FakeCluster(clock=FakeClock())
    history = HistoryWriter(tmp_path / "history.jsonl", cluster.clock)
    ledger, recorder = Ledger(tmp_path / "ledger.jsonl"), Recorder(history, Interrupts().shielded)
    yield cluster.agent, ledger, FaultInjector("run", cluster, ledger, recorder, FakeGuard())
    history.close()


def test_ledger_and_agent_know_the_way_back_before_the_fault_acts_and_until_it_is_healed(parts: tuple[Any, Ledger, FaultInjector]) -> None:
    agent, ledger, injector = parts
    send, seen = agent.send_signal, []

    def look(**words: Any) -> int:
        seen.append((ledger.open_entries(), dict(agent.held)))
        return send(**words)

    agent.send_signal = look
    injector.inject(0, FAULT, 1040.0, 0)
    (entry,), held = seen[0]
    assert (entry.id, entry.fault, entry.heal_by_s) == ("run/0", "pause-broker", 1040.0 + OVERDUE_S)
    assert [(order["order"], order["number"]) for order in held["run/0"]] == [("send_signal", signal.SIGCONT)]
    assert agent.held == held
    assert injector.heal(0, None) is None
    assert (agent.held, ledger.open_entries(), agent.frozen) == ({}, [], set())


def test_nothing_is_injected_when_the_node_agent_cannot_write_it_down(parts: tuple[Any, Ledger, FaultInjector]) -> None:
    agent, ledger, injector = parts
    agent.register_undo = silent
    with pytest.raises(Aborted, match="timed out; nothing was injected"):
        injector.inject(0, FAULT, 1040.0, 0)
    assert injector.heal_all() == []
    assert (agent.asked, ledger.open_entries()) == (["register_undo"], [])


@pytest.mark.parametrize("error", [Unavailable("ask the node", "timed out after 8 s"), ValueError("invalid literal for int(): ''")])
def test_a_world_that_does_not_answer_while_a_fault_is_looked_for_is_asked_again(
    parts: tuple[Any, Ledger, FaultInjector], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    """The fault may be what keeps it from answering."""
    answers = iter([error, False])

    def late(_cluster: FakeCluster, timeout_s: float) -> bool:
        if isinstance(answer := next(answers), Exception):
            raise answer
        return answer

    monkeypatch.setattr(FakeCluster, "broker_answers", late)
    parts[2].inject(0, FAULT, 1040.0, 0)
    assert [event["change"] for event in History.read(tmp_path / "history.jsonl").of("fault")] == ["open", "injected", "witnessed"]
