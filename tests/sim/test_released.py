"""An experiment that the release 77e6a021 stored simulates as it did then, so its studies may continue."""

import hashlib
import json

import pytest

from lab.core.paths import project
from lab.experiments.experiment import Experiment
from lab.sim.chain.world import simulate
from lab.sim.fit.store import BUILTIN_CALIBRATION, load_calibration

pytestmark = pytest.mark.slow

DIGESTS = {"unchanged": "b24471b97a19480a", "churn": "92045d83ed81627f"}
"""The code of that release gave these digests."""


def digest_of_run(arm: str) -> str:
    """Leave out the opening event, which lists the fields that were added since."""
    stored = json.loads((project() / "tests/golden/sweep-plan-format-3.json").read_text(encoding="utf-8"))["experiments"][arm]
    outcome = simulate(Experiment.model_validate_json(json.dumps(stored)), load_calibration(BUILTIN_CALIBRATION).costs())
    events = [(event.at_s, event.kind, dict(event.fields)) for event in outcome.events[1:]]
    return hashlib.sha256(json.dumps([events, outcome.requests]).encode()).hexdigest()[:16]


@pytest.mark.parametrize("arm", DIGESTS)
def test_a_released_experiment_has_the_same_history(arm: str) -> None:
    assert digest_of_run(arm) == DIGESTS[arm], "if the change is intended, remove the release from EQUIVALENT_INPUTS"
