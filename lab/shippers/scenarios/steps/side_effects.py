"""Has the steps that provoke the side effects of long retries and large buffers.

The settings that prevent a loss can make a shipper hang on a busy node, block a healthy output, or
send duplicates without end. These steps show whether that happens. An output counts as working
while the pod's *heartbeats*, which are numbered lines at a steady rate, arrive through it.
"""

from collections.abc import Generator, Mapping, Sequence

from pydantic import Field

from lab.deployments.deployment import Deployment, Output
from lab.deployments.destinations.receiver.bulk import REJECTED_TEXT
from lab.deployments.destinations.servers import Feature
from lab.faults.cut_off_node import CutOffNode
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, ScenarioContext
from lab.shippers.scenarios.steps.outages import OutageStep, latest_written_heartbeat
from lab.shippers.scenarios.steps.rejections import RejectionCounter, rejecting_servers
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

BUSY_PODS = 40
OTHER_POD_ORDER = Order(5.0)
"""The extra pods write 5 lines a second, so that each has new lines at every flush."""
BLOCKED_S = 15.0
"""A healthy output is blocked if it delivers nothing for this long, plus the flush interval."""
ENDLESS_REPEATS = 6
"""Duplicates count as endless only if they came this often. Usual limits are 1 to 5 retries."""
ENDLESS_PAUSE_S = 15.0
"""Endless duplicates must also have come within this time before the end of the step."""
_TWO_NEEDED = "it needs two outputs that get the same lines, of which one does not write to Kafka"


class WriteFromManyPods(Step):
    """The pod and 39 others write at once. Each of the others writes 5 lines a second."""

    name = "write-from-many-pods"
    extra_pods = BUSY_PODS - 1
    seconds: Seconds = Field(30.0, ge=2)

    def run(self, context: ScenarioContext) -> Running:
        pods = [context.pods[0], *_start_other_pods(context, self.extra_pods)]
        before = context.testbed.written()
        yield from context.sleep(self.seconds)
        after = context.testbed.written()

        lines = [after.get(pod, 0) - before.get(pod, 0) for pod in pods]
        writing_pods = sum(count != 0 for count in lines)
        evidence = f"{writing_pods} pods wrote {sum(lines):,} lines in {self.seconds:g} s."
        return Proof(happened=all(lines), evidence=evidence)


class RefuseOneOutput(OutageStep):
    """The server of one output refuses connections while five pods write.
    The other outputs must go on.
    """

    name = "refuse-one-output"
    extra_pods = 4
    """Five pods make 5 chunks a second in Fluent Bit, and so fill its 128 in memory in 26 s."""
    seconds: Seconds = Field(60.0, ge=2 * BLOCKED_S)

    def why_not_applicable(self, deployment: Deployment) -> str:
        return "" if _refusable_output(deployment.outputs) else _TWO_NEEDED

    def run(self, context: ScenarioContext) -> Running:
        testbed = context.testbed
        refused = _refused_by_shipper(context)
        not_applicable = Proof(happened=False, applies=False, evidence=_TWO_NEEDED)
        proofs = dict.fromkeys(testbed.deployments, not_applicable)
        if not refused:
            return proofs

        # The outage outlasts this step, and reports the proofs when it ends. They are set below.
        context.begin_outage("One output refused", [_refusal(context, refused)], lambda: proofs)
        last_before_outage = latest_written_heartbeat(context)
        _start_other_pods(context, self.extra_pods)

        # An output is blocked if it makes no progress in the last part of the step.
        yield from context.sleep(self.seconds - BLOCKED_S)
        earlier = {name: _arrived_heartbeats(context, name) for name in refused}
        flush_s = max(deployment.flush_s for deployment in testbed.deployments.values())
        yield from context.sleep(BLOCKED_S + flush_s)

        for name, output in refused.items():
            latest = _arrived_heartbeats(context, name)
            proofs[name] = _prove_refusal(output, last_before_outage, earlier[name], latest)
        return None


