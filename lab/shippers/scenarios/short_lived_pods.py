"""Starts pods that write for two seconds, and deletes them at once, as a CI runner or a Job with a short time to live does."""

from functools import partial

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps
from lab.shippers.testbed import Order

PODS, LINES, LIFETIME_S = 4, 100, 2.0
"""The pods run one after another, so that a shipper's periodic search for new files cannot find all by luck."""
START_TIMEOUT_S = 30.0
REMOVAL_TIMEOUT_S = 75.0
"""The kubelet removes the logs with the container, or at the latest in its garbage collection, which runs once a minute."""


def _run(context: ScenarioContext) -> Steps:
    testbed, node = context.testbed, context.node
    pods = [f"{context.pods[0]}-{number}" for number in range(1, PODS + 1)]
    for pod in pods:
        context.pods.append(pod)
        testbed.order(node, pod, Order(LINES / LIFETIME_S, lines_max=LINES))
        testbed.create_writer(node, pod)
        yield from context.wait_for(partial(_has_finished, context, pod), START_TIMEOUT_S)
        testbed.delete_writer(pod)
        context.mark("Pod deleted")
    gone = yield from context.wait_for(lambda: not any(testbed.log_files(node, pod) for pod in pods), REMOVAL_TIMEOUT_S)
    finished = sum(_has_finished(context, pod) for pod in pods)
    evidence = f"{finished} of {PODS} pods wrote {LINES} lines in {LIFETIME_S:g} s and were deleted"
    return Proof(happened=gone and finished == PODS, evidence=f"{evidence}, {'with' if gone else 'but not'} their log files.")


def _has_finished(context: ScenarioContext, pod: str) -> bool:
    return context.written(pod) >= LINES


SHORT_LIVED_PODS = Scenario("short-lived-pods", "Pods live for two seconds", _run, 25)
