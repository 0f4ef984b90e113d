"""Starts pods that write for two seconds, and deletes them at once, as a CI runner or a Job with a short time to live does."""

from collections.abc import Generator

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps
from lab.shippers.testbed import Order

PODS, LINES, LIFETIME_S = 3, 100, 2.0
"""The pods run one after another, so that a shipper's periodic search for new files cannot find all by luck."""
START_TIMEOUT_S = 60.0


def _run(context: ScenarioContext) -> Steps:
    for number in range(1, PODS + 1):
        if not (yield from _run_pod(context, f"{context.pods[0]}-{number}")):
            return Proof(happened=False, evidence=f"Pod {number} of {PODS} did not write its lines, or its log was not removed.")
    return Proof(happened=True, evidence=f"{PODS} pods each wrote {LINES} lines in {LIFETIME_S:g} s, and were deleted with their logs.")


def _run_pod(context: ScenarioContext, pod: str) -> Generator[None, None, bool]:
    context.pods.append(pod)
    context.testbed.order(context.node, pod, Order(LINES / LIFETIME_S, lines_max=LINES))
    context.testbed.create_writer(context.node, pod)
    finished = yield from context.wait_for(lambda: context.written(pod) >= LINES, START_TIMEOUT_S)
    return finished and (yield from context.delete_pods([pod]))


SHORT_LIVED_PODS = Scenario("short-lived-pods", "Pods live for two seconds", _run, 25)