class WriteRejectedLine(Step):
    """The pod writes one line that the server rejects every time.
    The lines around it must not arrive again and again.
    """

    name = "write-rejected-line"
    seconds: Seconds = Field(60.0, ge=2 * ENDLESS_PAUSE_S)

    @property
    def needs(self) -> Feature:
        return "bulk requests"

    def run(self, context: ScenarioContext) -> Running:
        rejection_counter = RejectionCounter(context, reason="rejected-line")
        number = context.written() + 2 * int(LINES_PER_S)  # This line is written in 2 s.
        context.write(Order(LINES_PER_S, texts={number: REJECTED_TEXT}))
        context.rejected_lines.add(number)
        context.observer.mark("Line rejected")

        end_s = context.clock.now_s() + self.seconds
        repeat_times = yield from _watch_repeats(context, end_s)
        return {
            name: self._prove(count, repeat_times[name], end_s, context.testbed.deployments[name])
            for name, count in rejection_counter.by_shipper().items()
        }

    def _prove(
        self, rejections: int, repeats_s: Sequence[float], end_s: float, deployment: Deployment
    ) -> Proof:
        if not rejections and deployment.filters:
            reason = "the config's filters have dropped the line that the server rejects"
            return Proof(happened=False, applies=False, evidence=reason)

        repeats = len(repeats_s)
        evidence = f"In {self.seconds:g} s, the server rejected the line {_times(rejections)}"
        if repeats:
            evidence += f", and the lines around it arrived again {_times(repeats)}"

        is_endless = repeats >= ENDLESS_REPEATS and end_s - repeats_s[-1] <= ENDLESS_PAUSE_S
        return Proof(
            happened=rejections > 0,
            evidence=f"{evidence}.",
            harm="endless duplicates" if is_endless else "",
            repeats=repeats,
        )


def _start_other_pods(context: ScenarioContext, count: int) -> list[str]:
    context.keep_writing()
    pods = context.take_pods(count)
    for pod in pods:
        context.testbed.order(context.node, pod, OTHER_POD_ORDER)
    return pods


def _refused_by_shipper(context: ScenarioContext) -> dict[str, Output]:
    refused = {}
    for name, arrivals in context.testbed.arrivals.items():
        if output := _refusable_output(arrivals.delivering):
            refused[name] = output
    return refused


def _refusable_output(outputs: Sequence[Output]) -> Output | None:
    """Return the last output with a server of its own, if another output remains."""
    if len(outputs) < 2:
        return None
    # All Kafka outputs share the lab's broker.
    return next((output for output in reversed(outputs) if output.kind != "kafka"), None)


def _refusal(context: ScenarioContext, outputs: Mapping[str, Output]) -> CutOffNode:
    ports: list[str] = []  # A server returns no port for an output that it does not serve.
    for server in rejecting_servers(context):
        for shipper, output in outputs.items():
            ports += map(str, server.ports(shipper, output))
    return CutOffNode(fault="cut-off-node", node=context.node, ports=ports, refuses=True)


def _arrived_heartbeats(context: ScenarioContext, shipper: str) -> dict[Output, int]:
    """Return the number of the latest heartbeat that has arrived through each output."""
    arrivals = context.testbed.arrivals[shipper]
    return {
        output: arrivals.by_output[output].highest_number(context.heartbeat_stream)
        for output in arrivals.delivering
    }


def _prove_refusal(
    refused: Output,
    last_before_outage: int,
    earlier: Mapping[Output, int],
    latest: Mapping[Output, int],
) -> Proof:
    """Check from the heartbeats' numbers that the refused output stopped, and no other did."""
    if latest[refused] > last_before_outage:
        evidence = f"New lines arrived at {refused.title} although it refused connections."
        return Proof(happened=False, evidence=evidence)

    others = [output for output in latest if output != refused]
    blocked = [output for output in others if latest[output] <= earlier.get(output, 0)]
    if blocked:
        titles = ", ".join(output.title for output in blocked)
        evidence = f"While {refused.title} refused connections, the output to {titles} stopped too."
        return Proof(happened=True, evidence=evidence, harm="blocked output")

    evidence = f"While {refused.title} refused connections, the other outputs went on."
    return Proof(happened=True, evidence=evidence)


def _watch_repeats(
    context: ScenarioContext, end_s: float
) -> Generator[None, None, dict[str, list[float]]]:
    """Wait until `end_s`, and return the times at which each shipper sent lines again."""
    duplicates = _count_duplicates(context)
    repeat_times: dict[str, list[float]] = {name: [] for name in duplicates}
    while context.clock.now_s() < end_s:
        yield
        for name, count in _count_duplicates(context).items():
            if count > duplicates[name]:
                repeat_times[name].append(context.clock.now_s())
            duplicates[name] = count
    return repeat_times


def _count_duplicates(context: ScenarioContext) -> dict[str, int]:
    """Return how many of the first pod's lines each shipper has sent again."""
    duplicates = {}
    for name, arrivals in context.testbed.arrivals.items():
        outputs = arrivals.by_output.values()
        duplicates[name] = sum(lines.repeated[context.pods[0]] for lines in outputs)
    return duplicates


def _times(count: int) -> str:
    return "once" if count == 1 else f"{count:,} times"
