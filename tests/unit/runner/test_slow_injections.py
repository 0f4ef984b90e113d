"""Tests whole runs in which an injection or a heal is slow, and something else happens meanwhile."""

import inspect
import os
import signal
import threading
from typing import Any

import pytest
from short import experiment

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, NotHealed
from lab.faults.kill_agents import KillAgents
from lab.faults.pause_broker import PauseBroker
from lab.runner.heal import claim_and_heal
from lab.runner.life_cycle import RunOutcome
from lab.runner.watchdog import Healer
from tests.support.fakes import (
    FakeSizing,
    FakeWatchdog,
)
from tests.unit.runner.run_harness import Harness, press_ctrl_c


def hold_up(
    monkeypatch: pytest.MonkeyPatch,
    fault: type,
    method: str,
    until: threading.Event,
    first: Any = lambda: None,
) -> None:
    """Make a method of a fault call `first`, and then wait for an event before it acts."""
    act = getattr(fault, method)

    def act_late(self: Any, cluster: Any) -> None:
        is_only_recorded = inspect.isfunction(
            cluster.nodes.transport
        )  # The injector collects the undo commands in this way.
        if not is_only_recorded:
            first()
            assert until.wait(20), f"nothing happened during {method}"
        act(self, cluster)

    monkeypatch.setattr(fault, method, act_late)


def run_with_faults(harness: Harness, *faults: Any) -> RunOutcome:
    harness.world.sizing = FakeSizing(experiment().model_copy(update={"faults": list(faults)}))
    return harness.run()


def fault_changes(harness: Harness) -> list[tuple[int, str]]:
    return [(event["number"], event["change"]) for event in harness.history.events_of("fault")]


@pytest.mark.parametrize(("method", "change"), [("inject", "injected"), ("heal", "healed")])
def test_a_slow_injection_or_heal_delays_no_other_fault(
    harness: Harness, monkeypatch: pytest.MonkeyPatch, method, change
) -> None:
    """The slow change ends only once the second fault is over, so a runner that waits for it never gets there."""
    second_is_over = threading.Event()
    harness.at("fault", second_is_over.set, fault="pause-broker", change="closed")
    hold_up(monkeypatch, KillAgents, method, second_is_over)
    slow = KillAgents(fault="kill-agents", heal_at_s=0.05)
    assert (
        run_with_faults(
            harness, slow, PauseBroker(fault="pause-broker", inject_at_s=0.1, heal_at_s=0.2)
        ).error
        is None
    )
    changes = fault_changes(harness)
    assert changes.index((1, "closed")) < changes.index((0, change))
    assert harness.history.faults[0].healed_s <= harness.history.phase_span_s("flood")[0]


