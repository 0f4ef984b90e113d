"""Has the steps that begin and end an outage of the scenario's node.

The pod writes numbered *heartbeat* lines all the time. An outage is proven if none that it wrote
after the start has arrived. It lasts through later steps, so that is only checked when it ends.
Until then, a step yields while it waits, and returns no proof.
"""

from typing import ClassVar

from pydantic import Field

from lab.deployments.destinations.servers import IPTABLES_PORT_RANGES
from lab.faults.cut_off_node import CutOffNode
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import Proofs, ScenarioContext
from lab.shippers.scenarios.steps.step import Running, Seconds, Step

UNTALLIED_HEARTBEATS = 5
"""A pod counts its lines after it has written them, so this many heartbeats may be uncounted."""


class OutageStep(Step):
    """Begins an outage, and waits `seconds` before the next step. The outage goes on."""

    seconds: Seconds = Field(5.0, ge=2)

    def is_outage_after(self, *, before: bool) -> bool:  # noqa: ARG002
        return True


class _BlockPackets(OutageStep):
    """Keeps the node's packets from all servers, by dropping or by refusing them."""

    refuses: ClassVar[bool]
    label: ClassVar[str]

    def run(self, context: ScenarioContext) -> Running:
        begun_s = context.clock.now_s()
        fault = CutOffNode(
            fault="cut-off-node",
            node=context.node,
            ports=list(IPTABLES_PORT_RANGES),
            refuses=self.refuses,
        )

        def prove() -> Proofs:
            return self._prove(context, begun_s, last_heartbeat)

        context.begin_outage(self.label, [fault], prove)
        last_heartbeat = latest_written_heartbeat(context)  # Read this once the fault has effect.

        context.keep_writing()
        yield from context.sleep(self.seconds)
        return None

    def _prove(self, context: ScenarioContext, begun_s: float, last_heartbeat: int) -> Proofs:
        took_s = context.clock.now_s() - begun_s

        proofs = {}
        for name, arrivals in context.testbed.arrivals.items():
            outputs = arrivals.by_output.values()
            latest = [output.highest_number(context.heartbeat_stream) for output in outputs]
            is_cut = all(number <= last_heartbeat for number in latest)
            if is_cut:
                evidence = f"{self.label} for {took_s:.0f} s, and no new line arrived in that time."
            else:
                evidence = "New lines arrived although the node was cut off."
            proofs[name] = Proof(happened=is_cut, evidence=evidence)
        return proofs


class CutOff(_BlockPackets):
    """The node's packets to the destination are dropped, so connections hang."""

    name = "cut-off"
    refuses = False
    label = "Cut off"


class RefuseConnections(_BlockPackets):
    """The node's connections to the destination are reset, and new ones are refused."""

    name = "refuse-connections"
    refuses = True
    label = "Refused"


class Reconnect(Step):
    """The outage ends. It also ends with the scenario."""

    name = "reconnect"

    def is_outage_after(self, *, before: bool) -> bool:  # noqa: ARG002
        return False

    def run(self, context: ScenarioContext) -> Running:
        context.end_outage()
        yield from context.sleep(self.seconds)
        return None


def latest_written_heartbeat(context: ScenarioContext) -> int:
    """Return the highest number that a heartbeat written by now can have."""
    return context.written(context.heartbeat_stream) + UNTALLIED_HEARTBEATS
