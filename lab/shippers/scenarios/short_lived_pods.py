"""Starts pods that write for two seconds, and deletes them at once, as a CI runner or a Job with a short time to live does."""

from collections.abc import Generator

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps
from lab.shippers.testbed import Order

PODS, LINES, LIFETIME_S = 3, 100, 2.0
"""The pods run one after another, so that a shipper's periodic search for new files cannot find all by luck."""
START_TIMEOUT_S = 60.0
REMOVAL_TIMEOUT_S = 75.0
"""The kubelet removes the logs with the container, or at the latest in its garbage collection, which runs once a minute."""


def _run(context: ScenarioContext) -> Steps:
    logs_kept_s = []
    for number in range(1, PODS + 1):
        if (kept_s := (yield from _run_pod(context, f"{context.pods[0]}-{number}"))) is None:
            return Proof(happened=False, evidence=f"Pod {number} of {PODS} did not write its lines, or the kubelet kept its log.")
        logs_kept_s.append(kept_s)
    evidence = f"{PODS} pods each wrote {LINES} lines in {LIFETIME_S:g} s and were deleted."
    return Proof(happened=True, evidence=f"{evidence} Their logs were gone at most {max(logs_kept_s):.0f} s after the deletion.")


def _run_pod(context: ScenarioContext, pod: str) -> Generator[None, None, float | None]:
    """Run one pod, and return for how long its log outlasted the deletion, or None if something did not happen in time."""
    testbed, node = context.testbed, context.node
    context.pods.append(pod)
    testbed.order(node, pod, Order(LINES / LIFETIME_S, lines_max=LINES))
    testbed.create_writer(node, pod)
    finished = yield from context.wait_for(lambda: context.written(pod) >= LINES, START_TIMEOUT_S)
    deleted_s = context.clock.now_s()
    context.mark("Pod deleted")
    testbed.delete_writer(pod)
    gone = yield from context.wait_for(lambda: not testbed.log_files(node, pod), REMOVAL_TIMEOUT_S)
    return context.clock.now_s() - deleted_s if finished and gone else None


SHORT_LIVED_PODS = Scenario("short-lived-pods", "Pods live for two seconds", _run, 25)
