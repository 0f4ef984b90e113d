"""Tests the times of a run's steps, and the sequence of simultaneous steps."""

from short import experiment

from lab.experiments.load import load_experiment
from lab.runner.timeline import timeline, timeline_end_s


def test_the_log_burst_starts_when_the_broker_is_back() -> None:
    assert [
        (step.at_s, step.kind, step.name) for step in timeline(load_experiment("log-burst"))
    ] == [
        (0, "begin-phase", "outage"),
        (0, "inject", "pause-broker"),
        (40, "heal", "release"),
        (40, "begin-phase", "flood"),
        (40, "start-burst", "flood"),
        (60, "begin-phase", "recovery"),
        (60, "end-burst", "flood"),
    ]


def test_the_backlog_is_written_within_the_pause_and_counted_before_the_return() -> None:
    assert [(step.at_s, step.name) for step in timeline(load_experiment("cascade"))][:7] == [
        (0, "outage"),
        (0, "pause"),
        (0, "pause-broker"),
        (0, "write"),
        (42, "rest"),
        (60, "end"),
        (60, "release"),
    ]


def test_baseline_passes_through_the_same_phases_and_does_nothing() -> None:
    baseline, cascade = load_experiment("baseline"), load_experiment("cascade")
    phases = [(step.at_s, step.name) for step in timeline(cascade) if step.kind == "begin-phase"]
    assert [(step.at_s, step.kind, step.name) for step in timeline(baseline)] == [
        (at_s, "begin-phase", name) for at_s, name in phases
    ]
    assert timeline_end_s(baseline) == timeline_end_s(cascade)


def test_empty_phases_are_skipped_except_recovery() -> None:
    assert [step.name for step in timeline(experiment(faults=False, flood=0))] == ["recovery"]


def test_a_fault_that_ends_as_another_begins_is_healed_first() -> None:
    experiment = load_experiment("partition")
    acts = [
        (step.at_s, step.kind, step.fault_index)
        for step in timeline(experiment)
        if step.fault_index is not None
    ]
    assert acts == [
        (0, "inject", 0),
        (8, "heal", 0),
        (20, "inject", 1),
        (60, "heal", 1),
        (60, "inject", 2),
        (90, "heal", 2),
    ]
