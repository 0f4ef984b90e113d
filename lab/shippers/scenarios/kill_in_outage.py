"""Kills the shipper, as the kernel does at its memory limit, while it holds lines that Kafka has not taken."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps

BEFORE_S, AFTER_S = 15.0, 5.0
"""Shippers store their offsets at least every 10 s."""
RESTART_TIMEOUT_S = 60.0
"""The kubelet restarts a container at once the first time, and after 10 to 40 s the next times."""
KILLED_EXIT_CODE = 137


def _run(context: ScenarioContext) -> Steps:
    testbed, node = context.testbed, context.node
    context.write()
    yield from context.sleep(BEFORE_S)
    context.scrape()
    before = {pod.uid: pod.restarts for pods in testbed.shipper_pods(node).values() for pod in pods}
    context.mark("Shipper killed")
    testbed.kill_shippers(node)
    context.restarts += 1
    restarted: set[str] = set()

    def all_restarted() -> bool:
        for name, pods in testbed.shipper_pods(node).items():
            if any(pod.restarts > before.get(pod.uid, pod.restarts) and pod.last_exit_code == KILLED_EXIT_CODE for pod in pods):
                restarted.add(name)
        return restarted == testbed.deployments.keys()

    yield from context.wait_for(all_restarted, RESTART_TIMEOUT_S)
    yield from context.sleep(AFTER_S)
    killed = Proof(happened=True, evidence=f"Its container ended with SIGKILL (exit code {KILLED_EXIT_CODE}), and was restarted.")
    missed = Proof(happened=False, evidence=f"Kubernetes reported no restart after SIGKILL within {RESTART_TIMEOUT_S:g} s.")
    return {name: killed if name in restarted else missed for name in testbed.deployments}


KILL_IN_OUTAGE = Scenario("kill-in-outage", "The shipper is killed while Kafka is away", _run, 30, "away", quick=True)
