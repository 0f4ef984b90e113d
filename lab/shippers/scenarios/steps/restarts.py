"""Has the steps that restart the shippers on the scenario's node."""

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import ShipperPod

START_TIMEOUT_S = 60.0
"""After the old pod's grace period, the new one starts within 30 s. A container that was killed before restarts after 10 to 40 s."""
READY_TIMEOUT_S = 15.0
"""A shipper may not become ready while its destination is away, and the update has happened all the same."""
KILLED_EXIT_CODE = 137


class UpdateShipper(Step):
    """The shipper's pod is replaced as in a rolling update, with its own update strategy and grace period."""

    name = "update-shipper"
    action_s = 16.0
    longer_in_outage_s = 25.0
    """A shipper that cannot flush uses its whole grace period, which is 30 s by default."""
    seconds: Seconds = 4.0

    def run(self, context: ScenarioContext) -> Running:
        testbed, node = context.testbed, context.node
        context.keep_writing()
        context.observer.scrape()
        old = {name: pods[0] for name, pods in testbed.shipper_pods(node).items() if pods}
        context.observer.mark("Shipper updated")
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
        yield from context.sleep(self.seconds)
        proofs = dict.fromkeys(testbed.deployments, Proof(happened=False, evidence=f"Its pod was not replaced within {timeout_s:g} s."))
        for name, seconds in took_s.items():
            order = "started before the old one ended" if testbed.surges(name) else "started after the old one had ended"
            evidence = f"The update took {seconds:.0f} s: a new pod {order}, which had a grace period of {old[name].grace_s} s."
            proofs[name] = Proof(happened=True, evidence=evidence)
        return proofs


class KillShipper(Step):
    """The shipper gets SIGKILL, as at its memory limit, and the kubelet restarts it."""

    name = "kill-shipper"
    action_s = 10.0

    def run(self, context: ScenarioContext) -> Running:
        testbed, node = context.testbed, context.node
        context.keep_writing()
        context.observer.scrape()
        before = {pod.uid: pod.restarts for pods in testbed.shipper_pods(node).values() for pod in pods}
        context.observer.mark("Shipper killed")
        testbed.kill_shippers(node)
        context.restarts += 1
        restarted: set[str] = set()

        def all_restarted() -> bool:
            for name, pods in testbed.shipper_pods(node).items():
                if any(pod.restarts > before.get(pod.uid, pod.restarts) and pod.last_exit_code == KILLED_EXIT_CODE for pod in pods):
                    restarted.add(name)
            return restarted == testbed.deployments.keys()

        yield from context.wait_for(all_restarted, START_TIMEOUT_S)
        yield from context.sleep(self.seconds)
        killed = Proof(happened=True, evidence=f"Its container ended with SIGKILL (exit code {KILLED_EXIT_CODE}), and was restarted.")
        missed = Proof(happened=False, evidence=f"Kubernetes reported no restart after SIGKILL within {START_TIMEOUT_S:g} s.")
        return {name: killed if name in restarted else missed for name in testbed.deployments}


def _is_replaced(old: ShipperPod, pods: list[ShipperPod]) -> bool:
    return any(pod.container_id for pod in pods) and all(pod.uid != old.uid for pod in pods)
