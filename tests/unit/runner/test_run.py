"""The life of a run with a fake world, real threads, and phases of a fraction of a second."""

import contextlib
import json
import os
import signal
import threading
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from short import experiment

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted, NotHealed, Refused
from lab.core.ledger import Entry, Ledger
from lab.faults.redeploy_agents import RedeployAgents
from lab.history.history import History
from lab.runner.lock import run_lock
from lab.runner.run import Request, RunContext, RunOutcome, run_experiment
from tests.fakes import FakeGuard, FakeProgress, FakeWorld, largest_file, silent


class Bench:
    """Everything a run needs, with fakes in it."""

    def __init__(self, tmp_path: Path) -> None:
        self.world = FakeWorld()
        self.guard = FakeGuard()
        self.state = tmp_path / "state"
        self.out = tmp_path / "run"
        self.ledger = Ledger(self.state / "ledger.jsonl")
        self.observers: list[Any] = []
        self.parts: dict[str, Any] = {}

    def run(self, **changed: Any) -> RunOutcome:
        request = Request(experiment(**changed), command="lab run short", out=self.out, state=self.state)
        return run_experiment(request, RunContext(self.world, SystemClock(), FakeProgress(), self.guard, self.observers, **self.parts))

    @property
    def history(self) -> History:
        return History.read(self.out / "history.jsonl")

    def at(self, kind: str, call: Any, **fields: Any) -> None:
        """Call `call` when such an event is written."""

        def observe(event: Any) -> None:
            if event.kind == kind and all(event.get(k) == v for k, v in fields.items()):
                call()

        self.observers.append(observe)


