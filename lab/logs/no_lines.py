"""Explains why no line of a shipper has arrived, which ends an experiment.

The error shows a record without the lab's ids if there is one, or else the end of the shipper's
log.
"""

from lab.adapters.kube import Kube
from lab.core.errors import Aborted
from lab.logs.arrivals import LineArrivals
from lab.logs.containers import (
    SHIPPER_POD_SELECTOR,
    quoted_log,
    shipper_containers,
    stock_shipper_log,
)
from lab.logs.table import Shipper

FIRST_LINE_TIMEOUT_S = 100.0
"""Callers wait this long before they raise these errors. A shipper may flush or look for new files
only once a minute, as Fluentd does by default, and the first line takes up to 12 s."""


def nothing_shipped_error(
    kube: Kube, shipper: Shipper, arrivals: LineArrivals, waited_s: float
) -> Aborted:
    """Return the error for one of the lab's own shippers from which no line has arrived."""
    if arrivals.unreadable:
        sample = repr(arrivals.unreadable)[2:-1]  # Leave out the b and the quotes.
        return unreadable_error(shipper.name, sample)

    log = ""
    for container in shipper_containers(kube.pods(SHIPPER_POD_SELECTOR)):
        if container.shipper == shipper.name:
            log = container.last_exit.get("message") or stock_shipper_log(kube, container)
            break

    return Aborted(
        f"get log lines from the shipper {shipper.name}",
        f"none arrived in the topic {shipper.topic} within {waited_s:.0f} s; "
        f"its log ends with:\n{quoted_log(log)}",
        "let its config read $LOG_FILE, write to the topic $KAFKA_TOPIC of the broker $KAFKA, "
        "and flush at least once a minute",
    )


def unreadable_error(shipper: str, sample: str) -> Aborted:
    """Return the error for a shipper whose records, such as `sample`, lack the lab's ids."""
    return Aborted(
        f"count the lines of the shipper {shipper}",
        "its records do not have the text line:POD:NUMBER: of the app's lines; "
        f"one starts with\n{quoted_log(sample)}",
        "let it read the pods app-* and keep the field `message`, "
        "without encoding, encrypting or compressing it",
    )
