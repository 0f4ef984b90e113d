"""Writes lines above 16 KB, such as stack traces, which the container runtime splits into pieces."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

DURATION_S = 10.0
SIZES = {100: 20_000, 200: 40_000, 300: 300_000}
"""These are the bytes of the long lines, by number. They are above the runtime's limit, and above common buffers of 32 and 256 KB."""


def _run(context: ScenarioContext) -> Steps:
    context.write(sizes=SIZES)
    yield from context.sleep(DURATION_S)
    written = yield from context.wait_for(lambda: context.written() > max(SIZES), DURATION_S)
    pieces = context.testbed.count_partial_lines(context.node, context.pods[0])
    sizes = ", ".join(f"{size // 1000} KB" for size in SIZES.values())
    evidence = f"Lines of {sizes} were written among short ones, and the runtime split them {pieces} times."
    return Proof(happened=written and pieces >= len(SIZES), evidence=evidence)


LONG_LINES = Scenario("long-lines", "Lines above 16 KB are split by the container runtime", _run, DURATION_S)
