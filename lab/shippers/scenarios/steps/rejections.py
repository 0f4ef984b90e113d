"""Has the steps in which a server that is up turns lines away.

The lab's servers count what they reject from each shipper, and these counts go into the proofs.
"""

from collections.abc import Callable, Mapping
from typing import Literal

from lab.faults.freeze_node_shippers import FreezeNodeShippers
from lab.logs.destinations.destination import Rejecting, Rejection
from lab.logs.destinations.servers import Feature
from lab.shippers.results import Proof
from lab.shippers.scenarios.context import LINES_PER_S, Proofs, ScenarioContext
from lab.shippers.scenarios.steps.outages import OutageStep
from lab.shippers.scenarios.steps.step import Running, Seconds, Step
from lab.shippers.testbed import Order

FIELD_S = 5.0  # The pod logs the field with each type for this long.
BURST_LINES = 9000
BURST_TEXT_BYTES = 900
"""The burst has 9 MB, which is twice the usual limit of a request and fits into one log file."""
FROZEN_S = 1.0
"""The shippers stay frozen this long after the burst, until the runtime has stored all of it."""
WRITE_TIMEOUT_S = 20.0
_LABELS = {"login": "Login refused", "bulk-items": "Bulk items fail"}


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
        count_rejections = count_from_now(context, self.reason)
        unit = "items" if self.reason == "bulk-items" else "requests"

        def prove() -> Proofs:
            proofs = {}
            for name, count in count_rejections().items():
                evidence = f"The server rejected {count:,} of its {unit}."
                proofs[name] = Proof(happened=count > 0, evidence=evidence)
            return proofs

        faults = [server.reject(context.node, self.reason) for server in rejecting_servers(context)]
        context.begin_outage(_LABELS.get(self.reason, f"Status {self.reason}"), faults, prove)

        context.keep_writing()
        yield from context.sleep(self.seconds)
        return None


class ChangeFieldType(Step):
    """The pod logs a JSON field as a number for 5 s, and then as a text for 5 s."""

    name = "change-field-type"
    action_s = 2 * FIELD_S

    @property
    def needs(self) -> Feature:
        return "typed fields"

    def run(self, context: ScenarioContext) -> Running:
        count_rejections = count_from_now(context, "field-type")
        context.write(Order(LINES_PER_S, status=200))
        yield from context.sleep(FIELD_S)

        context.observer.mark("Type changed")
        context.write(Order(LINES_PER_S, status="timeout"))
        yield from context.sleep(FIELD_S)
        context.write()
        yield from context.sleep(self.seconds)

        pod = context.pods[0]
        numbers = context.testbed.count_in_log(context.node, pod, '"status": 200')
        texts = context.testbed.count_in_log(context.node, pod, '"status": "timeout"')
        proofs = {}
        for name, count in count_rejections().items():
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
        count_rejections = count_from_now(context, "batch-size")
        last = context.written() + BURST_LINES
        context.observer.mark("Burst")
        freeze = FreezeNodeShippers(fault="freeze-node-shippers", node=context.node)
        thaw = context.observer.inject(freeze)

        # The rate is so high that the pod writes all lines at once.
        context.write(Order(100 * BURST_LINES, lines_max=last, text_bytes=(BURST_TEXT_BYTES,)))
        is_written = yield from context.wait_for(lambda: context.written() >= last, WRITE_TIMEOUT_S)
        context.write()
        yield from context.sleep(FROZEN_S)
        thaw()
        yield from context.sleep(self.seconds)

        verb = "wrote" if is_written else "did not write"
        proofs = {}
        for name, count in count_rejections().items():
            evidence = (
                f"A pod {verb} {BURST_LINES:,} lines of 1 KB at once, "
                f"and the server rejected {count:,} of the requests as too large."
            )
            proofs[name] = Proof(happened=is_written, evidence=evidence)
        return proofs


def rejecting_servers(context: ScenarioContext) -> list[Rejecting]:
    """Return the destinations that answer with errors, which are all but Kafka."""
    return [server for server in context.testbed.destinations if isinstance(server, Rejecting)]


def count_from_now(context: ScenarioContext, reason: Rejection) -> Callable[[], Mapping[str, int]]:
    """Return a function that counts each shipper's rejections since this call."""

    def totals() -> dict[str, int]:
        by_shipper = dict.fromkeys(context.testbed.deployments, 0)
        for server in rejecting_servers(context):
            rejections = server.rejections(context.node, reason)
            for name in by_shipper:
                by_shipper[name] += rejections.get(name, 0)
        return by_shipper

    before = totals()
    return lambda: {name: count - before[name] for name, count in totals().items()}
