"""Has the scenario steps in which a server that is up rejects a log shipper's lines.

A step yields while it waits, and returns a `Proof` for each shipper, which says whether it has
really happened. The lab's servers count their rejections, and the proofs cite these counts.
A step that only provokes a rejection has happened even without one, since a shipper may avoid it.
"""

from collections import Counter
from typing import Literal

from lab.deployments.destinations.destination import Rejecting, Rejection
from lab.deployments.destinations.servers import Feature
from lab.faults.freeze_node_shippers import FreezeNodeShippers
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, USUAL_ORDER, Proofs, ScenarioContext
from lab.shippers.scenarios.steps.outages import OutageStep
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

FIELD_S = 5.0  # The pod logs the field with each type for this long.
BURST_LINES = 9000
BURST_LINES_PER_S = 100 * BURST_LINES  # At this rate, the pod writes all lines at once.
BURST_TEXT_BYTES = 900
"""The burst has 9 MB, which is twice the usual limit of a request and fits into one log file."""
FROZEN_S = 1.0
"""The shippers stay frozen this long after the burst, until the runtime has stored all of it."""
WRITE_TIMEOUT_S = 20.0
_LABELS = {"login": "Login refused", "bulk-items": "Bulk items fail"}


class RejectionCounter:
    """Counts the rejections for one reason on the scenario's node, from now on."""

    def __init__(self, context: ScenarioContext, reason: Rejection) -> None:
        self._context = context
        self._reason = reason
        self._at_start = self._totals()

    def by_shipper(self) -> dict[str, int]:
        totals = self._totals()
        shippers = self._context.testbed.deployments
        return {name: totals[name] - self._at_start[name] for name in shippers}

    def _totals(self) -> Counter[str]:
        totals = Counter[str]()
        for server in rejecting_servers(self._context):
            totals.update(server.rejections(self._context.node, self._reason))
        return totals


class RejectRequestsStep(OutageStep):
    """The server answers the node with 429, 500 or 503, refuses its `login`,
    or fails half of its `bulk-items`.
    """

    name = "reject-requests"
    reason: Literal["429", "500", "503", "login", "bulk-items"] = "503"

    @property
    def needs(self) -> Feature:
        return "bulk requests" if self.reason == "bulk-items" else "HTTP statuses"

    def run(self, context: ScenarioContext) -> Running:
        rejections = RejectionCounter(context, self.reason)
        faults = [server.reject(context.node, self.reason) for server in rejecting_servers(context)]
        label = _LABELS.get(self.reason, f"Status {self.reason}")
        context.begin_outage(label, faults, prove=lambda: self._prove(rejections))

        context.keep_writing()
        yield from context.sleep(self.seconds)
        return None  # A later step ends the outage, and that records the proof.

    def _prove(self, rejections: RejectionCounter) -> Proofs:
        unit = "items" if self.reason == "bulk-items" else "requests"
        proofs = {}
        for name, count in rejections.by_shipper().items():
            evidence = f"The server rejected {count:,} of its {unit}."
            proofs[name] = Proof(happened=count > 0, evidence=evidence)
        return proofs


class ChangeFieldType(Step):
    """The pod logs a JSON field as a number for 5 s, and then as a text for 5 s."""

    name = "change-field-type"
    action_s = 2 * FIELD_S

    @property
    def needs(self) -> Feature:
        return "typed fields"

    def run(self, context: ScenarioContext) -> Running:
        rejections = RejectionCounter(context, "field-type")
        context.write(Order(LINES_PER_S, status=200))
        yield from context.sleep(FIELD_S)

        context.observer.mark("Type changed")
        context.write(Order(LINES_PER_S, status="timeout"))
        yield from context.sleep(FIELD_S)
        context.write(USUAL_ORDER)
        yield from context.sleep(self.seconds)

        pod = context.pods[0]
        numbers = context.testbed.count_in_log(context.node, pod, '"status": 200')
        texts = context.testbed.count_in_log(context.node, pod, '"status": "timeout"')
        proofs = {}
        for name, count in rejections.by_shipper().items():
            evidence = (
                f"The log has the field status {numbers} times as a number and {texts} times "
                f"as a text, and the server rejected {count:,} items for a field's type."
            )
            proofs[name] = Proof(happened=bool(numbers and texts), evidence=evidence)
        return proofs


class WriteBurst(Step):
    """The shipper is frozen while the pod writes 9 MB, and may then send that as one batch."""

    name = "write-burst"
    action_s = 3.0
    worst_case = (
        "The lab freezes the shipper for about 3 s, so it finds 9 MB at once, "
        "as it can after a restart."
    )
    seconds: Seconds = 10.0

    @property
    def needs(self) -> Feature:
        return "a limit on batches"

    def run(self, context: ScenarioContext) -> Running:
        rejections = RejectionCounter(context, "batch-size")
        last = context.written() + BURST_LINES
        context.observer.mark("Burst")
        freeze = FreezeNodeShippers(fault="freeze-node-shippers", node=context.node)
        thaw = context.observer.inject(freeze)

        context.write(Order(BURST_LINES_PER_S, lines_max=last, text_bytes=(BURST_TEXT_BYTES,)))
        is_written = yield from context.wait_for(lambda: context.written() >= last, WRITE_TIMEOUT_S)
        context.write(USUAL_ORDER)
        yield from context.sleep(FROZEN_S)
        thaw()
        yield from context.sleep(self.seconds)
        return self._prove(rejections, is_written=is_written)

    def _prove(self, rejections: RejectionCounter, *, is_written: bool) -> Proofs:
        verb = "wrote" if is_written else "did not write"
        proofs = {}
        for name, count in rejections.by_shipper().items():
            evidence = (
                f"A pod {verb} {BURST_LINES:,} lines of 1 KB at once, "
                f"and the server rejected {count:,} of the requests as too large."
            )
            proofs[name] = Proof(happened=is_written, evidence=evidence)
        return proofs


def rejecting_servers(context: ScenarioContext) -> list[Rejecting]:
    """Return the destinations that answer with errors, which are all but Kafka."""
    return [server for server in context.testbed.destinations if isinstance(server, Rejecting)]
