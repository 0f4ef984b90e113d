"""Deletes pods, and with them their log files, while their lines wait for Kafka."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps
from lab.shippers.testbed import Order

PODS, LINES, WRITING_S = 2, 2500, 20.0
"""Together, the pods write more lines than Filebeat's queue holds."""
AFTER_S = 10.0
"""Shippers keep a deleted file open for about 5 s."""


def _run(context: ScenarioContext) -> Steps:
    pods = context.pods[1:]
    for pod in pods:
        context.testbed.order(context.node, pod, Order(LINES / WRITING_S, lines_max=LINES))
    finished = yield from context.wait_for(lambda: all(context.written(pod) >= LINES for pod in pods), 2 * WRITING_S)
    if not (finished and (yield from context.delete_pods(pods))):
        return Proof(happened=False, evidence="The pods did not write their lines, or their logs were not removed.")
    yield from context.sleep(AFTER_S)
    return Proof(happened=True, evidence=f"{PODS} pods each wrote {LINES:,} lines, and were deleted with their logs.")


DELETED_PODS = Scenario("deleted-pods", "Pods are deleted while Kafka is away", _run, 35, "away", extra_pods=PODS)
