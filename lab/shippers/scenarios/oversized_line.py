"""Writes one line above Kafka's message limit. That line may be dropped or cut, but its neighbours must arrive."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

DURATION_S = 10.0
NUMBER, SIZE_BYTES = 205, 2_000_000
"""Kafka takes 1 MiB, and the line has more than that after compression. It is written together with the lines around it."""


def _run(context: ScenarioContext) -> Steps:
    context.oversized.add(NUMBER)
    context.write(sizes={NUMBER: SIZE_BYTES})
    written = yield from context.wait_for(lambda: context.written() >= NUMBER, 2 * DURATION_S)
    context.mark("Oversized line")
    yield from context.sleep(DURATION_S / 2)
    pieces = context.testbed.count_partial_lines(context.node, context.pods[0])
    evidence = f"A line of {SIZE_BYTES / 1e6:g} MB was written among short ones, and the log has it in {pieces + 1} pieces."
    return Proof(happened=written and pieces > 0, evidence=evidence)


OVERSIZED_LINE = Scenario("oversized-line", "One line is larger than Kafka's message limit", _run, DURATION_S)
