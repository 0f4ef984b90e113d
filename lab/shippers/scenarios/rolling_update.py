"""Replaces the shipper's pod as a rolling update does, with its own update strategy and grace period."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.scenario import Scenario, ScenarioContext, Steps
from lab.shippers.testbed import ShipperPod

BEFORE_S, AFTER_S = 5.0, 4.0
START_TIMEOUT_S = 60.0
"""After the old pod's grace period, the new one starts within 10 s, or within 30 s on a busy machine."""
READY_TIMEOUT_S = 15.0
"""A shipper may not become ready while Kafka is away, and the scenario has happened all the same."""


def update_shippers(context: ScenarioContext) -> Steps:
    """Write lines before, during and after the update of all shippers on the node."""
    testbed, node = context.testbed, context.node
    context.write()
    yield from context.sleep(BEFORE_S)
    context.scrape()
    old = {name: pods[0] for name, pods in testbed.shipper_pods(node).items() if pods}
    context.mark("Shipper updated")
    begun_s = context.clock.now_s()
    for name, pod in old.items():
        testbed.update_shipper(name, pod)
    took_s: dict[str, float] = {}

    def all_replaced() -> bool:
        for name, pods in testbed.shipper_pods(node).items():
            if name in old and _is_replaced(old[name], pods):
                took_s.setdefault(name, context.clock.now_s() - begun_s)
        return took_s.keys() == old.keys()

    timeout_s = max((pod.grace_s for pod in old.values()), default=0) + START_TIMEOUT_S
    yield from context.wait_for(all_replaced, timeout_s)
    yield from context.wait_for(lambda: testbed.shippers_are_ready(node), READY_TIMEOUT_S)
    yield from context.sleep(AFTER_S)
    proofs = dict.fromkeys(testbed.deployments, Proof(happened=False, evidence=f"Its pod was not replaced within {timeout_s:g} s."))
    for name, seconds in took_s.items():
        order = "started before the old one ended" if testbed.surges(name) else "started after the old one had ended"
        evidence = f"The update took {seconds:.0f} s: a new pod {order}, which had a grace period of {old[name].grace_s} s."
        proofs[name] = Proof(happened=True, evidence=evidence)
    return proofs


def _is_replaced(old: ShipperPod, pods: list[ShipperPod]) -> bool:
    return any(pod.container_id for pod in pods) and all(pod.uid != old.uid for pod in pods)


ROLLING_UPDATE = Scenario("rolling-update", "The shipper gets a rolling update", update_shippers, 25, quick=True)
