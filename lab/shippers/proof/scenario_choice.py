"""Chooses the scenarios in which `lab shipper fix` tests its patch.

These are the scenarios that the user names, or those of the earlier test given with `--from`. The
lab adds some in which a patch against lost lines could do harm, such as retrying without end.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.core.errors import Refused
from lab.logs.deployment import Deployment
from lab.shippers.fixes.edits import Fix
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection
from lab.shippers.proof.judge import COMPARED_SCENARIO
from lab.shippers.proof.request import FixRequest
from lab.shippers.results import Plan
from lab.shippers.scenarios.table import BUSY_NODE, HARM_SCENARIOS, SCENARIOS, find_scenarios
from lab.shippers.scorecard.stored import judge_folder


@dataclass(frozen=True, slots=True)
class EarlierTest:
    """Holds what a fix takes from the test of `--from`.

    Args:
        shipper_name: the deployment's name in that test.
        request: the user's request. If that selects no scenarios, it has those of the test.
        open_scenarios: the scenarios that may still need a fix.
    """

    shipper_name: str
    request: ShipperRequest
    open_scenarios: set[str]


def read_earlier_test(folder: Path, request: ShipperRequest, original: Deployment) -> EarlierTest:
    """Read the test of `--from`.

    Raises:
        Refused: the test is incomplete, or is not of this deployment.
    """
    _, test, card = judge_folder(folder)
    names = [shipper.name for shipper in test.plan.shippers if shipper.digest == original.digest]
    if not names or card.reasons:
        cause = "that test is incomplete" if names else "that test had other files or options"
        raise Refused(f"reuse {folder}", cause, "give the same input as then, or leave --from out")

    shipper = card.shipper(names[0])
    verdicts = shipper.scenarios
    failed = {verdict.original for verdict in verdicts if verdict.outcome in ("failed", "unknown")}
    passed = {verdict.original for verdict in verdicts} - failed
    open_scenarios = {scenario.name for scenario in SCENARIOS} - passed

    if request.scenarios or request.quick or request.thorough:
        return EarlierTest(shipper.name, request, open_scenarios)
    repetition = _with_scenarios_of(test.plan, request)
    return EarlierTest(shipper.name, repetition, open_scenarios if failed else set())


def _with_scenarios_of(plan: Plan, request: ShipperRequest) -> ShipperRequest:
    built_in = {scenario.name for scenario in SCENARIOS if scenario != BUSY_NODE}
    ran = dict.fromkeys(scenario.original for scenario in plan.scenarios if scenario.round)
    scenarios = [name for name in ran if name in built_in]
    accepted = [name for name in plan.accepted if name in built_in]
    return replace(request, scenarios=scenarios, accept=request.accept or accepted)


def with_harm_scenarios(
    chosen: ScenarioSelection, request: FixRequest, original: Deployment, fixes: Sequence[Fix]
) -> ScenarioSelection:
    """Return the chosen scenarios together with those in which a patch can do harm."""
    added = find_scenarios(HARM_SCENARIOS)
    accepted = list(chosen.accepted)
    if "block-outputs" in request.choices():  # The user accepts that a dead output blocks others.
        accepted += find_scenarios(["dead-output"])

    # Endless retries must not lose more than the original if the server rejects lines for good.
    (compared,) = find_scenarios([COMPARED_SCENARIO])
    has_retries = any(fix.name == "endless-retries" and fix.edits for fix in fixes)
    needs_comparison = has_retries and compared not in chosen.scenarios
    if needs_comparison and not compared.why_not_applicable(original):
        added.append(compared)
        accepted.append(compared)

    # Unless the user has named the busy node, it is left to the last test.
    scenarios = list(chosen.scenarios)
    if BUSY_NODE not in chosen.named:
        scenarios = [scenario for scenario in scenarios if scenario != BUSY_NODE]
    scenarios += [scenario for scenario in added if scenario not in scenarios]
    return replace(chosen, scenarios=scenarios, accepted=accepted)
