"""Decides which scenarios a shipper test runs.

`select_scenarios` needs only the request. Once the inputs are loaded, `to_run` drops what applies
to no shipper, and may add the *control*, which is the scenario without a fault.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import permutations

from lab.core.errors import Command, Refused
from lab.deployments.deployment import Deployment
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_file import is_scenario_file, read_scenario_file
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.search import Search
from lab.shippers.scenarios.table import CONTROL, SCENARIOS, find_scenarios, scenarios_of


@dataclass(frozen=True, slots=True)
class ScenarioSelection:
    """Holds the scenarios that a request selects.

    `scenarios` has all of them, and `named` only those given with `--scenario`. A loss in one of
    the `accepted` scenarios does not fail the test.
    """

    request: ShipperRequest
    scenarios: Sequence[Scenario]
    named: Sequence[Scenario]
    accepted: Sequence[Scenario]

    def to_run(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        """Return the scenarios that apply to a shipper, with the control if a result needs it.

        Raises:
            Refused: nothing is left to run, or a limit cannot be measured in these scenarios.
        """
        request = self.request
        scenarios = [scenario for scenario in self.scenarios if _applies(scenario, deployments)]
        if not request.explore_minutes:  # A search adds scenarios of its own, also with outages.
            self._require_any(scenarios, deployments[0])
            self._require_outage_for_burst(scenarios)

        # Only the control shows what a filter drops without a fault, and the CPU at rest.
        has_filters = any(deployment.filters for deployment in deployments)
        if CONTROL not in scenarios and (has_filters or request.max_burst is not None):
            scenarios.insert(0, CONTROL)

        if request.all_nodes:
            return [_on_all_nodes(scenario) for scenario in scenarios]
        return scenarios

    def not_applicable(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        return [scenario for scenario in self.scenarios if not _applies(scenario, deployments)]

    def untried(self, deployments: Sequence[Deployment]) -> list[Scenario]:
        unselected = [scenario for scenario in SCENARIOS if scenario not in self.scenarios]
        return [scenario for scenario in unselected if _applies(scenario, deployments)]

    def new_search(self, nodes: int) -> Search:
        """Return a search for `--explore`, to run after these scenarios."""
        names = [scenario.name for scenario in self.scenarios]
        return Search(self.request.seed, nodes, self.accepted, taken_names=names)

    def _require_any(self, applicable: Sequence[Scenario], deployment: Deployment) -> None:
        """Refuse a test that would run nothing. The error takes `deployment` as its example."""
        if not applicable:
            first = self.scenarios[0]
            cause = f"{first.name} does not apply, because {first.why_not_applicable(deployment)}"
            advice = "choose others from: " + Command("lab shipper scenarios")
            raise Refused(f"test {deployment.name}", cause, advice)

    def _require_outage_for_burst(self, applicable: Sequence[Scenario]) -> None:
        has_outage = any(scenario.outage_s for scenario in applicable)
        if self.request.max_burst is not None and not has_outage:
            cause = "none of these scenarios has an outage"
            raise Refused("limit the CPU burst", cause, "add one: --scenario backlog")


def select_scenarios(request: ShipperRequest) -> ScenarioSelection:
    """Read the request's scenario files, and look up the scenarios that it names.

    Raises:
        Refused: a name is unknown or taken, or a file has a mistake.
    """
    arguments = [str(argument) for argument in request.scenarios]
    from_files = _read_files(arguments)
    names = [argument for argument in arguments if not is_scenario_file(argument)]
    named = find_scenarios(names + [scenario.name for scenario in from_files], from_files)

    selected = list(named)
    if request.thorough:
        selected += scenarios_of("thorough")
    elif request.quick:
        selected += scenarios_of("quick")
    elif not named and not request.explore_minutes:
        selected += scenarios_of("default")

    in_order = [scenario for scenario in (*SCENARIOS, *from_files) if scenario in selected]
    accepted = find_scenarios(request.accept, from_files)
    return ScenarioSelection(request, scenarios=in_order, named=named, accepted=accepted)


def _applies(scenario: Scenario, deployments: Sequence[Deployment]) -> bool:
    return any(scenario.applies_to(deployment) for deployment in deployments)


def _on_all_nodes(scenario: Scenario) -> Scenario:
    """Mark a scenario to get a copy on each node, unless a single run disturbs them all."""
    return scenario if scenario.needs_own_round else replace(scenario, on_all_nodes=True)


def _read_files(arguments: Sequence[str]) -> list[Scenario]:
    """Read the scenario files among the arguments, and check that all pods get distinct names."""
    paths = dict.fromkeys(filter(is_scenario_file, arguments))
    from_files = [read_scenario_file(path) for path in paths]

    names = [scenario.name for scenario in (*SCENARIOS, *from_files)]
    for base, name in permutations(names, 2):
        # A scenario's copies and further pods have its name with numbers, as in NAME-node2-1.
        if re.fullmatch(rf"{re.escape(base)}(?:-node[0-9]+)?(?:-[0-9]+)?", name):
            cause = f"the name {name} is that of another scenario, or of one of its pods"
            advice = "give the file another name: name: my-scenario"
            raise Refused("use the scenario files", cause, advice)
    return from_files
