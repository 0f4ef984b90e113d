"""Deletes pods, and with them their log files, while their lines wait for Kafka."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

PODS, WRITING_S, LINES_PER_S = 2, 20.0, 125.0
"""The 5,000 lines are more than Filebeat's queue holds."""
REMOVAL_TIMEOUT_S = 75.0
"""The kubelet removes the logs with the container, or at the latest in its garbage collection, which runs once a minute."""
AFTER_S = 10.0
"""Shippers keep a deleted file open for about 5 s."""


def _run(context: ScenarioContext) -> Steps:
    testbed, node, pods = context.testbed, context.node, context.pods[1:]
    for pod in pods:
        context.write(LINES_PER_S, pod=pod)
    yield from context.sleep(WRITING_S)
    context.mark("Pods deleted")
    for pod in pods:
        testbed.delete_writer(pod)
    gone = yield from context.wait_for(lambda: not any(testbed.log_files(node, pod) for pod in pods), REMOVAL_TIMEOUT_S)
    yield from context.sleep(AFTER_S)
    evidence = f"{len(pods)} pods were deleted, and the kubelet {'removed' if gone else 'did not remove'} their log files."
    return Proof(happened=gone and all(map(context.written, pods)), evidence=evidence)


DELETED_PODS = Scenario("deleted-pods", "Pods are deleted while Kafka is away", _run, 50, "away", extra_pods=PODS)
