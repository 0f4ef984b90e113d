"""Decides which scenarios a shipper test runs."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import permutations

from lab.core.errors import Refused
from lab.logs.deployment import Deployment
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_file import is_scenario_file, read_scenario_file
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.table import CONTROL, SCENARIOS, find_scenarios, scenarios_of


@dataclass(frozen=True, slots=True)
class ScenarioSelection:
    """Holds the scenarios that a request names, directly or with `--quick` and `--thorough`. `named` has the former."""

    request: ShipperRequest
    scenarios: Sequence[Scenario]
    named: Sequence[Scenario]
    accepted: Sequence[Scenario]

    def to_run(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        """Return the scenarios that apply to a shipper, with the control if another result depends on it.

        Raises:
            Refused: nothing is left to run, or a limit cannot be measured in these scenarios.
        """
        request, scenarios = self.request, [one for one in self.scenarios if _applies(one, deployments)]
        if not scenarios and not request.explore_minutes:
            cause = f"{self.scenarios[0].name} does not apply, because {self.scenarios[0].why_not_applicable(deployments[0])}"
            raise Refused(f"test {deployments[0].name}", cause, "choose others from: lab shipper scenarios")
        if request.max_burst is not None and not request.explore_minutes and not any(one.outage_s for one in scenarios):
            raise Refused("limit the CPU burst", "none of these scenarios has an outage", "add one: --scenario backlog")
        # Only the control shows what a filter drops without a fault, and the CPU at rest.
        if CONTROL not in scenarios and (request.max_burst is not None or any(deployment.filters for deployment in deployments)):
            scenarios.insert(0, CONTROL)
        return [replace(one, on_all_nodes=True) if request.all_nodes and not one.affects_all_nodes else one for one in scenarios]

    def not_applicable(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        """Return the selected scenarios that apply to no shipper."""
        return [one for one in self.scenarios if not _applies(one, deployments)]

    def untried(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        """Return the built-in scenarios that apply, but are not selected."""
        return [one for one in SCENARIOS if one not in self.scenarios and _applies(one, deployments)]


def select_scenarios(request: ShipperRequest) -> ScenarioSelection:
    """Read the request's scenario files, and find its names.

    Raises:
        Refused: a name is unknown or taken, or a file has a mistake.
    """
    texts = [str(text) for text in request.scenarios]
    own = [read_scenario_file(text) for text in dict.fromkeys(texts) if is_scenario_file(text)]
    _require_own_names(own)
    named = find_scenarios([*(text for text in texts if not is_scenario_file(text)), *(one.name for one in own)], own)
    if request.quick or request.thorough:
        chosen = scenarios_of("thorough" if request.thorough else "quick")
    else:
        chosen = [] if named or request.explore_minutes else scenarios_of("default")
    scenarios = [one for one in (*SCENARIOS, *own) if one in named or one in chosen]
    return ScenarioSelection(request, scenarios, named, find_scenarios(request.accept, own))


def _applies(scenario: Scenario, deployments: Sequence[Deployment]) -> bool:
    return not all(scenario.why_not_applicable(deployment) for deployment in deployments)


def _require_own_names(own: Sequence[Scenario]) -> None:
    """Check that the pods of all scenarios get different names. Those of a scenario's further pods and copies end with numbers."""
    for one, other in permutations([*SCENARIOS, *own], 2):
        if re.fullmatch(rf"{one.name}(?:-node[0-9]+)?(?:-[0-9]+)?", other.name):
            cause = f"the name {other.name} is that of another scenario, or of one of its pods"
            raise Refused("use the scenario files", cause, "give the file another name: name: my-scenario")
