"""Has the steps that restart the shippers on the scenario's node.

Every shipper under test has a pod on that node, so each gets its own `Proof` of the restart.
"""

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import ShipperPod

START_TIMEOUT_S = 60.0
"""After the old pod's grace period, the new one starts within 30 s.

A container that was killed before restarts after 10 to 40 s.
"""
READY_TIMEOUT_S = 15.0
"""A shipper may not become ready while its destination is away, and is updated all the same."""
KILLED_EXIT_CODE = 137  # This is 128 plus the number of SIGKILL.


class UpdateShipper(Step):
    """The shipper's pod is replaced as in a rolling update,
    with its own update strategy and grace period.
    """

    name = "update-shipper"
    action_s = 16.0
    longer_in_outage_s = 25.0
    """A shipper that cannot flush uses its whole grace period, which is 30 s by default."""
    seconds: Seconds = 4.0

    def run(self, context: ScenarioContext) -> Running:
        testbed = context.testbed
        node = context.node
        context.keep_writing()
        context.observer.scrape()

        old_pods = {name: pods[0] for name, pods in testbed.shipper_pods(node).items() if pods}
        context.observer.mark("Shipper updated")
        begun_s = context.clock.now_s()
        for name, pod in old_pods.items():
            testbed.update_shipper(name, pod)

        took_s: dict[str, float] = {}

        def poll_replacements() -> bool:
            for name, pods in testbed.shipper_pods(node).items():
                if name in old_pods and _is_replaced(old_pods[name], pods):
                    took_s.setdefault(name, context.clock.now_s() - begun_s)
            return took_s.keys() == old_pods.keys()

        longest_grace_s = max((pod.grace_s for pod in old_pods.values()), default=0)
        timeout_s = longest_grace_s + START_TIMEOUT_S
        yield from context.wait_for(poll_replacements, timeout_s)
        yield from context.wait_for(lambda: testbed.shippers_are_ready(node), READY_TIMEOUT_S)
        yield from context.sleep(self.seconds)

        missed = Proof(happened=False, evidence=f"Its pod was not replaced within {timeout_s:g} s.")
        proofs = dict.fromkeys(testbed.deployments, missed)
        for name, seconds in took_s.items():
            proofs[name] = _prove_update(old_pods[name], seconds, surges=testbed.surges(name))
        return proofs


class KillShipperStep(Step):
    """The shipper gets SIGKILL, as at its memory limit, and the kubelet restarts it."""

    name = "kill-shipper"
    action_s = 10.0

    def run(self, context: ScenarioContext) -> Running:
        testbed = context.testbed
        node = context.node
        context.keep_writing()
        context.observer.scrape()

        restarts_before = {}
        for pods in testbed.shipper_pods(node).values():
            restarts_before.update({pod.uid: pod.restarts for pod in pods})
        context.observer.mark("Shipper killed")
        testbed.kill_shippers(node)
        context.restarts += 1

        restarted: set[str] = set()

        def is_back_after_kill(pod: ShipperPod) -> bool:
            has_restarted = pod.restarts > restarts_before.get(pod.uid, pod.restarts)
            return has_restarted and pod.last_exit_code == KILLED_EXIT_CODE

        def poll_restarts() -> bool:
            for name, pods in testbed.shipper_pods(node).items():
                if any(is_back_after_kill(pod) for pod in pods):
                    restarted.add(name)
            return restarted == testbed.deployments.keys()

        yield from context.wait_for(poll_restarts, START_TIMEOUT_S)
        yield from context.sleep(self.seconds)
        return {name: _prove_kill(is_restarted=name in restarted) for name in testbed.deployments}


def _is_replaced(old: ShipperPod, pods: list[ShipperPod]) -> bool:
    """Return whether a container has started, and the old pod is gone."""
    return any(pod.container_id for pod in pods) and all(pod.uid != old.uid for pod in pods)


def _prove_update(old: ShipperPod, took_s: float, *, surges: bool) -> Proof:
    timing = "before the old one ended" if surges else "after the old one had ended"
    evidence = (
        f"The update took {took_s:.0f} s: a new pod started {timing}, "
        f"which had a grace period of {old.grace_s} s."
    )
    return Proof(happened=True, evidence=evidence)


def _prove_kill(*, is_restarted: bool) -> Proof:
    if is_restarted:
        evidence = (
            f"Its container ended with SIGKILL (exit code {KILLED_EXIT_CODE}), and was restarted."
        )
    else:
        evidence = f"Kubernetes reported no restart after SIGKILL within {START_TIMEOUT_S:g} s."
    return Proof(happened=is_restarted, evidence=evidence)
