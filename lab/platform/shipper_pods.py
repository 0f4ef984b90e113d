"""Explains why no line of a shipper has arrived."""

from lab.adapters.kube import Kube
from lab.core.errors import Aborted
from lab.shippers.arrivals import LineArrivals
from lab.shippers.containers import SHIPPER_POD_SELECTOR, indented, read_log, shipper_containers
from lab.shippers.egress import block_egress
from lab.shippers.table import Shipper

__all__ = ["block_egress", "nothing_shipped_error"]


def nothing_shipped_error(kube: Kube, shipper: Shipper, arrivals: LineArrivals, waited_s: float) -> Aborted:
    """Return the error for a shipper from which no line has arrived, with a sample of its records or the end of its log."""
    if arrivals.unreadable:
        return Aborted(
            f"count the lines of the shipper {shipper.name}",
            f"the records in the topic {shipper.topic} do not have the text line:POD:NUMBER: of the app's lines; one starts with\n"
            + indented(repr(arrivals.unreadable)[2:-1]),
            "keep the field `message` of each line, and do not encode, encrypt or compress it inside the record",
        )
    log = ""
    for container in shipper_containers(kube.pods(SHIPPER_POD_SELECTOR)):
        if container.shipper == shipper.name:
            log = container.last_exit.get("message") or read_log(kube, container)
            break
    return Aborted(
        f"get log lines from the shipper {shipper.name}",
        f"none arrived in the topic {shipper.topic} within {waited_s:.0f} s; its log ends with:\n{indented(log)}",
        "let its config read $LOG_FILE and write to the topic $KAFKA_TOPIC of the broker $KAFKA; other brokers cannot be reached",
    )
