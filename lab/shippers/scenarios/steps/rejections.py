"""Has the steps in which a server that is up turns lines away."""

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

FIELD_S = 5.0
BURST_LINES, BURST_TEXT_BYTES = 9000, 900
"""These lines take 9 MB, which is twice the usual limit of a request and still fits into one log file."""
FROZEN_S = 1.0
"""The runtime needs less to copy the last lines into the file."""
WRITE_TIMEOUT_S = 20.0
_LABELS = {"login": "Login refused", "bulk-items": "Bulk items fail"}


class RejectRequests(OutageStep):
    """The server answers the node with 429, 500 or 503, refuses its `login`, or fails half of its `bulk-items`."""

    name = "reject-requests"
    reason: Literal["429", "500", "503", "login", "bulk-items"] = "503"

    @property
    def needs(self) -> Feature:
        return "bulk requests" if self.reason == "bulk-items" else "HTTP statuses"

    def run(self, context: ScenarioContext) -> Running:
        rejected, what = count_from_now(context, self.reason), "items" if self.reason == "bulk-items" else "requests"

        def prove() -> Proofs:
            return {name: Proof(happened=n > 0, evidence=f"The server rejected {n:,} of its {what}.") for name, n in rejected().items()}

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
        rejected = count_from_now(context, "field-type")
        context.write(Order(LINES_PER_S, status=200))
        yield from context.sleep(FIELD_S)
        context.observer.mark("Type changed")
        context.write(Order(LINES_PER_S, status="timeout"))
        yield from context.sleep(FIELD_S)
        context.write()
        yield from context.sleep(self.seconds)
        numbers, texts = (context.testbed.count_in_log(context.node, context.pods[0], f'"status": {one}') for one in ("200", '"timeout"'))
        logged = f"The log has the field status {numbers} times as a number and {texts} times as a text"
        return {
            name: Proof(happened=bool(numbers and texts), evidence=f"{logged}, and the server rejected {count:,} items for a field's type.")
            for name, count in rejected().items()
        }


class WriteBurst(Step):
    """The shipper is frozen while the pod writes 9 MB, and may then send that as one batch."""

    name = "write-burst"
    action_s = 3.0
    worst_case = "The lab freezes the shipper for about 3 s, so it finds 9 MB at once, as it can after a restart."
    seconds: Seconds = 10.0

    @property
    def needs(self) -> Feature:
        return "a limit on batches"

    def run(self, context: ScenarioContext) -> Running:
        rejected, last = count_from_now(context, "batch-size"), context.written() + BURST_LINES
        context.observer.mark("Burst")
        thaw = context.observer.inject(FreezeNodeShippers(fault="freeze-node-shippers", node=context.node))
        context.write(Order(100 * BURST_LINES, lines_max=last, text_bytes=(BURST_TEXT_BYTES,)))
        is_written = yield from context.wait_for(lambda: context.written() >= last, WRITE_TIMEOUT_S)
        context.write()
        yield from context.sleep(FROZEN_S)
        thaw()
        yield from context.sleep(self.seconds)
        wrote = f"A pod {'wrote' if is_written else 'did not write'} {BURST_LINES:,} lines of 1 KB at once"
        return {
            name: Proof(happened=is_written, evidence=f"{wrote}, and the server rejected {count:,} of the requests as too large.")
            for name, count in rejected().items()
        }


def rejecting_servers(context: ScenarioContext) -> list[Rejecting]:
    """Return the destinations that answer with errors, which are all but Kafka."""
    return [one for one in context.testbed.destinations if isinstance(one, Rejecting)]


def count_from_now(context: ScenarioContext, reason: Rejection) -> Callable[[], Mapping[str, int]]:
    """Return a function that counts each shipper's rejections since this call."""

    def totals() -> dict[str, int]:
        counts = [server.rejections(context.node, reason) for server in rejecting_servers(context)]
        return {name: sum(own.get(name, 0) for own in counts) for name in context.testbed.deployments}

    before = totals()
    return lambda: {name: count - before[name] for name, count in totals().items()}
