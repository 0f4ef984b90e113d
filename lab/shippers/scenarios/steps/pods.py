"""Has the scenario steps in which pods come and go, and with them their log files.

A shipper loses the lines that it has not read by the time their file is removed. A step yields
while it waits, and returns a `Proof`, which says whether it has really happened. Its
`action_s` is an estimate for the plan, and its `seconds` is the pause at its end.
"""

from collections.abc import Generator, Sequence

from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, ScenarioContext, Waiting
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

_LOGS_REMOVED = (
    "The lab removes a deleted pod's log after 2 s, "
    "while the kubelet can leave it for up to a minute."
)
"""This is the `PlannedScenario.worst_case` of the scenarios that delete pods."""

# Together, the deleted pods write more lines than Filebeat's queue holds.
DELETED_PODS = 2
DELETED_POD_LINES = 2500
DELETED_POD_WRITING_S = 20.0

# The short-lived pods run one after another, so that a shipper's periodic search for new files
# cannot find all by luck.
SHORT_PODS = 3
SHORT_POD_LINES = 100
SHORT_POD_LIFETIME_S = 2.0

POD_TIMEOUT_S = 60.0
"""A pod gets this long to start, write or end. The slowest case is a restart, after up to 40 s."""
LOG_REMOVAL_S = 2.0
"""The kubelet needs about this long to stop a deleted pod and to remove its container."""


class DeletePods(Step):
    """Two other pods write 2,500 lines each in 20 s, and are deleted."""

    name = "delete-pods"
    action_s = DELETED_POD_WRITING_S + 5
    extra_pods = DELETED_PODS
    worst_case = _LOGS_REMOVED
    seconds: Seconds = 10.0
    """Shippers keep a deleted file open for about 5 s."""

    def run(self, context: ScenarioContext) -> Running:
        pods = context.take_pods(DELETED_PODS)
        lines = DELETED_POD_LINES
        order = Order(lines / DELETED_POD_WRITING_S, lines_max=lines)
        for pod in pods:
            context.testbed.order(context.node, pod, order)

        def all_finished() -> bool:
            return all(context.written(pod) >= lines for pod in pods)

        finished = yield from context.wait_for(all_finished, 2 * DELETED_POD_WRITING_S)
        if finished:
            yield from _delete_with_logs(context, pods)
        if not finished or not _logs_are_gone(context, pods):
            evidence = "The pods did not write their lines, or their logs were not removed."
            return Proof(happened=False, evidence=evidence)

        yield from context.sleep(self.seconds)
        evidence = (
            f"{DELETED_PODS} pods each wrote {lines:,} lines, and were deleted with their logs."
        )
        return Proof(happened=True, evidence=evidence)


class RunShortLivedPods(Step):
    """Three new pods each write 100 lines in 2 s and are deleted at once,
    like a CI runner or a Job with a short time to live.
    """

    name = "run-short-lived-pods"
    action_s = 25.0
    needs_speed = True
    worst_case = _LOGS_REMOVED
    seconds: Seconds = 0.0

    def run(self, context: ScenarioContext) -> Running:
        for number in range(1, SHORT_PODS + 1):
            has_run = yield from _run_short_lived_pod(context)
            if not has_run:
                pod = f"Pod {number} of {SHORT_PODS}"
                evidence = f"{pod} did not write its lines, or its log was not removed."
                return Proof(happened=False, evidence=evidence)

        yield from context.sleep(self.seconds)
        evidence = (
            f"{SHORT_PODS} pods each wrote {SHORT_POD_LINES} lines in {SHORT_POD_LIFETIME_S:g} s, "
            "and were deleted with their logs."
        )
        return Proof(happened=True, evidence=evidence)