def test_a_fault_waits_for_the_heal_of_an_earlier_one_that_would_undo_it(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    third_is_injected = threading.Event()
    harness.at("fault", third_is_injected.set, fault="kill-agents", change="injected")
    hold_up(monkeypatch, PauseBroker, "heal", third_is_injected)
    first = PauseBroker(fault="pause-broker", heal_at_s=0.05)
    second = PauseBroker(fault="pause-broker", inject_at_s=0.05, heal_at_s=0.2)
    assert (
        run_with_faults(
            harness, first, second, KillAgents(fault="kill-agents", inject_at_s=0.15, heal_at_s=0.2)
        ).error
        is None
    )
    changes = fault_changes(harness)
    assert changes.index((0, "closed")) < changes.index((1, "open"))


def test_a_waiting_fault_is_not_injected_once_the_watchdog_has_closed_its_entry(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    entry_is_closed = threading.Event()

    def close_entry() -> None:
        harness.ledger.close("run/1")
        entry_is_closed.set()

    harness.at("step", close_entry, step="kill-agents", state="begin")
    hold_up(monkeypatch, PauseBroker, "heal", entry_is_closed)
    first = PauseBroker(fault="pause-broker", heal_at_s=0.05)
    second = PauseBroker(fault="pause-broker", inject_at_s=0.05, heal_at_s=0.2)
    outcome = run_with_faults(
        harness, first, second, KillAgents(fault="kill-agents", inject_at_s=0.15, heal_at_s=0.2)
    )
    assert "another process healed it" in outcome.reason
    assert (1, "open") not in fault_changes(harness)


def test_ctrl_c_during_an_injection_heals_the_fault_after_it(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The injection goes on only once the other fault is healed, which therefore must not wait for it."""
    other_is_injected, other_is_healed = threading.Event(), threading.Event()
    harness.at("fault", other_is_injected.set, fault="kill-agents", change="injected")
    harness.at("fault", other_is_healed.set, fault="kill-agents", change="healed")
    hold_up(
        monkeypatch,
        PauseBroker,
        "inject",
        other_is_healed,
        lambda: other_is_injected.wait(20) and os.kill(os.getpid(), signal.SIGINT),
    )
    outcome = run_with_faults(
        harness,
        KillAgents(fault="kill-agents", heal_at_s=60),
        PauseBroker(fault="pause-broker", heal_at_s=60),
    )
    assert outcome.status == "interrupted"
    assert fault_changes(harness)[-2:] == [(1, "healed"), (1, "closed")]
    assert (1, "injected") in fault_changes(harness)
    assert not harness.world.frozen
    assert harness.ledger.open_entries() == []


def test_an_injection_that_outlasts_the_run_stays_in_the_ledger_and_heals_itself(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.runner.injector.CHANGE_TIMEOUT_S", 0)
    run_is_over = threading.Event()
    hold_up(
        monkeypatch, PauseBroker, "inject", run_is_over, lambda: os.kill(os.getpid(), signal.SIGINT)
    )
    outcome = run_with_faults(harness, PauseBroker(fault="pause-broker", heal_at_s=60))
    assert isinstance(outcome.error, NotHealed)
    open_ids = [entry.id for entry in harness.ledger.open_entries()]
    assert open_ids == list(harness.world.agent.held) == ["run/0", "run/0/given-up"]
    (injection,) = [thread for thread in threading.enumerate() if thread.name == "fault-0"]
    run_is_over.set()
    injection.join()
    assert not harness.world.frozen


class WatchdogInProcess(FakeWatchdog):
    """Runs the real watchdog's loop when the run ends."""

    def __init__(self, harness):
        self.healer = Healer(
            harness.ledger, harness.state, lambda: harness.world.cluster, SystemClock()
        )

    def end(self):
        reading, writing = os.pipe()
        with os.fdopen(reading, "rb") as stdin, os.fdopen(writing, "wb", buffering=0) as runner:
            runner.write(b"e")
            assert self.healer.run(stdin.fileno()) == 0


def test_lab_heal_undoes_an_injection_that_lands_after_the_watchdog_has_ended(harness, monkeypatch):
    monkeypatch.setattr("lab.runner.injector.CHANGE_TIMEOUT_S", 0)
    harness.watchdog = WatchdogInProcess(harness)
    fault = PauseBroker(fault="pause-broker", heal_at_s=60)
    inject = PauseBroker.inject
    test_is_over = threading.Event()
    hold_up(monkeypatch, PauseBroker, "inject", test_is_over, press_ctrl_c)

    outcome = run_with_faults(harness, fault)
    (injection,) = [thread for thread in threading.enumerate() if thread.name == "fault-0"]
    try:
        assert isinstance(outcome.error, NotHealed)
        assert len(harness.world.agent.held) == 1

        # The runner's thread is still stuck, as if its process had ended with the request sent.
        inject(fault, harness.world.cluster)
        assert harness.world.frozen
        assert claim_and_heal(harness.ledger, harness.world.cluster) == ["pause-broker"]
        assert not harness.world.frozen
        assert harness.ledger.open_entries() == []
        assert harness.world.agent.held == {}
    finally:
        test_is_over.set()
        injection.join()


def test_ctrl_c_while_the_thread_of_an_injection_starts_heals_the_fault(harness, monkeypatch):
    """The injection goes on only once the older fault is healed, so the run must wait for it."""
    other_is_injected = threading.Event()
    other_is_healed = threading.Event()
    injection_has_begun = threading.Event()
    harness.at("fault", other_is_injected.set, fault="kill-agents", change="injected")
    harness.at("fault", other_is_healed.set, fault="kill-agents", change="healed")
    hold_up(monkeypatch, PauseBroker, "inject", other_is_healed, injection_has_begun.set)
    start = threading.Thread.start

    def start_with_ctrl_c(thread):
        start(thread)
        if thread.name == "fault-1":
            assert other_is_injected.wait(20)
            assert injection_has_begun.wait(20)
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(threading.Thread, "start", start_with_ctrl_c)
    older = KillAgents(fault="kill-agents", heal_at_s=60)
    outcome = run_with_faults(harness, older, PauseBroker(fault="pause-broker", heal_at_s=60))

    assert outcome.status == "interrupted"
    assert type(outcome.error) is Aborted
    assert fault_changes(harness)[-2:] == [(1, "healed"), (1, "closed")]
    assert harness.ledger.open_entries() == []


def test_a_waiting_fault_is_not_injected_once_the_run_is_ending(harness, monkeypatch):
    """The second pause waits for the heal of the first, which ends only in the run's heal phase."""
    third_is_healed = threading.Event()
    harness.at("fault", press_ctrl_c, fault="kill-agents", change="injected")
    harness.at("fault", third_is_healed.set, fault="kill-agents", change="healed")
    hold_up(monkeypatch, PauseBroker, "heal", third_is_healed)
    first = PauseBroker(fault="pause-broker", heal_at_s=0.05)
    second = PauseBroker(fault="pause-broker", inject_at_s=0.05, heal_at_s=60)
    third = KillAgents(fault="kill-agents", inject_at_s=0.15, heal_at_s=60)

    outcome = run_with_faults(harness, first, second, third)

    assert outcome.status == "interrupted"
    assert (1, "open") not in fault_changes(harness)
    assert not harness.world.frozen
