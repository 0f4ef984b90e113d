"""Tests what becomes of the former field `remedies` in a file, and in a stored experiment."""

import json

import pytest

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.load import ExperimentSource, load_experiment

BASE = "name: mine\ntitle: Mine\nhypothesis: It holds.\nexpected: {verdict: held}\n"


def load(lines: str) -> Experiment:
    return load_experiment(ExperimentSource("mine", BASE + lines))


def refusal(remedies: str) -> str:
    with pytest.raises(Refused) as caught:
        load(f"remedies: {remedies}")
    return caught.value.cause


def test_a_file_is_refused_with_lines_that_do_the_same() -> None:
    late = "{remedy: redeploy-agents, inject_at_s: 2m, heal_at_s: 150, verify: No, mark: b}"
    early = "{remedy: redeploy-agents, inject_at_s: 30, key: unchanged, share_at_once: 50 %}"
    problem, lines = refusal(f"[{late}, {early}]").split("\n", 1)

    assert problem.startswith("line 5: remedies is replaced by runbook")
    steps = load(lines).runbook
    assert [(s.wait_s, s.for_s, s.key, s.verify, s.share_at_once) for s in steps] == [
        (30, 15, "unchanged", True, 0.5),
        (90, None, "new", False, 0.25),
    ]


@pytest.mark.parametrize("remedies", ["yes", "[a]", "{a: b}", "[{inject_at_s: soon}]"])
def test_an_invalid_remedy_gets_the_same_refusal(remedies: str) -> None:
    assert "action: new-gossip-key" in refusal(remedies)


def test_the_empty_list_of_a_stored_experiment_can_run_again() -> None:
    assert load("remedies: []") == load("")


def test_a_stored_experiment_gets_the_steps() -> None:
    cure = load_experiment("gossip-cure")
    remedy = {"remedy": "redeploy-agents", "inject_at_s": 60, "heal_at_s": 225}
    stored = cure.model_dump(mode="json") | {
        "runbook": [],
        "remedies": [remedy | {"share_at_once": 0.5}],
    }
    assert Experiment.model_validate_json(json.dumps(stored)) == cure
