"""Writes lines while nothing goes wrong. This also shows which share of its lines a config drops on purpose."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

DURATION_S = 10.0
LINES_PER_S = 200.0
"""With 2,000 lines, a sampler's share is known to a few percent."""


def _run(context: ScenarioContext) -> Steps:
    context.write(LINES_PER_S)
    yield from context.sleep(DURATION_S)
    return Proof(happened=context.written() > 0, evidence="A pod wrote lines, and no fault was injected.")


CONTROL = Scenario("control", "Nothing goes wrong", _run, DURATION_S, quick=True)
