"""Tests that all faults in the ledger are healed, even if some attempts fail."""

from pathlib import Path
from typing import Any

import pytest

from lab.core.errors import NotHealed
from lab.core.ledger import Ledger, LedgerEntry
from lab.runner.heal import heal_open_faults
from tests.support.fakes import FakeClock, FakeCluster, silent


@pytest.fixture
def ledger(tmp_path: Path) -> Ledger:
    return Ledger(tmp_path / "ledger.jsonl")


@pytest.fixture
def cluster() -> Any:
    """Return a cluster whose broker is frozen."""
    cluster = FakeCluster(clock=FakeClock())
    cluster.agent.frozen = {"java"}
    return cluster


def test_an_empty_ledger_needs_no_cluster(ledger: Ledger) -> None:
    nobody: Any = None
    assert heal_open_faults(ledger, nobody) == []


def test_an_open_fault_is_healed_closed_and_cleared_from_the_agent(
    ledger: Ledger, cluster: Any
) -> None:
    cluster.agent.held = {"a": [], "b": []}
    ledger.open(LedgerEntry("a", "pause-broker", {}, 0))
    assert heal_open_faults(ledger, cluster) == ["pause-broker"]
    assert (cluster.agent.frozen, cluster.agent.held) == (set(), {"b": []})
    assert ledger.open_entries() == []


def test_a_fault_that_stays_active_is_reported_after_the_timeout(
    ledger: Ledger, cluster: Any
) -> None:
    cluster.agent.stuck = True
    cluster.agent.held = {"a": []}
    ledger.open(LedgerEntry("a", "pause-broker", {}, 0))
    with pytest.raises(NotHealed, match="it is still active, after 30 s"):
        heal_open_faults(ledger, cluster)
    assert cluster.agent.held == {"a": []}
    assert len(ledger.open_entries()) == 1


def test_a_fault_that_cannot_be_healed_does_not_block_the_others(
    ledger: Ledger, cluster: Any
) -> None:
    for entry in (
        LedgerEntry("a", "pause-broker", {}, 0),
        LedgerEntry("b", "unknown-fault", {}, 0),
    ):
        ledger.open(entry)
    with pytest.raises(NotHealed, match="unknown-fault") as caught:
        heal_open_faults(ledger, cluster)
    assert caught.value.exit_code == 5
    assert [entry.id for entry in ledger.open_entries()] == ["b"]
    assert not cluster.agent.frozen


@pytest.mark.parametrize("fails", [silent, lambda: 1 / 0])
def test_healing_is_retried_after_any_error(ledger: Ledger, cluster: Any, fails: Any) -> None:
    send, back_s = cluster.agent.send_signal, cluster.clock.now + 40
    cluster.agent.send_signal = lambda **words: (
        fails() if cluster.clock.now < back_s else send(**words)
    )
    ledger.open(LedgerEntry("a", "pause-broker", {}, 0))
    with pytest.raises(NotHealed, match=r"timed out|ZeroDivisionError"):
        heal_open_faults(ledger, cluster)
    assert heal_open_faults(ledger, cluster) == ["pause-broker"]