class CrashContainer(Step):
    """The pod's container exits with an error, and the kubelet restarts it with a new log file."""

    name = "crash-container"
    action_s = 10.0
    opens_log = True

    def run(self, context: ScenarioContext) -> Running:
        pod = context.pods[0]
        restarts_before = context.testbed.writer_pod(pod).restarts
        last_line = context.written() + 2 * int(LINES_PER_S)  # The crash comes in 2 s.
        context.write(Order(LINES_PER_S, crash_after=last_line))
        yield from context.wait_for(lambda: context.written() >= last_line, POD_TIMEOUT_S)
        context.observer.mark("Container crashed")

        def has_restarted() -> bool:
            return context.testbed.writer_pod(pod).restarts > restarts_before

        is_back = yield from context.wait_for(has_restarted, POD_TIMEOUT_S)
        if is_back:
            is_back = yield from _await_next_line(context)
        if not is_back:
            evidence = f"The pod's container was not restarted within {POD_TIMEOUT_S:g} s."
            return Proof(happened=False, evidence=evidence)

        yield from context.sleep(self.seconds)
        evidence = "The pod's container exited, and Kubernetes reports its restart."
        return Proof(happened=True, evidence=evidence)


class ReplacePod(Step):
    """The pod is deleted and created again under the same name, as in a StatefulSet."""

    name = "replace-pod"
    action_s = 8.0
    opens_log = True

    def run(self, context: ScenarioContext) -> Running:
        testbed = context.testbed
        pod = context.pods[0]
        context.keep_writing()
        context.observer.mark("Pod replaced")

        testbed.delete_writer(pod)
        gone = yield from context.wait_for(
            lambda: not testbed.writer_pod(pod).exists, POD_TIMEOUT_S
        )
        if not gone:
            evidence = f"The pod was still there {POD_TIMEOUT_S:g} s after its deletion."
            return Proof(happened=False, evidence=evidence)

        testbed.create_writer(context.node, pod)
        writes_again = yield from _await_next_line(context)
        if not writes_again:
            evidence = f"The new pod wrote no line within {POD_TIMEOUT_S:g} s."
            return Proof(happened=False, evidence=evidence)

        yield from context.sleep(self.seconds)
        evidence = "The pod was gone, and a new one with its name went on writing."
        return Proof(happened=True, evidence=evidence)


def _await_next_line(context: ScenarioContext) -> Generator[None, None, bool]:
    written = context.written()
    return (yield from context.wait_for(lambda: context.written() > written, POD_TIMEOUT_S))


def _run_short_lived_pod(context: ScenarioContext) -> Generator[None, None, bool]:
    """Create a pod, let it write its lines, and delete it. Return whether all that happened."""
    pod = f"{context.pods[0]}-{len(context.pods)}"
    context.pods.append(pod)  # Its lines are counted too.

    # The order comes first, so that the pod writes from its very start.
    order = Order(SHORT_POD_LINES / SHORT_POD_LIFETIME_S, lines_max=SHORT_POD_LINES)
    context.testbed.order(context.node, pod, order)
    context.testbed.create_writer(context.node, pod)

    finished = yield from context.wait_for(
        lambda: context.written(pod) >= SHORT_POD_LINES, POD_TIMEOUT_S
    )
    if not finished:
        return False
    yield from _delete_with_logs(context, [pod])
    return _logs_are_gone(context, [pod])


def _delete_with_logs(context: ScenarioContext, pods: Sequence[str]) -> Waiting:
    context.observer.mark("Pods deleted" if len(pods) > 1 else "Pod deleted")
    for pod in pods:
        context.testbed.delete_writer(pod)

    # The kubelet removes a log either at once or in its next garbage collection, up to a minute
    # later. The lab removes what the kubelet has left, so that every test sees the first case.
    removed = yield from context.wait_for(lambda: _logs_are_gone(context, pods), LOG_REMOVAL_S)
    if not removed:
        context.testbed.remove_logs(context.node, pods)


def _logs_are_gone(context: ScenarioContext, pods: Sequence[str]) -> bool:
    return not any(context.testbed.log_files(context.node, pod) for pod in pods)
