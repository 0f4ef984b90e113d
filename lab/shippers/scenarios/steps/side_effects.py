"""Has the steps that provoke the side effects of long retries and large buffers: a hang, a blocked output, and endless duplicates."""

from collections.abc import Sequence

from pydantic import Field

from lab.faults.cut_off_node import CutOffNode
from lab.logs.deployment import Deployment, Output
from lab.logs.destinations.receiver.bulk import REJECTED_TEXT
from lab.logs.destinations.servers import Feature
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, ScenarioContext
from lab.shippers.scenarios.steps.outages import UNTALLIED_HEARTBEATS, OutageStep
from lab.shippers.scenarios.steps.rejections import count_from_now, rejecting_servers
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.testbed import Order

BUSY_PODS = 40
OTHER_POD_ORDER = Order(5.0)
"""At this rate, each pod has new lines at every flush."""
BLOCKED_S = 15.0
"""A healthy output is blocked if it delivers nothing for this long, plus the shipper's flush interval."""
ENDLESS_REPEATS, ENDLESS_PAUSE_S = 6, 15.0
"""Duplicates count as endless if they came this often, and still came in the last seconds. Usual limits are 1 to 5 retries."""
_ONE_OUTPUT = "it needs two outputs that get the same lines, of which one does not write to Kafka"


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
        evidence = f"{sum(map(bool, lines))} pods wrote {sum(lines):,} lines in {self.seconds:g} s."
        return Proof(happened=all(lines), evidence=evidence)


class RefuseOneOutput(OutageStep):
    """The server of one output refuses connections while five pods write. The other outputs must go on."""

    name = "refuse-one-output"
    extra_pods = 4
    """Fluent Bit makes a chunk for each pod and second, and keeps 128 in memory by default."""
    seconds: Seconds = Field(60.0, ge=2 * BLOCKED_S)

    def why_not_applicable(self, deployment: Deployment) -> str:
        return "" if _output_to_refuse(deployment.outputs) else _ONE_OUTPUT

    def run(self, context: ScenarioContext) -> Running:
        testbed, heartbeats = context.testbed, context.pods[0] + HEARTBEAT_SUFFIX
        dead = {name: output for name, lines in testbed.arrivals.items() if (output := _output_to_refuse(lines.delivering))}
        proofs = dict.fromkeys(testbed.deployments, Proof(happened=False, applies=False, evidence=_ONE_OUTPUT))
        if not dead:
            return proofs

        def progress(name: str) -> dict[Output, int]:
            lines = testbed.arrivals[name]
            return {output: lines.by_output[output].highest_number(heartbeats) for output in lines.delivering}

        ports = [str(port) for server in rejecting_servers(context) for name in dead for port in server.ports(name, dead[name])]
        fault = CutOffNode(fault="cut-off-node", node=context.node, ports=ports, refuses=True)
        context.begin_outage("One output refused", [fault], lambda: proofs)
        last_before = context.written(heartbeats) + UNTALLIED_HEARTBEATS
        _start_other_pods(context, self.extra_pods)
        yield from context.sleep(self.seconds - BLOCKED_S)
        earlier = {name: progress(name) for name in dead}
        yield from context.sleep(BLOCKED_S + max(one.flush_s for one in testbed.deployments.values()))
        for name, output in dead.items():
            reached = progress(name)
            blocked = [other.title for other in reached if other != output and reached[other] <= earlier[name].get(other, 0)]
            proofs[name] = _prove_dead_output(output, blocked, is_cut=reached[output] <= last_before)
        return None


class WriteRejectedLine(Step):
    """The pod writes one line that the server rejects every time. The lines around it must not arrive again and again."""

    name = "write-rejected-line"
    seconds: Seconds = Field(60.0, ge=2 * ENDLESS_PAUSE_S)

    @property
    def needs(self) -> Feature:
        return "bulk requests"

    def run(self, context: ScenarioContext) -> Running:
        rejected, number = count_from_now(context, "rejected-line"), context.written() + 2 * int(LINES_PER_S)
        context.write(Order(LINES_PER_S, texts={number: REJECTED_TEXT}))
        context.rejected_lines.add(number)
        context.observer.mark("Line rejected")
        end_s, duplicates = context.clock.now_s() + self.seconds, _duplicates(context)
        repeats_s: dict[str, list[float]] = {name: [] for name in duplicates}
        while context.clock.now_s() < end_s:
            yield
            before, duplicates = duplicates, _duplicates(context)
            for name in (name for name in duplicates if duplicates[name] > before[name]):
                repeats_s[name].append(context.clock.now_s())
        return {name: self._prove(count, repeats_s[name], end_s, context.testbed.deployments[name]) for name, count in rejected().items()}

    def _prove(self, rejections: int, repeats_s: Sequence[float], end_s: float, deployment: Deployment) -> Proof:
        if not rejections and deployment.filters:
            return Proof(happened=False, applies=False, evidence="the config's filters have dropped the line that the server rejects")
        is_endless = len(repeats_s) >= ENDLESS_REPEATS and end_s - repeats_s[-1] <= ENDLESS_PAUSE_S
        evidence = f"In {self.seconds:g} s, the server rejected the line {_times(rejections)}"
        evidence += f", and the lines around it arrived again {_times(len(repeats_s))}." if repeats_s else "."
        return Proof(happened=rejections > 0, evidence=evidence, harm="endless duplicates" if is_endless else "", repeats=len(repeats_s))


def _start_other_pods(context: ScenarioContext, count: int) -> list[str]:
    context.keep_writing()
    for pod in (pods := context.take_pods(count)):
        context.testbed.order(context.node, pod, OTHER_POD_ORDER)
    return pods


def _output_to_refuse(outputs: Sequence[Output]) -> Output | None:
    """Return the last output with a server of its own, if another one remains. All Kafka outputs share the lab's broker."""
    return next((output for output in reversed(outputs) if output.kind != "kafka" and len(outputs) > 1), None)


def _prove_dead_output(dead: Output, blocked: Sequence[str], *, is_cut: bool) -> Proof:
    if not is_cut:
        return Proof(happened=False, evidence=f"New lines arrived at {dead.title} although it refused connections.")
    others = f"the output to {', '.join(blocked)} stopped too" if blocked else "the other outputs went on"
    return Proof(happened=True, evidence=f"While {dead.title} refused connections, {others}.", harm="blocked output" if blocked else "")


def _duplicates(context: ScenarioContext) -> dict[str, int]:
    arrivals = context.testbed.arrivals.items()
    return {name: sum(lines.repeated[context.pods[0]] for lines in own.by_output.values()) for name, own in arrivals}


def _times(count: int) -> str:
    return "once" if count == 1 else f"{count:,} times"
