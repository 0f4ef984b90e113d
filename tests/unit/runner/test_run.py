"""Tests whole runs with a fake cluster, real threads, and phases that last a fraction of a second."""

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
from lab.core.ledger import Ledger, LedgerEntry
from lab.core.protocols import Reading
from lab.faults.kill_agents import KillAgents
from lab.history.history import History
from lab.probes.polling import SimpleProbe
from lab.report.folder import read_and_judge
from lab.runner.life_cycle import RunOutcome
from lab.runner.lock import run_lock
from tests.support.fakes import (
    FakeSizing,
    FakeWorld,
    largest_file,
    silent,
)
from tests.unit.runner.run_harness import Harness, press_ctrl_c


@pytest.fixture(scope="module")
def done(tmp_path_factory: pytest.TempPathFactory) -> Harness:
    """Return the harness after a successful run."""
    harness = Harness(tmp_path_factory.mktemp("done"))
    outcome = harness.run()
    assert (outcome.status, outcome.error, outcome.reason) == ("completed", None, "")
    return harness


def test_a_correction_in_the_warm_up_reaches_the_timeline_the_header_and_the_experiments_file(
    harness: Harness,
) -> None:
    harness.world.sizing = FakeSizing(experiment().model_copy(update={"faults": []}))
    assert harness.run().error is None
    assert harness.history.first_event("fault") is None
    first, *rest = harness.history.events
    growing = History([first])
    assert growing.header["experiment"]["faults"]
    growing.extend(rest)
    assert (
        growing.header["experiment"]["faults"]
        == json.loads((harness.out / "experiment.json").read_text())["faults"]
        == []
    )


def test_a_run_goes_through_its_phases_in_order_and_leaves_nothing_open(done: Harness) -> None:
    phases = [(e["phase"], e["state"]) for e in done.history.events_of("phase")]
    names = ["prepare", "steady", "outage", "flood", "recovery", "heal"]
    assert phases == [(name, state) for name in names for state in ("begin", "end")]
    assert not done.world.frozen
    assert done.ledger.open_entries() == []


def test_the_history_starts_with_metadata_and_ends_with_overhead_accounting_and_status(
    done: Harness,
) -> None:
    events = done.history.events
    assert events[0].kind == "run"
    assert events[0]["experiment"]["name"] == "short"
    assert events[0]["host"] == {"cores": 2}
    assert [e.kind for e in events[-3:]] == ["lab", "accounting", "end"]
    assert events[-3]["samples"] > 0
    assert json.loads((done.out / "experiment.json").read_text())["name"] == "short"


def test_a_fault_goes_through_open_injected_witnessed_healed_closed(done: Harness) -> None:
    assert [e["change"] for e in done.history.events_of("fault")] == [
        "open",
        "injected",
        "witnessed",
        "healed",
        "closed",
    ]


def test_every_event_but_the_first_leads_back_to_the_first(done: Harness) -> None:
    events = done.history.events
    for event in events[1:]:
        assert event.cause is not None, event
        assert event.cause < event.seq


def test_injection_and_healing_name_their_timeline_steps_as_causes(done: Harness) -> None:
    events = done.history.events
    opened = done.history.first_event("fault", change="open")
    healed = done.history.first_event("fault", change="healed")
    assert events[opened.cause or 0]["step"] == "pause-broker"
    assert events[healed.cause or 0]["step"] == "release"


def test_the_load_is_steady_then_flood_then_steady_then_stopped(done: Harness) -> None:
    assert done.world.generator.profile is None
    assert [(e["change"], e["profile"]) for e in done.history.events_of("locust")] == [
        (change, profile)
        for profile in ("steady", "flood", "steady")
        for change in ("start", "stop")
    ]


