"""An experiment that a release stored simulates as it did then, so its studies may continue."""

import hashlib
import json

import pytest

from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.experiments.load import load_experiment
from lab.sim.chain.world import simulate
from lab.sim.fit.store import builtin_calibration_path, load_calibration
from lab.studies.input_changes import changed_inputs
from lab.studies.inputs import SIMULATOR_CODE

pytestmark = pytest.mark.slow

DIGESTS = {
    ("sweep-plan-format-3.json", "unchanged"): "b24471b97a19480a",
    ("sweep-plan-format-3.json", "churn"): "92045d83ed81627f",
    ("sweep-plan-service-per-pod.json", "unchanged"): "75b735b21065dae4",
}
"""The releases that stored these plans, 77e6a021 and 35c9f2e0, gave these digests."""


def digest_of_run(plan: str, arm: str) -> str:
    """Leave out the opening event, which lists the fields that were added since."""
    stored = json.loads((project() / "tests/data/golden" / plan).read_text(encoding="utf-8"))[
        "experiments"
    ][arm]
    experiment = Experiment.model_validate_json(json.dumps(stored))
    outcome = simulate(experiment, load_calibration(builtin_calibration_path(experiment)).costs())
    events = [(event.at_s, event.kind, dict(event.fields)) for event in outcome.events[1:]]
    # These releases let a request succeed although the balancer had no backend.
    requests = [
        row.replace("10000.00,503,no backend", "10000.00,0,timed out").replace(
            "503,no backend", "200,"
        )
        for row in outcome.requests
    ]
    return hashlib.sha256(json.dumps([events, requests]).encode()).hexdigest()[:16]


@pytest.mark.parametrize(("plan", "arm"), DIGESTS)
def test_a_released_experiment_has_the_same_history(plan: str, arm: str) -> None:
    assert digest_of_run(plan, arm) == DIGESTS[plan, arm], (
        "if the change is intended, remove the release from lab/studies/input_changes.py"
    )


@pytest.mark.parametrize(
    ("series", "changed"), [("lease_gap_s", []), ("requests_failed_ratio", [SIMULATOR_CODE])]
)
def test_a_released_study_continues_unless_its_verdicts_depend_on_users_requests(
    series: str, changed: list[str]
) -> None:
    experiment = load_experiment("cascade", [f"limits=[{{name: a, series: {series}, max: 0.5}}]"])
    assert (
        changed_inputs(
            {SIMULATOR_CODE: "aeca13d6bc6835af"}, {SIMULATOR_CODE: "today"}, [experiment]
        )
        == changed
    )


def test_a_study_of_the_last_release_continues_with_a_limit_on_users_requests() -> None:
    experiment = load_experiment(
        "cascade", ["limits=[{name: a, series: requests_failed_ratio, max: 0.5}]"]
    )
    assert (
        changed_inputs(
            {SIMULATOR_CODE: "1b88ee0eff808eff"}, {SIMULATOR_CODE: "today"}, [experiment]
        )
        == []
    )
    assert changed_inputs({SIMULATOR_CODE: "another"}, {SIMULATOR_CODE: "today"}, [experiment]) == [
        SIMULATOR_CODE
    ]
