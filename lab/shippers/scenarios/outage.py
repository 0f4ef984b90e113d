"""Writes lines while Kafka is away for longer than the shippers' usual time-outs."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

DURATION_S = 315.0
"""librdkafka and the Collector give a line up after 300 s."""
LINES_PER_S = 20.0
"""At this rate, the kubelet does not rotate the log during the outage."""


def _run(context: ScenarioContext) -> Steps:
    context.write(LINES_PER_S)
    yield from context.sleep(DURATION_S)
    return Proof(happened=context.written() > 0, evidence="A pod wrote lines throughout the outage.")


OUTAGE = Scenario("outage", "Kafka is away for more than five minutes", _run, DURATION_S, "away")