def test_a_steady_state_that_does_not_hold_aborts_before_anything_is_injected(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.runner.phases.SETTLE_TIMEOUT_S", 0.1)
    harness.world.pods_missing = 1
    outcome = harness.run()
    assert outcome.status == "aborted"
    assert isinstance(outcome.error, Aborted)
    assert "pods_running[lab] was" in outcome.reason
    assert list(harness.history.events_of("fault")) == []


def test_a_run_without_its_blocking_queries_stops_before_the_fault(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.runner.phases.SETTLE_TIMEOUT_S", 0.1)
    outcome = harness.run(workload=experiment().workload.model_copy(update={"watches": 100}))
    assert "blocking queries" in outcome.reason
    assert list(harness.history.events_of("fault")) == []


@pytest.mark.parametrize(
    ("phase", "damage", "reason", "opened"),
    [
        (
            "prepare",
            lambda harness: setattr(harness.world, "reset", silent),
            "could not ask a silent service: timed out",
            False,
        ),
        (
            "outage",
            lambda harness: setattr(harness.watchdog, "ensure_ready", silent),
            "timed out",
            False,
        ),
        (
            "outage",
            lambda harness: setattr(harness.world.agent, "immune", True),
            "applied but is not active",
            True,
        ),
        (
            "outage",
            lambda harness: setattr(harness.world.cluster, "broker_answers", lambda _: 1 / 0),
            "ZeroDivisionError",
            True,
        ),
        (
            "outage",
            lambda harness: setattr(harness.world.generator, "died", "exit code 1"),
            "exit code 1",
            True,
        ),
    ],
    ids=["no cluster", "no watchdog", "fault without effect", "bug", "load died"],
)
def test_a_failure_aborts_the_run_with_its_reason_and_all_is_healed(
    harness: Harness, phase: str, damage: Any, reason: str, opened: bool
) -> None:
    harness.at("phase", lambda: damage(harness), phase=phase, state="begin")
    assert harness.run(recovery_s=120.0).status == "aborted"
    assert reason in harness.history.events[-1]["reason"]
    assert (
        harness.world.frozen,
        harness.ledger.open_entries(),
        bool(list(harness.history.events_of("fault"))),
    ) == (False, [], opened)


def test_a_fault_without_a_visible_effect_is_not_recorded_as_witnessed(harness: Harness) -> None:
    harness.world.cluster.deaf = True
    assert harness.run().status == "completed"
    assert [e["change"] for e in harness.history.events_of("fault")] == [
        "open",
        "injected",
        "healed",
        "closed",
    ]


def test_a_fault_that_cannot_be_healed_ends_with_exit_5_and_stays_open(harness: Harness) -> None:
    harness.world.agent.stuck = True
    outcome = harness.run()
    assert isinstance(outcome.error, NotHealed)
    assert outcome.status == "aborted"
    assert [entry.fault for entry in harness.ledger.open_entries()] == ["pause-broker"]


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_the_error_of_a_failed_heal_does_not_also_say_that_it_succeeded(harness, is_interrupted):
    harness.world.agent.stuck = True
    if is_interrupted:
        harness.at("fault", press_ctrl_c, change="witnessed")

    outcome = harness.run()

    assert isinstance(outcome.error, NotHealed)
    assert ("SIGINT" if is_interrupted else "on time") in outcome.reason
    assert "all faults are healed" not in outcome.reason
    assert "healed late" not in outcome.reason


def test_a_late_heal_aborts_with_exit_4_instead_of_5(harness: Harness) -> None:
    """Exit code 5 would tell the user to heal a healed fault, and would stop a sweep."""
    harness.world.agent.stuck = True
    harness.at("phase", lambda: setattr(harness.world.agent, "stuck", False), phase="heal")
    outcome = harness.run()
    assert (outcome.status, type(outcome.error), outcome.error and outcome.error.exit_code) == (
        "aborted",
        Aborted,
        4,
    )
    assert harness.ledger.open_entries() == []


def test_the_next_run_heals_what_an_earlier_one_left(harness: Harness) -> None:
    harness.ledger.open(LedgerEntry("old/0", "pause-broker", {}, 0.0))
    harness.world.agent.frozen = {"java"}
    seen: list[bool] = []
    harness.world.prepare_machine = lambda: seen.append(harness.world.frozen)
    harness.at("run", lambda: seen.append(harness.world.frozen))
    harness.run()
    assert seen == [False, False], (
        "healed before anything is provided, and before the history begins"
    )
    assert harness.ledger.open_entries() == []


def test_the_next_run_undoes_what_only_the_node_agent_still_knows(harness: Harness) -> None:
    """The ledger is in /var/tmp, where the system deletes old files."""
    harness.world.agent.frozen = {"java"}
    harness.world.agent.held = {
        "old/0": [
            {"order": "send_signal", "nodes": [], "program": "java", "number": signal.SIGCONT}
        ]
    }
    harness.world.reset = silent
    harness.run()
    assert (harness.world.agent.held, harness.world.frozen) == ({}, False)


def test_the_next_run_refuses_to_start_on_a_fault_that_cannot_be_healed(harness: Harness) -> None:
    harness.ledger.open(LedgerEntry("old/0", "pause-broker", {}, 0.0))
    harness.world.agent.frozen, harness.world.agent.stuck = {"java"}, True
    with pytest.raises(NotHealed):
        harness.run()
    assert not harness.out.exists()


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
def test_a_signal_in_any_phase_heals_and_ends_with_exit_4(
    harness: Harness, phase: str, number: signal.Signals
) -> None:
    harness.at("phase", lambda: os.kill(os.getpid(), number), phase=phase, state="begin")
    handler = signal.getsignal(number)
    outcome = harness.run()
    assert signal.getsignal(number) is handler
    assert outcome.status == "interrupted"
    assert isinstance(outcome.error, Aborted)
    assert number.name in outcome.reason
    assert not harness.world.frozen
    assert harness.ledger.open_entries() == []
    assert harness.history.events[-1].kind == "end"


@pytest.mark.parametrize(
    "way_out", [SystemExit(3), pytest.fail.Exception("Timeout"), KeyboardInterrupt()], ids=repr
)
@pytest.mark.parametrize("where", ["outage", "healing", "counting"])
def test_any_other_way_out_heals_ends_the_history_and_is_raised_again(
    harness: Harness, way_out: BaseException, where: str
) -> None:
    def leave_once(owner: Any, name: str) -> None:
        def leave(*_: Any, **__: Any) -> None:
            delattr(owner, name)
            raise way_out

        setattr(owner, name, leave)

    owner, name = {
        "outage": (harness.world.generator, "problem"),
        "healing": (harness.world.agent, "send_signal"),
        "counting": (harness.world, "count_log_lines"),
    }[where]
    harness.at("fault", lambda: leave_once(owner, name), change="witnessed")
    if where == "healing":
        harness.at(
            "fault",
            lambda: setattr(harness.world.generator, "died", "exit code 1"),
            change="witnessed",
        )
    with pytest.raises(type(way_out)) as raised:
        harness.run()
    assert raised.value is way_out
    assert (
        harness.world.frozen,
        harness.ledger.open_entries(),
        harness.world.generator.profile,
    ) == (False, [], None)
    assert not [thread for thread in threading.enumerate() if thread.name == "probe-steady"]
    end = harness.history.events[-1]
    assert (end.kind, end["status"]) == ("end", "aborted" if where == "healing" else "interrupted")


def test_ctrl_c_pressed_again_and_again_does_not_cut_the_healing_short(harness: Harness) -> None:
    harness.observers.append(
        lambda event: (
            os.kill(os.getpid(), signal.SIGINT) if event.kind in {"fault", "phase"} else None
        )
    )
    harness.at("fault", lambda: os.kill(os.getpid(), signal.SIGINT), change="healed")
    outcome = harness.run()
    assert outcome.status == "interrupted"
    assert harness.history.events[-1].kind == "end"


def test_a_swallowed_interrupt_still_ends_the_run(harness: Harness) -> None:
    class Swallows(FakeWorld):
        def reset(self, pods: int) -> None:
            super().reset(pods)
            with contextlib.suppress(BaseException):
                os.kill(os.getpid(), signal.SIGINT)

    harness.world = Swallows()
    assert harness.run().status == "interrupted"


def test_a_run_outside_the_main_thread_works_without_signals(harness: Harness) -> None:
    outcomes: list[RunOutcome] = []
    thread = threading.Thread(target=lambda: outcomes.append(harness.run(faults=False, flood=0)))
    thread.start()
    thread.join()
    assert outcomes[0].status == "completed"


def test_a_folder_that_is_not_empty_is_refused_and_left_alone(harness: Harness) -> None:
    harness.out.mkdir()
    (harness.out / "precious").write_text("x")
    with pytest.raises(Refused, match="not empty"):
        harness.run()
    assert [file.name for file in harness.out.iterdir()] == ["precious"]
    assert harness.world.provided == 0


def test_a_nearly_full_disk_is_refused_before_anything_is_made(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.runner.folder.FREE_MB_MIN", 10**9)
    with pytest.raises(Refused, match="MB are free"):
        harness.run()
    assert not harness.out.exists()
    assert harness.world.provided == 0


def test_a_failure_to_count_log_lines_does_not_fail_the_run(harness: Harness) -> None:
    harness.world.count_log_lines = lambda: 1 / 0
    outcome = harness.run()
    assert (outcome.status, outcome.error) == ("completed", None)
    assert harness.history.events[-1]["reason"] == "log lines were not counted: division by zero"


def test_a_failure_to_save_the_logs_does_not_fail_the_run(harness: Harness) -> None:
    harness.world.save_logs = lambda *_: 1 / 0
    outcome = harness.run()
    assert (outcome.status, outcome.reason, outcome.error) == ("completed", "", None)
    assert "division by zero" in harness.history.first_event("log_file")["problem"]


def test_a_load_that_cannot_be_stopped_does_not_stop_the_healing(harness: Harness) -> None:
    harness.world.generator.stop = lambda: 1 / 0
    outcome = harness.run()
    assert outcome.status == "completed"
    assert harness.ledger.open_entries() == []


@pytest.mark.slow
def test_the_recovery_phase_can_end_early(harness: Harness) -> None:
    """Links 4 to 6 need samples, because a link that has none for some seconds rules out a recovery."""
    own = harness.world.probes
    readings = [
        Reading(series, "lab", 0)
        for series in ("evictions_total", "members_alive", "agent_read_ms")
    ]
    harness.world.probes = lambda: [*own(), SimpleProbe("links", 0.1, 60.0, lambda: readings)]
    outcome = harness.run(recovery_s=120.0, recovery_ends_early=True, recovery_stable_s=0.5)
    assert outcome.status == "completed"
    assert read_and_judge(harness.out)[1].recovery.status == "recovered"
    assert harness.history.end_s < 120


def test_nothing_is_injected_when_the_ledger_cannot_be_written(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    append_to_full_disk = Ledger(
        Path("/dev/full")
    )._append_line  # Only writes may go there, because reading that device never ends.
    harness.at(
        "step",
        lambda: monkeypatch.setattr(Ledger, "_append_line", staticmethod(append_to_full_disk)),
        step="pause-broker",
        state="begin",
    )
    outcome = harness.run()
    assert outcome.status == "aborted"
    assert "No space left on device; nothing was injected" in outcome.reason
    assert (harness.world.frozen, list(harness.history.events_of("fault"))) == (False, [])


def test_a_disk_that_fills_up_in_the_outage_ends_the_run_healed(harness: Harness) -> None:
    history = harness.out / "history.jsonl"
    with contextlib.ExitStack() as full:
        harness.at(
            "fault",
            lambda: full.enter_context(largest_file(history.stat().st_size + 300)),
            change="witnessed",
        )
        outcome = harness.run(flood_s=120.0)
    assert outcome.status == "aborted"
    assert outcome.error is not None
    assert outcome.error.tried == "write the history"
    assert not harness.world.frozen
    assert harness.ledger.open_entries() == []


def test_a_run_of_another_machine_on_the_same_engine_is_left_alone(harness: Harness) -> None:
    """The other run's lock file is on the other machine, so only the agent's claim protects it."""
    agent = harness.world.agent
    agent.claimed_by, agent.frozen = "process 7 on laptop", {"java"}
    harness.ledger.open(LedgerEntry("a", "pause-broker", {}, 0))
    with pytest.raises(Refused, match="process 7 on laptop is using it"):
        harness.run()
    assert agent.asked == ["claim"]


def test_a_concurrent_run_is_refused_without_side_effects(harness: Harness) -> None:
    with (
        run_lock(harness.state / "run.lock", SystemClock()),
        pytest.raises(Refused, match="use the lab"),
    ):
        harness.run()
    assert (harness.out.exists(), harness.world.provided, harness.world.agent.asked) == (
        False,
        0,
        [],
    )


def test_the_live_view_gets_the_folder_before_anything_happens_in_it(harness: Harness) -> None:
    shown = []
    harness.parts["view"] = SimpleNamespace(
        follow_run=lambda folder: shown.append((folder, len(harness.history.events)))
    )
    harness.run()
    assert shown == [(harness.out, 0)]


def test_the_watchdog_is_notified_before_injection_and_after_healing(harness: Harness) -> None:
    heard = []
    harness.watchdog.ledger_changed = lambda: heard.append(
        (len(harness.ledger.open_entries()), harness.world.frozen)
    )
    harness.run()
    assert heard == [(1, False), (0, False)]


def test_no_fault_is_injected_if_the_setup_changed_in_the_steady_phase(harness: Harness) -> None:
    harness.world.sizing = FakeSizing(experiment(), changed_setup="worker2 is not pinned")
    outcome = harness.run()
    assert (outcome.status, "worker2 is not pinned" in outcome.reason) == ("aborted", True)
    assert harness.history.first_event("fault") is None


def test_waiting_for_the_effect_of_one_fault_delays_no_other(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first effect shows only once the second fault is injected, so a runner that waits for it never sees it."""
    monkeypatch.setattr("lab.runner.injection.EFFECT_CHECK_WAIT_S", 30)
    second_is_injected = threading.Event()
    harness.at("fault", second_is_injected.set, fault="kill-agents", change="injected")
    harness.world.cluster.broker_answers = lambda _: not second_is_injected.wait(20)
    (first,) = experiment().faults
    second = KillAgents(
        fault="kill-agents", inject_at_s=first.heal_at_s / 2, heal_at_s=first.heal_at_s
    )
    harness.world.sizing = FakeSizing(experiment().model_copy(update={"faults": [first, second]}))
    assert harness.run().error is None
    paused, killed = harness.history.faults
    assert killed.injected_s <= paused.changes["witnessed"] <= paused.healed_s


def test_the_history_says_which_probes_ran_and_what_a_fault_does(done: Harness) -> None:
    opened = done.history.first_event("fault", change="open")
    assert (opened["effects"], opened["nodes"], opened["number"]) == (["kafka-away"], [], 0)
    assert done.history.probes == {"steady"}


def test_a_run_whose_caps_another_process_has_removed_is_aborted(harness: Harness) -> None:
    harness.world.sizing = FakeSizing(experiment())
    harness.at(
        "fault", lambda: setattr(harness.world.sizing, "has_lost_caps", True), change="injected"
    )
    outcome = harness.run()
    assert outcome.status == "aborted"
    assert "CPU caps" in outcome.reason


def test_a_run_whose_fault_another_process_has_healed_is_aborted(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.runner.phases.CAPS_POLL_S", 0)
    harness.at("fault", lambda: harness.ledger.close("run/0"), change="injected")
    (fault,) = experiment().faults
    longer = {"faults": [fault.model_copy(update={"heal_at_s": 30})], "outage_s": 30}
    harness.world.sizing = FakeSizing(experiment().model_copy(update=longer))
    outcome = harness.run()
    assert (
        outcome.reason
        == "could not keep pause-broker in place: another process healed it before its time"
    )


@pytest.mark.parametrize(
    ("later", "kind"),
    [(RuntimeError("no ledger"), Aborted), (NotHealed("heal cpu-limits", "no ledger"), NotHealed)],
)
def test_an_error_in_the_clean_up_does_not_hide_that_of_the_run(
    harness: Harness, monkeypatch: pytest.MonkeyPatch, later, kind
) -> None:
    def fail(*_):
        raise later

    monkeypatch.setattr("lab.runner.cpu_limits.remove", fail)
    harness.world.sizing = FakeSizing(experiment(), changed_setup="a cap is wrong")
    outcome = harness.run()
    assert type(outcome.error) is kind
    for text in (str(outcome.error), harness.history.last_event("end")["reason"]):
        assert "a cap is wrong" in text
        assert "no ledger" in text
