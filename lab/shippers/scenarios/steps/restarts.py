"""Has the scenario steps that restart the log shippers on one node: an update, and a kill.

Several shippers can be under test, each with a pod on that node. A step yields while it waits, and
returns a `Proof` for each shipper, which says whether that one was really restarted. Its
`action_s` is an estimate for the plan, and its `seconds` is the pause at its end.
"""

from collections.abc import Callable, Generator, Mapping
from functools import partial

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.shipper_pods import ShipperPod

START_TIMEOUT_S = 60.0
"""After the old pod's grace period, the new one starts within 30 s.

A container that was killed before restarts after 10 to 40 s.
"""
READY_TIMEOUT_S = 15.0
"""A shipper may not become ready while its destination is away, and is updated all the same."""
KILLED_EXIT_CODE = 137  # This is 128 plus the number of SIGKILL.

_KILLED = Proof(
    happened=True,
    evidence=f"Its container ended with SIGKILL (exit code {KILLED_EXIT_CODE}), and was restarted.",
)
_NOT_KILLED = Proof(
    happened=False,
    evidence=f"Kubernetes reported no restart after SIGKILL within {START_TIMEOUT_S:g} s.",
)
_PodCheck = Callable[[list[ShipperPod]], bool]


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
        context.observer.scrape()  # The restart resets the shippers' metrics.

        # A shipper's pods are listed with the oldest first.
        old_pods = {name: pods[0] for name, pods in testbed.shipper_pods(node).items() if pods}
        context.observer.mark("Shipper updated")
        begun_s = context.clock.now_s()
        for name, pod in old_pods.items():
            testbed.update_shipper(name, pod)

        longest_grace_s = max((pod.grace_s for pod in old_pods.values()), default=0)
        timeout_s = longest_grace_s + START_TIMEOUT_S
        checks = {name: partial(_is_replaced, old) for name, old in old_pods.items()}
        replacement_times = yield from _await_each_shipper(context, checks, timeout_s)
        yield from context.wait_for(lambda: testbed.shippers_are_ready(node), READY_TIMEOUT_S)
        yield from context.sleep(self.seconds)

        missed = Proof(happened=False, evidence=f"Its pod was not replaced within {timeout_s:g} s.")
        proofs = dict.fromkeys(testbed.deployments, missed)
        for name, at_s in replacement_times.items():
            took_s = at_s - begun_s
            proofs[name] = _prove_update(old_pods[name], took_s, surges=testbed.surges(name))
        return proofs


class KillShipperStep(Step):
    """The shipper gets SIGKILL, as at its memory limit, and the kubelet restarts it."""

    name = "kill-shipper"
    action_s = 10.0

    def run(self, context: ScenarioContext) -> Running:
        testbed = context.testbed
        context.keep_writing()
        context.observer.scrape()

        pod_lists = testbed.shipper_pods(context.node)
        context.observer.mark("Shipper killed")
        testbed.kill_shippers(context.node)
        context.restarts += 1  # The scorecard must not report this restart as the shipper's own.

        checks = {name: partial(_is_back_after_kill, pods) for name, pods in pod_lists.items()}
        restarted = yield from _await_each_shipper(context, checks, START_TIMEOUT_S)
        yield from context.sleep(self.seconds)
        return {name: _KILLED if name in restarted else _NOT_KILLED for name in pod_lists}


def _await_each_shipper(
    context: ScenarioContext, checks: Mapping[str, _PodCheck], timeout_s: float
) -> Generator[None, None, dict[str, float]]:
    """Wait until each shipper's pods pass its check, and return when they did, by shipper."""
    deadline_s = context.clock.now_s() + timeout_s
    passing_times: dict[str, float] = {}
    while True:
        pods = context.testbed.shipper_pods(context.node)
        for name, check in checks.items():
            if name not in passing_times and check(pods[name]):
                passing_times[name] = context.clock.now_s()

        if len(passing_times) == len(checks) or context.clock.now_s() >= deadline_s:
            return passing_times
        yield


def _is_replaced(old: ShipperPod, pods: list[ShipperPod]) -> bool:
    is_old_pod_gone = all(pod.uid != old.uid for pod in pods)
    return is_old_pod_gone and any(pod.has_started for pod in pods)


def _is_back_after_kill(old_pods: list[ShipperPod], pods: list[ShipperPod]) -> bool:
    restarts_before = {pod.uid: pod.restarts for pod in old_pods}
    for pod in pods:
        has_restarted = pod.uid in restarts_before and pod.restarts > restarts_before[pod.uid]
        if has_restarted and pod.last_exit_code == KILLED_EXIT_CODE:
            return True
    return False


def _prove_update(old: ShipperPod, took_s: float, *, surges: bool) -> Proof:
    timing = "before the old one ended" if surges else "after the old one had ended"
    evidence = (
        f"The update took {took_s:.0f} s: a new pod started {timing}, "
        f"which had a grace period of {old.grace_s} s."
    )
    return Proof(happened=True, evidence=evidence)