@pytest.fixture
def bench(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Bench:
    for limit in ("heal.SEEN_WITHIN_S", "injector.ACTS_WITHIN_S", "injector.WITNESS_WITHIN_S"):
        monkeypatch.setattr(f"lab.runner.{limit}", 0)  # the fake cluster answers at once
    return Bench(tmp_path)


@pytest.fixture(scope="module")
def done(tmp_path_factory: pytest.TempPathFactory) -> Bench:
    """After a run in which nothing went wrong."""
    bench = Bench(tmp_path_factory.mktemp("done"))
    outcome = bench.run()
    assert (outcome.status, outcome.error, outcome.reason) == ("completed", None, "")
    return bench


def test_a_run_goes_through_its_phases_in_order_and_leaves_nothing_open(done: Bench) -> None:
    phases = [(e["phase"], e["state"]) for e in done.history.of("phase")]
    names = ["prepare", "steady", "outage", "flood", "recovery", "heal"]
    assert phases == [(name, state) for name in names for state in ("begin", "end")]
    assert not done.world.frozen
    assert done.ledger.open_entries() == []


def test_the_history_opens_with_the_facts_and_ends_with_accounts_cost_and_status(done: Bench) -> None:
    events = done.history.events
    assert events[0].kind == "run"
    assert events[0]["experiment"]["name"] == "short"
    assert events[0]["host"] == {"cores": 2}
    assert [e.kind for e in events[-3:]] == ["lab", "accounting", "end"]
    assert events[-3]["samples"] > 0
    assert json.loads((done.out / "experiment.json").read_text())["name"] == "short"


def test_a_fault_goes_through_open_injected_witnessed_healed_closed(done: Bench) -> None:
    assert [e["change"] for e in done.history.of("fault")] == ["open", "injected", "witnessed", "healed", "closed"]


def test_every_event_but_the_first_leads_back_to_the_first(done: Bench) -> None:
    events = done.history.events
    for event in events[1:]:
        assert event.cause is not None, event
        assert event.cause < event.seq


def test_the_heal_is_caused_by_the_release_and_the_injury_by_its_step(done: Bench) -> None:
    events = done.history.events
    opened = done.history.first("fault", change="open")
    healed = done.history.first("fault", change="healed")
    assert events[opened.cause or 0]["step"] == "pause-broker"
    assert events[healed.cause or 0]["step"] == "release"


def test_the_load_is_steady_then_flood_then_steady_then_stopped(done: Bench) -> None:
    assert done.world.generator.profile is None
    assert [(e["change"], e["profile"]) for e in done.history.of("locust")] == [
        (change, profile) for profile in ("steady", "flood", "steady") for change in ("start", "stop")
    ]


def test_a_steady_state_that_does_not_hold_aborts_before_anything_is_injected(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lab.runner.phases.WAIT_S", 0.1)
    bench.world.pods_missing = 1
    outcome = bench.run()
    assert outcome.status == "aborted"
    assert isinstance(outcome.error, Aborted)
    assert "pods_running[lab] was" in outcome.reason
    assert list(bench.history.of("fault")) == []


@pytest.mark.parametrize(
    ("phase", "damage", "reason", "opened"),
    [
        ("prepare", lambda bench: setattr(bench.world, "reset", silent), "could not ask a silent service: timed out", False),
        ("outage", lambda bench: setattr(bench.guard, "ensure", silent), "timed out", False),
        ("outage", lambda bench: setattr(bench.world.agent, "immune", True), "applied but is not active", True),
        ("outage", lambda bench: setattr(bench.world.cluster, "broker_answers", lambda _: 1 / 0), "ZeroDivisionError", True),
        ("outage", lambda bench: setattr(bench.world.generator, "died", "exit code 1"), "exit code 1", True),
    ],
    ids=["no cluster", "no watchdog", "fault without effect", "bug", "load died"],
)
def test_a_failure_aborts_the_run_with_its_reason_and_all_is_healed(
    bench: Bench, phase: str, damage: Any, reason: str, opened: bool
) -> None:
    bench.at("phase", lambda: damage(bench), phase=phase, state="begin")
    assert bench.run(recovery_s=120.0).status == "aborted"
    assert reason in bench.history.events[-1]["reason"]
    assert (bench.world.frozen, bench.ledger.open_entries(), bool(list(bench.history.of("fault")))) == (False, [], opened)


def test_a_fault_whose_effect_is_not_seen_has_no_witness(bench: Bench) -> None:
    bench.world.cluster.deaf = True
    assert bench.run().status == "completed"
    assert [e["change"] for e in bench.history.of("fault")] == ["open", "injected", "healed", "closed"]


def test_a_fault_that_cannot_be_healed_ends_with_exit_5_and_stays_open(bench: Bench) -> None:
    bench.world.agent.stuck = True
    outcome = bench.run()
    assert isinstance(outcome.error, NotHealed)
    assert outcome.status == "aborted"
    assert [entry.fault for entry in bench.ledger.open_entries()] == ["pause-broker"]


def test_a_heal_that_came_late_is_no_fault_that_stays(bench: Bench) -> None:
    """Its exit code must not send anybody to heal what is healed, nor stop a sweep for good."""
    bench.world.agent.stuck = True
    bench.at("phase", lambda: setattr(bench.world.agent, "stuck", False), phase="heal")
    outcome = bench.run()
    assert (outcome.status, type(outcome.error), outcome.error and outcome.error.exit_code) == ("aborted", Aborted, 4)
    assert bench.ledger.open_entries() == []


def test_the_next_run_heals_what_an_earlier_one_left(bench: Bench) -> None:
    bench.ledger.open(Entry("old/0", "pause-broker", {}, 0.0))
    bench.world.agent.frozen = {"java"}
    seen: list[bool] = []
    bench.world.provide = lambda: seen.append(bench.world.frozen)
    bench.at("run", lambda: seen.append(bench.world.frozen))
    bench.run()
    assert seen == [False, False], "healed before anything is provided, and before the history begins"
    assert bench.ledger.open_entries() == []


def test_the_next_run_undoes_what_only_the_node_agent_still_knows(bench: Bench) -> None:
    """The ledger is in /var/tmp, where the system deletes old files."""
    bench.world.agent.frozen = {"java"}
    bench.world.agent.held = {"old/0": [{"order": "send_signal", "nodes": [], "program": "java", "number": signal.SIGCONT}]}
    bench.world.reset = silent
    bench.run()
    assert (bench.world.agent.held, bench.world.frozen) == ({}, False)


def test_the_next_run_refuses_to_start_on_a_fault_that_cannot_be_healed(bench: Bench) -> None:
    bench.ledger.open(Entry("old/0", "pause-broker", {}, 0.0))
    bench.world.agent.frozen, bench.world.agent.stuck = {"java"}, True
    with pytest.raises(NotHealed):
        bench.run()
    assert not bench.out.exists()


@pytest.mark.parametrize(
    ("phase", "number"),
    [
        ("prepare", signal.SIGINT),
        ("steady", signal.SIGTERM),
        ("outage", signal.SIGINT),
        ("flood", signal.SIGTERM),
        ("recovery", signal.SIGHUP),
    ],
)
def test_a_signal_in_any_phase_heals_and_ends_with_exit_4(bench: Bench, phase: str, number: signal.Signals) -> None:
    bench.at("phase", lambda: os.kill(os.getpid(), number), phase=phase, state="begin")
    handler = signal.getsignal(number)
    outcome = bench.run()
    assert signal.getsignal(number) is handler
    assert outcome.status == "interrupted"
    assert isinstance(outcome.error, Aborted)
    assert number.name in outcome.reason
    assert not bench.world.frozen
    assert bench.ledger.open_entries() == []
    assert bench.history.events[-1].kind == "end"


def test_ctrl_c_pressed_again_and_again_does_not_cut_the_healing_short(bench: Bench) -> None:
    bench.observers.append(lambda event: os.kill(os.getpid(), signal.SIGINT) if event.kind in {"fault", "phase"} else None)
    bench.at("fault", lambda: os.kill(os.getpid(), signal.SIGINT), change="healed")
    outcome = bench.run()
    assert outcome.status == "interrupted"
    assert bench.history.events[-1].kind == "end"


def test_a_signal_that_someone_swallowed_still_ends_the_run(bench: Bench) -> None:
    class Swallows(FakeWorld):
        def reset(self, pods: int) -> None:
            super().reset(pods)
            with contextlib.suppress(BaseException):
                os.kill(os.getpid(), signal.SIGINT)

    bench.world = Swallows()
    assert bench.run().status == "interrupted"


def test_a_run_outside_the_main_thread_works_without_signals(bench: Bench) -> None:
    outcomes: list[RunOutcome] = []
    thread = threading.Thread(target=lambda: outcomes.append(bench.run(faults=False, flood=0)))
    thread.start()
    thread.join()
    assert outcomes[0].status == "completed"


def test_a_folder_that_is_not_empty_is_refused_and_left_alone(bench: Bench) -> None:
    bench.out.mkdir()
    (bench.out / "precious").write_text("x")
    with pytest.raises(Refused, match="not empty"):
        bench.run()
    assert [file.name for file in bench.out.iterdir()] == ["precious"]
    assert bench.world.provided == 0


def test_a_nearly_full_disk_is_refused_before_anything_is_made(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("lab.runner.folder.FREE_MB_MIN", 10**9)
    with pytest.raises(Refused, match="MB are free"):
        bench.run()
    assert not bench.out.exists()
    assert bench.world.provided == 0


def test_log_lines_that_cannot_be_counted_do_not_undo_the_run(bench: Bench) -> None:
    bench.world.accounting = lambda: 1 / 0
    outcome = bench.run()
    assert (outcome.status, outcome.error) == ("completed", None)
    assert bench.history.events[-1]["reason"] == "log lines were not counted: division by zero"


def test_a_load_that_cannot_be_stopped_does_not_stop_the_healing(bench: Bench) -> None:
    bench.world.generator.stop = lambda: 1 / 0
    outcome = bench.run()
    assert outcome.status == "completed"
    assert bench.ledger.open_entries() == []


def test_a_remedy_goes_through_the_ledger_like_a_fault_and_is_over_when_the_run_is(bench: Bench) -> None:
    going: list[str] = []
    done = {"begin": lambda *_, **__: going.append("it"), "stop": going.clear, "is_under_way": lambda: bool(going), "replaced": lambda: 7}
    bench.world.cluster.redeployment = lambda: SimpleNamespace(**done)
    remedy = RedeployAgents(remedy="redeploy-agents", inject_at_s=0.25, heal_at_s=0.5)
    opened: list[list[str]] = []
    bench.at("fault", lambda: opened.append([entry.fault for entry in bench.ledger.open_entries()]), fault="redeploy-agents", change="open")
    assert bench.run(remedies=[remedy]).status == "completed"
    changes = [event["change"] for event in bench.history.of("fault") if event["fault"] == "redeploy-agents"]
    assert changes == ["open", "injected", "witnessed", "healed", "closed"]
    assert opened == [["redeploy-agents"]]
    assert [event["step"] for event in bench.history.of("step") if event["state"] == "begin"][-2:] == ["redeploy-agents", "remedy-over"]
    assert (going, bench.ledger.open_entries()) == ([], [])


def test_a_recovery_watch_may_end_early_when_asked_to(bench: Bench) -> None:
    outcome = bench.run(recovery_s=120.0, recovery_ends_early=True)
    assert outcome.status == "completed"
    assert bench.history.end_s < 120


def test_nothing_is_injected_when_the_ledger_cannot_be_written(bench: Bench) -> None:
    bench.at("step", lambda: (bench.state / "ledger.jsonl").symlink_to("/dev/full"), step="pause-broker", state="begin")
    outcome = bench.run()
    assert outcome.status == "aborted"
    assert "No space left on device; nothing was injected" in outcome.reason
    assert (bench.world.frozen, list(bench.history.of("fault"))) == (False, [])


def test_a_disk_that_fills_up_in_the_outage_ends_the_run_healed(bench: Bench) -> None:
    history = bench.out / "history.jsonl"
    with contextlib.ExitStack() as full:
        bench.at("fault", lambda: full.enter_context(largest_file(history.stat().st_size + 300)), change="witnessed")
        outcome = bench.run(flood_s=120.0)
    assert outcome.status == "aborted"
    assert outcome.error is not None
    assert outcome.error.tried == "write the history"
    assert not bench.world.frozen
    assert bench.ledger.open_entries() == []


def test_a_run_of_another_machine_on_the_same_engine_is_left_alone(bench: Bench) -> None:
    """Its lock file is over there."""
    agent = bench.world.agent
    agent.claimed_by, agent.frozen = "process 7 on laptop", {"java"}
    bench.ledger.open(Entry("a", "pause-broker", {}, 0))
    with pytest.raises(Refused, match="process 7 on laptop is using it"):
        bench.run()
    assert agent.asked == ["claim"]


def test_a_second_run_at_the_same_time_is_refused_before_it_asks_or_makes_anything(bench: Bench) -> None:
    around = bench.parts["around"] = contextlib.ExitStack()
    around.callback(bench.world.cluster.nodes.claim)
    with run_lock(bench.state / "run.lock", SystemClock()), pytest.raises(Refused, match="use the lab"):
        bench.run()
    assert (bench.out.exists(), bench.world.provided, bench.world.agent.asked) == (False, 0, [])


def test_the_live_view_gets_the_folder_before_anything_happens_in_it(bench: Bench) -> None:
    shown = []
    bench.parts["onlooker"] = SimpleNamespace(opened=lambda folder: shown.append((folder, len(bench.history.events))))
    bench.run()
    assert shown == [(bench.out, 0)]


def test_the_watchdog_hears_of_a_fault_before_it_acts_and_after_it_is_healed(bench: Bench) -> None:
    heard = []
    bench.guard.ledger_changed = lambda: heard.append((len(bench.ledger.open_entries()), bench.world.frozen))
    bench.run()
    assert heard == [(1, False), (0, False)]
