"""Chooses the scenarios in which `lab shipper fix` tests its patch.

These are the scenarios that the user names, or those of the earlier test given with `--from`. The
lab adds some in which a patch against lost lines could do harm, such as retrying without end.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.core.errors import Refused
from lab.deployments.deployment import Deployment
from lab.shippers.fixes.edits import Fix
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection
from lab.shippers.proof.judge import REJECTED_FIELD_SCENARIO
from lab.shippers.proof.request import FixRequest
from lab.shippers.results import NOT_RUN_ROUND, Plan
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.table import BUSY_NODE, HARM_SCENARIOS, SCENARIOS, find_scenarios
from lab.shippers.scorecard.stored import judge_folder

_ADVICE = "give the same input as then, or leave --from out"


@dataclass(frozen=True, slots=True)
class EarlierTest:
    """Holds what a fix takes from the test of `--from`.

    Args:
        shipper_name: the deployment's name in that test.
        request: the user's request. If that selects no scenarios, it has those of the test.
        scenarios_to_fix: the scenarios that may still need a fix.
    """

    shipper_name: str
    request: ShipperRequest
    scenarios_to_fix: set[str]


def read_earlier_test(folder: Path, request: ShipperRequest, original: Deployment) -> EarlierTest:
    """Read the test of `--from`. An incomplete one, or one of other files, raises `Refused`."""
    earlier = judge_folder(folder)
    plan = earlier.test.plan
    names = [shipper.name for shipper in plan.shippers if shipper.digest == original.digest]
    if not names:
        raise Refused(f"reuse {folder}", "that test had other files or options", _ADVICE)
    if earlier.scorecard.reasons:
        raise Refused(f"reuse {folder}", "that test is incomplete", _ADVICE)

    shipper = earlier.scorecard.shipper(names[0])
    verdicts = shipper.scenarios
    not_passed = [verdict for verdict in verdicts if verdict.outcome in ("failed", "unknown")]
    unsettled = {verdict.base_scenario for verdict in not_passed}
    settled = {verdict.base_scenario for verdict in verdicts} - unsettled
    to_fix = {scenario.name for scenario in SCENARIOS} - settled

    # The user's own selection may have scenarios that the earlier test did not run.
    if request.scenarios or request.quick or request.thorough:
        return EarlierTest(shipper.name, request, to_fix)

    # Otherwise that test is repeated. If it has passed, nothing needs a fix.
    return EarlierTest(shipper.name, _repeat_of(plan, request), to_fix if unsettled else set())


def _repeat_of(plan: Plan, request: ShipperRequest) -> ShipperRequest:
    """Return the request with the built-in scenarios that an earlier test has run.

    A history does not store a scenario's file, and the busy node has a test of its own.
    """
    repeatable = {scenario.name for scenario in SCENARIOS if scenario != BUSY_NODE}
    ran = [scenario.base_name for scenario in plan.scenarios if scenario.round != NOT_RUN_ROUND]
    scenarios = [name for name in dict.fromkeys(ran) if name in repeatable]
    accepted = [name for name in plan.accepted if name in repeatable]
    return replace(request, scenarios=scenarios, accept=request.accept or accepted)


def with_harm_scenarios(
    chosen: ScenarioSelection, request: FixRequest, original: Deployment, fixes: Sequence[Fix]
) -> ScenarioSelection:
    """Return the chosen scenarios together with those in which a patch can do harm."""
    only_compared = _comparison_scenarios(chosen, original, fixes)

    # Unless the user has named the busy node, it is left to the last test.
    scenarios = list(chosen.scenarios)
    if BUSY_NODE not in chosen.named:
        scenarios = [scenario for scenario in scenarios if scenario != BUSY_NODE]
    added = [*find_scenarios(HARM_SCENARIOS), *only_compared]
    scenarios += [scenario for scenario in added if scenario not in scenarios]

    accepted = list(chosen.accepted)
    if "block-outputs" in request.choices():  # The user accepts that a dead output blocks others.
        accepted += find_scenarios(["dead-output"])
    return replace(chosen, scenarios=scenarios, accepted=[*accepted, *only_compared])


def _comparison_scenarios(
    chosen: ScenarioSelection, original: Deployment, fixes: Sequence[Fix]
) -> list[Scenario]:
    """Return the scenarios in which any version loses lines, but a patch must not lose more."""
    # Endless retries can make the loss larger if the server rejects lines for good.
    if not any(fix.name == "endless-retries" and fix.edits for fix in fixes):
        return []
    (scenario,) = find_scenarios([REJECTED_FIELD_SCENARIO])
    return [scenario] if scenario not in chosen.scenarios and scenario.applies_to(original) else []
