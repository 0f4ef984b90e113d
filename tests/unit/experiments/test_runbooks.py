"""Tests runbook files, their place in an experiment, and the plan of their comparison."""

import numpy as np
import pytest

from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.experiments.runbook_files import RUNBOOKS, load_runbook, runbook_names, runbook_override
from lab.studies.runbooks import arms_and_stored_runs
from lab.studies.sweep.plan import parse_variants


def load_text(tmp_path, text):
    (tmp_path / "mine.yaml").write_text(text, encoding="utf-8", newline="")
    return load_runbook(str(tmp_path / "mine.yaml"))


@pytest.mark.parametrize("name", runbook_names())
def test_every_built_in_runbook_fits_the_rehearsal(name):
    assert load_experiment(
        "rehearsal", [runbook_override(load_runbook(name))]
    ).runbook == load_runbook(name)


def test_the_rehearsal_causes_the_same_incident_as_the_cascade():
    own = {"name", "title", "recovery_s", "recovery_ends_early", "recovery_stable_s", "expected"}
    assert load_experiment("rehearsal").model_dump(exclude=own) == load_experiment(
        "cascade", ["workload.watches=2000"]
    ).model_dump(exclude=own)


def test_units_letter_case_and_windows_files_are_understood(tmp_path):
    text = "\ufeffrunbook:\r\n- action: Shed-Queries\r\n  after_link: '4'\r\n  wait_s: 1m30s\r\n  for_s: null\r\n"
    first, second = load_text(tmp_path, text + "- action: scale-app\r\n  for_s: 2m")
    assert (first.action, first.after_link, first.wait_s, first.for_s, second.for_s) == (
        "shed-queries",
        4,
        90,
        None,
        120,
    )
    assert load_experiment("rehearsal", [runbook_override([first])]).runbook == [first]


@pytest.mark.parametrize(
    ("steps", "message"),
    [
        ("{action: reboot}", "line 2: runbook.0.action is reboot; allowed: add-app-cpu"),
        ("{wait_s: 1}", "runbook.0.action: the field is missing"),
        (
            "{action: add-app-cpu, factor: 0.5}",
            "runbook.0.factor is 0.5; allowed: a number, 1.01 to 20",
        ),
        ("{action: add-app-cpu, after_link: 44}", r"after_link \(44\) must be one of 0, 1"),
        ("{action: add-app-cpu, after_action: scale-app}", "must be the action of an earlier step"),
        (
            "{action: add-app-cpu}, {action: scale-app, after_end_of: add-app-cpu}",
            "otherwise never ends",
        ),
        ("{action: add-app-cpu}, {action: add-app-cpu}", "still in place"),
        (
            "{action: add-app-cpu}, {action: scale-app, after_link: 0, after_action: add-app-cpu}",
            "a step has one trigger",
        ),
        ("", "with a list of steps"),
    ],
)
def test_a_wrong_step_is_explained(tmp_path, steps, message):
    with pytest.raises(Refused, match=message):
        load_text(tmp_path, f"# mine\nrunbook: [{steps}]")


def test_parser_never_crashes_on_random_input(tmp_path):
    chance, words = np.random.default_rng(1), RUNBOOKS["restart-slowly"].read_text().split(" ")
    refused = 0
    for _ in range(100):
        changed = list(words)
        changed[chance.integers(20, len(words))] = chance.choice(
            ["[]", "{}", "null\n", "-1\n", "-", "action:", "[[1]]\n", "{a: b}\n"]
        )
        try:
            load_text(tmp_path, " ".join(changed))
        except Refused:
            refused += 1
    assert refused > 20


def test_an_action_is_refused_where_it_cannot_work():
    steps = runbook_override(load_runbook("add-app-cpu"))
    with pytest.raises(Refused, match=r"needs shape\.capped"):
        load_experiment("cascade", [steps, "shape.capped=false"])
    with pytest.raises(Refused, match="simulate the action add-app-cpu"):
        refuse_unsupported(load_experiment("cascade", [steps]), "sim")
    with pytest.raises(Refused, match="runbook: actions change the nodes"):
        refuse_unsupported(load_experiment("cascade", [steps]), "kind", existing_cluster=True)


def test_the_control_does_nothing_at_the_time_of_the_first_action(tmp_path):
    load_text(tmp_path, "runbook: [{action: scale-app, after_link: 3, wait_s: 5}]")
    arms, _ = arms_and_stored_runs([str(tmp_path / "mine.yaml"), "add-app-cpu"])
    firsts = {
        variant.title: load_experiment("rehearsal", variant.settings).runbook[0]
        for variant in parse_variants((), arms)
    }
    assert {name: (step.action, step.after_link, step.wait_s) for name, step in firsts.items()} == {
        "do-nothing": ("do-nothing", 3, 5),
        "mine": ("scale-app", 3, 5),
        "add-app-cpu": ("add-app-cpu", 4, 60),
    }
